//! `GET /api/v1/history/copy`: streams the whole history to `tocsin history export`.

use bytes::Bytes;
use tokio::sync::mpsc;

use super::error::history_disabled;
use crate::api::http::body;
use crate::api::http::response::Response;
use crate::daemon::Handle;

/// Reads the next chunk only after the client has consumed the previous one.
pub(crate) fn stream(daemon: &Handle) -> Response {
    let Some(history) = daemon.history() else { return *history_disabled() };
    let (sender, mut chunks) = mpsc::channel(1);
    let mut rows = history.rows();
    tokio::spawn(async move {
        while let Ok(permit) = sender.reserve().await {
            let read = tokio::task::spawn_blocking(move || {
                let chunk = rows.next_chunk();
                (rows, chunk)
            });
            // On an error, the client detects the missing end marker.
            let Ok((after, Ok(Some(chunk)))) = read.await else { return };
            rows = after;
            permit.send(Bytes::from(chunk));
        }
    });
    Response::new(body::from_fn(move |context| chunks.poll_recv(context)))
}
