//! Follows the tocsins in Prometheus's list to their Alertmanagers.
//!
//! A tocsin with local routes serves those as its configuration. Read as an Alertmanager, it would
//! hide every problem of the routes that most alerts take.

use std::collections::BTreeSet;

use serde::Deserialize as _;
use tokio::task::JoinSet;

use super::read::{MAX_ALERTMANAGERS, STATUS, base};
use crate::model::ReportedStatus;
use crate::remote::alertmanager::DeliveryStatus;
use crate::remote::prometheus::Client;

/// Tocsins can forward in a loop.
const MAX_CHAIN: usize = 4;

#[derive(Default)]
pub(super) struct Forwarders {
    /// The URLs of the tocsins that forward.
    pub(super) urls: BTreeSet<String>,
    /// The other listed URLs. Without any, those that the tocsins forward to.
    pub(super) alertmanagers: BTreeSet<String>,
    /// What each tocsin reports through which all alerts pass.
    pub(super) passed: Vec<DeliveryStatus>,
}

impl Forwarders {
    pub(super) async fn follow(client: &Client, listed: &BTreeSet<String>) -> Self {
        let mut found = Self { alertmanagers: listed.clone(), ..Self::default() };
        for _ in 0..MAX_CHAIN {
            let clients = found.alertmanagers.iter().take(MAX_ALERTMANAGERS);
            let reads: JoinSet<_> = clients.map(|url| read(client.at(url))).collect();
            let tocsins = Vec::from_iter(reads.join_all().await.into_iter().flatten());
            found.urls.extend(tocsins.iter().map(|tocsin| tocsin.url.clone()));
            found.alertmanagers = &found.alertmanagers - &found.urls;
            if !found.alertmanagers.is_empty() {
                break;
            }

            for tocsin in tocsins {
                found.alertmanagers.extend(&tocsin.targets - &found.urls);
                found.passed.push(tocsin.status);
            }
        }
        found
    }
}

struct Forwarder {
    url: String,
    targets: BTreeSet<String>,
    status: DeliveryStatus,
}

/// `None` unless the server is a tocsin that has an Alertmanager.
async fn read(client: Client) -> Option<Forwarder> {
    let queues = client.queues().await;
    let queues = queues["alertmanagers"].as_array().filter(|all| !all.is_empty())?;
    let targets =
        queues.iter().filter_map(|queue| queue["alertmanager"].as_str()).map(base).collect();

    let decode = |body: &[u8]| ReportedStatus::decode(body).map_err(|it| it.to_string());
    let status =
        DeliveryStatus::deserialize(&client.read(STATUS, decode).await.ok()?.tocsin).ok()?;
    Some(Forwarder { url: client.base, targets, status })
}
