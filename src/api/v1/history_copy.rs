//! `GET /api/v1/history/copy`: streams the whole history to `tocsin history export`.

use bytes::Bytes;
use tokio::sync::mpsc;

use super::error::off;
use crate::api::http::body;
use crate::api::http::response::Answer;
use crate::daemon::Handle;

/// Reads the next chunk only after the client has consumed the previous one.
pub(crate) fn stream(daemon: &Handle) -> Answer {
    let Some(history) = daemon.history() else { return *off() };
    let (sender, mut pieces) = mpsc::channel(1);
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
    Answer::new(body::from_fn(move |context| pieces.poll_recv(context)))
}
