//! Asks the Alertmanagers what mutes an alert, for `explain`.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Upstream;
use crate::model::{AlertStatus, LabelSet, Silence};
use crate::remote::alertmanager::Client;

const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// An alert's status at one Alertmanager.
#[derive(Debug)]
pub struct UpstreamStatus {
    /// The Alertmanager's push URL.
    pub url: Arc<str>,
    pub status: AlertStatus,
    /// The receivers that it routes the alert to.
    pub receivers: Vec<String>,
}

impl Upstream {
    /// Asks the Alertmanagers with these push URLs concurrently. Leaves out those that do not have
    /// the alert or do not respond in time.
    pub(crate) async fn statuses(
        &self,
        urls: &[Arc<str>],
        labels: &LabelSet,
    ) -> Vec<UpstreamStatus> {
        let clients = self.clients_for(urls).into_iter();
        let requests: JoinSet<_> = clients.map(|client| status(client, labels.clone())).collect();
        let mut statuses: Vec<UpstreamStatus> =
            requests.join_all().await.into_iter().flatten().collect();
        statuses.sort_by(|left, right| left.url.cmp(&right.url));
        statuses
    }

    /// Like [`Self::statuses`], for each Alertmanager's silences, including expired ones.
    pub(crate) async fn all_silences(&self, urls: &[Arc<str>]) -> Vec<(Arc<str>, Vec<Silence>)> {
        let requests: JoinSet<_> = self.clients_for(urls).into_iter().map(silences).collect();
        requests.join_all().await.into_iter().flatten().collect()
    }

    fn clients_for(&self, urls: &[Arc<str>]) -> Vec<Client> {
        let active = self.engine.active().borrow().clone();
        let wanted = active.iter().filter(|destination| urls.contains(&destination.url));
        wanted.filter_map(|destination| self.client(destination)).collect()
    }
}

async fn silences(client: Client) -> Option<(Arc<str>, Vec<Silence>)> {
    let listing = timeout(STATUS_TIMEOUT, client.silences()).await.ok()?.ok()?;
    Some((client.url, listing.silences.into_iter().map(Silence::from).collect()))
}

async fn status(client: Client, labels: LabelSet) -> Option<UpstreamStatus> {
    let alert = timeout(STATUS_TIMEOUT, client.alert(&labels)).await.ok()?.ok()??;
    let receivers = alert.receivers.into_iter().map(|receiver| receiver.name).collect();
    Some(UpstreamStatus { url: client.url, status: alert.status, receivers })
}
