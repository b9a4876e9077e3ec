//! Asks the Alertmanagers what mutes an alert, for `explain`.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::Upstream;
use super::client::Client;
use crate::model::{AlertStatus, LabelSet, Silence};

const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// An alert's status at one Alertmanager.
#[derive(Debug)]
pub struct UpstreamStatus {
    /// The Alertmanager's push URL.
    pub url: Arc<str>,
    pub status: AlertStatus,
    /// The first silence that mutes the alert.
    pub silence: Option<Silence>,
}

impl Upstream {
    /// Asks the Alertmanagers with these push URLs concurrently. Leaves out those that do not have
    /// the alert or do not respond in time.
    pub(crate) async fn statuses(
        &self,
        urls: &[Arc<str>],
        labels: &LabelSet,
    ) -> Vec<UpstreamStatus> {
        let active = self.engine.active().borrow().clone();
        let deadline = Instant::now() + STATUS_TIMEOUT;
        let requests: JoinSet<_> = (active
            .iter()
            .filter(|destination| urls.contains(&destination.url)))
        .filter_map(|destination| Some(status(self.client(destination)?, labels.clone(), deadline)))
        .collect();
        let mut statuses: Vec<UpstreamStatus> =
            requests.join_all().await.into_iter().flatten().collect();
        statuses.sort_by(|left, right| left.url.cmp(&right.url));
        statuses
    }
}

async fn status(client: Client, labels: LabelSet, deadline: Instant) -> Option<UpstreamStatus> {
    let status = timeout_at(deadline, client.alert(&labels)).await.ok()?.ok()??.status;
    let silence = match status.silenced_by.as_ref().and_then(|ids| ids.first()) {
        Some(id) => timeout_at(deadline, client.silence(id)).await.ok().and_then(Result::ok),
        None => None,
    };
    Some(UpstreamStatus { url: client.url, status, silence: silence.map(Silence::from) })
}
