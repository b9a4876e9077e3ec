//! Lets a request insist on reusing an open connection. The forwarder needs this: a new connection
//! may lead to a restarted Alertmanager, which it must probe before sending alerts.
//!
//! reqwest connects inside the request's future, so a task-local flag can control the connector.

use std::error::Error;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tower_layer::Layer;
use tower_service::Service;

/// How long to wait for a request that just finished to return its connection to the pool.
const POOL_RETURN_DELAY: Duration = Duration::from_millis(20);

tokio::task_local! {
    static REUSE_ONLY: ();
}

/// No connection is open, and the request may not open one.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("no connection is open")]
pub(super) struct NoOpenConnection;

/// Runs `request`. It can open a new connection only if `may_connect` is true.
pub(super) async fn run<T>(may_connect: bool, request: impl Future<Output = T>) -> T {
    if may_connect { request.await } else { REUSE_ONLY.scope((), request).await }
}

/// Returns true if the current request may not open a connection.
pub(super) fn is_reuse_only() -> bool {
    REUSE_ONLY.try_with(|()| ()).is_ok()
}

/// A connector layer that blocks new connections for reuse-only requests.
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
        if !is_reuse_only() {
            return Box::pin(self.0.call(request));
        }
        Box::pin(async {
            tokio::time::sleep(POOL_RETURN_DELAY).await;
            Err(NoOpenConnection.into())
        })
    }
}
