//! Requests that may not open a connection: whoever must speak to a server that has started anew before anything
//! else learns from them that it is about to.
//!
//! The client opens connections within the future that sends the request, so a mark on that task says what it may do.

use std::error::Error;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tower_layer::Layer;
use tower_service::Service;

/// How long a request waits for a connection that another one, just answered, is about to give back.
const POOL_RETURN_DELAY: Duration = Duration::from_millis(20);

tokio::task_local! {
    static REUSE_ONLY: ();
}

/// No connection is open, and the request may not open one.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("no connection is open")]
pub(super) struct NoOpenConnection;

/// Runs a request, without leave to open a connection unless `opens`.
pub(super) async fn run<T>(may_connect: bool, request: impl Future<Output = T>) -> T {
    if may_connect { request.await } else { REUSE_ONLY.scope((), request).await }
}

/// Stands before what opens connections.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectGuard;

impl<S> Layer<S> for ConnectGuard {
    type Service = Guarded<S>;

    fn layer(&self, inner: S) -> Guarded<S> {
        Guarded(inner)
    }
}

#[derive(Debug, Clone)]
pub(super) struct Guarded<S>(S);

impl<S, R> Service<R> for Guarded<S>
where
    S: Service<R, Error = Box<dyn Error + Send + Sync>>,
    S::Future: Send + 'static,
    S::Response: 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: R) -> Self::Future {
        if REUSE_ONLY.try_with(|()| ()).is_err() {
            return Box::pin(self.0.call(request));
        }
        Box::pin(async {
            tokio::time::sleep(POOL_RETURN_DELAY).await;
            Err(NoOpenConnection.into())
        })
    }
}
