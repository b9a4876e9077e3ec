//! `GET /api/v1/history/copy`: streams the whole history to `tocsin history export`.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::Response;
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame};
use tokio::sync::mpsc;

use super::history::off;
use crate::api::answer::Answer;
use crate::daemon::Handle;

/// Reads the next chunk only after the client has consumed the previous one.
pub(in crate::api) fn copy(daemon: &Handle) -> Answer {
    let Some(history) = daemon.history() else { return *off() };
    let (sender, pieces) = mpsc::channel(1);
    let mut rows = history.rows();
    tokio::spawn(async move {
        while let Ok(room) = sender.reserve().await {
            let read = tokio::task::spawn_blocking(move || {
                let piece = rows.next_piece();
                (rows, piece)
            });
            // On an error, the client detects the missing end marker.
            let Ok((after, Ok(Some(piece)))) = read.await else { return };
            rows = after;
            room.send(Bytes::from(piece));
        }
    });
    Response::new(Pieces(pieces).boxed_unsync())
}

struct Pieces(mpsc::Receiver<Bytes>);

impl Body for Pieces {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.0.poll_recv(context).map(|piece| piece.map(|piece| Ok(Frame::data(piece))))
    }
}
