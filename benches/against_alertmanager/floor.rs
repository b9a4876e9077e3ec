//! A baseline for the cost of a notification with these libraries on this machine. This server
//! syncs each request to disk, responds, and posts each of its alerts to the webhook unchanged. It
//! parses and stores nothing.

use std::convert::Infallible;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::sync::{Arc, mpsc};
use std::thread;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, oneshot};

/// The workloads that it supports.
pub(super) const WORKLOADS: [&str; 2] = ["page", "groups"];

/// The size of the file, which is overwritten in a cycle.
const FILE_BYTES: usize = 4 << 20;
/// How much of a request is written. tocsin compresses long requests to about this size.
const MAX_WRITE_BYTES: usize = 20 << 10;
/// The average length of an alert.
const ALERT_BYTES: usize = 790;

#[derive(Clone)]
struct Floor {
    disk: mpsc::Sender<(Bytes, oneshot::Sender<()>)>,
    client: reqwest::Client,
    webhook: reqwest::Url,
    permits: Arc<Semaphore>,
}

/// Serves at `address` until it is killed.
pub(super) fn serve(address: &str) {
    let configuration = std::fs::read_to_string("config-0.yml").expect("a configuration");
    let webhook =
        configuration.split('\'').nth(1).and_then(|url| url.parse().ok()).expect("a webhook");
    let client = reqwest::Client::builder().no_proxy().build().expect("a client");
    let floor = Floor { disk: disk(), client, webhook, permits: Arc::new(Semaphore::new(64)) };
    tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let listener = TcpListener::bind(address).await.expect("a port");
        while let Ok((stream, _peer)) = listener.accept().await {
            stream.set_nodelay(true).expect("TCP_NODELAY");
            let floor = floor.clone();
            let service = service_fn(move |request| floor.clone().respond(request));
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
}

/// Starts a thread that writes all queued requests, syncs once, and signals each of them.
fn disk() -> mpsc::Sender<(Bytes, oneshot::Sender<()>)> {
    let file = File::create("floor").expect("a file");
    file.write_all_at(&vec![0; FILE_BYTES + MAX_WRITE_BYTES], 0)
        .and_then(|()| file.sync_all())
        .expect("zeros");
    let (disk, requests) = mpsc::channel::<(Bytes, oneshot::Sender<()>)>();
    thread::spawn(move || {
        let mut end = 0;
        while let Ok(first) = requests.recv() {
            let all: Vec<_> = std::iter::once(first).chain(requests.try_iter()).collect();
            for (body, _) in &all {
                let written = &body[..body.len().min(MAX_WRITE_BYTES)];
                file.write_all_at(written, end as u64).expect("a disk");
                end = (end + written.len()) % FILE_BYTES;
            }
            file.sync_data().expect("a disk");
            all.into_iter().for_each(|(_, synced)| synced.send(()).unwrap_or_default());
        }
    });
    disk
}

impl Floor {
    async fn respond(
        self,
        request: Request<Incoming>,
    ) -> Result<Response<Empty<Bytes>>, Infallible> {
        let body = request.into_body().collect().await.expect("a body").to_bytes();
        let (synced, is_synced) = oneshot::channel();
        self.disk.send((body.clone(), synced)).expect("a disk");
        is_synced.await.expect("a disk");
        for start in memchr::memmem::find_iter(&body, br#"{"annotations""#) {
            let alert = body.slice(start..body.len().min(start + ALERT_BYTES));
            let request = self.client.post(self.webhook.clone()).body(alert);
            let permit = Arc::clone(&self.permits).acquire_owned().await;
            tokio::spawn(async move {
                request.send().await.expect("a response");
                drop(permit);
            });
        }
        Ok(Response::new(Empty::new()))
    }
}
