//! Reads one Alertmanager's status and cluster state.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use url::Host;

use super::blocking;
use super::status::{PlanCache, Status};
use crate::config::{NUMERIC_HOST_SUFFIX, parse_url};
use crate::daemon::upstream::Client;
use crate::engine::{ReadConfig, Reading};
use crate::gossip::{PulledState, StateKey, StateReader};
use crate::model::statepb::{self, StateError};
use crate::model::{NotifiedBy, Silence, truncate_for_display};

const DNS_TIMEOUT: Duration = Duration::from_secs(5);
/// Further addresses of the Alertmanager's host name are not tried.
const MAX_HOST_ADDRESSES: usize = 3;

/// What is remembered about an Alertmanager between reads, to make the next one cheap.
#[derive(Debug, Default)]
pub(super) struct Source {
    plans: PlanCache,
    /// The cluster address that last responded.
    address: Option<SocketAddr>,
    /// The silences of the last read by their encoding, so that each is compiled once.
    silences: HashMap<Bytes, Arc<Silence>>,
}

impl Source {
    /// The configuration in the last status, once. It is known even if the log cannot be read.
    pub(super) fn take_config(&mut self) -> Option<ReadConfig> {
        self.plans.latest.take()
    }

    /// The error says why the log cannot be read, and what to change.
    pub(super) async fn read(
        &mut self,
        client: &Client,
        reader: &StateReader,
    ) -> Result<Reading, String> {
        let body = client.body(&["status"], None).await.map_err(|error| {
            format!("GET /api/v2/status failed ({error}); check that it reaches the Alertmanager")
        })?;
        let mut plans = std::mem::take(&mut self.plans);
        let status;
        (status, self.plans) = blocking(move || (Status::parse(&body, &mut plans), plans)).await?;
        let status = status?;
        let state = self.pull(client, reader, &status).await?;
        if status.is_tocsin {
            state.check_complete().map_err(|error| error.to_string())?;
        }
        let known = std::mem::take(&mut self.silences);
        let reading;
        (reading, self.silences) = blocking(move || {
            let silences = decode_silences(&state, &known);
            (decode(status, &state, &silences), silences.into_iter().collect())
        })
        .await?;
        reading
    }

    /// Tries the host of the push URL, and then the advertised address.
    async fn pull(
        &mut self,
        client: &Client,
        reader: &StateReader,
        status: &Status,
    ) -> Result<PulledState, String> {
        let mut addresses = host_addresses(&client.url, status.address.port()).await;
        if !addresses.contains(&status.address) {
            addresses.push(status.address);
        }
        addresses.sort_by_key(|address| Some(*address) != self.address);
        let mut errors = Vec::new();
        for address in addresses {
            let error = match reader.pull(address).await {
                // A mapped port can lead to another Alertmanager with a valid, empty log.
                Ok(state) if state.nodes.contains(&status.name) => {
                    self.address = Some(address);
                    return Ok(state);
                }
                Ok(_) => "it belongs to another Alertmanager; set --cluster.advertise-address to \
                          an address that tocsin can reach"
                    .to_owned(),
                Err(error) => error.to_string(),
            };
            errors.push(format!("cluster port {address}: {}", truncate_for_display(&error)));
        }
        // DNS rotates addresses, and a changed reason is logged.
        errors.sort();
        Err(errors.join("; "))
    }
}

async fn host_addresses(url: &str, port: u16) -> Vec<SocketAddr> {
    let Ok(url) = parse_url(url) else { return Vec::new() };
    match url.host() {
        None => Vec::new(),
        Some(Host::Ipv4(ip)) => vec![(ip, port).into()],
        Some(Host::Ipv6(ip)) => vec![(ip, port).into()],
        Some(Host::Domain(name)) => {
            let name = name.trim_end_matches(NUMERIC_HOST_SUFFIX);
            let found = tokio::time::timeout(DNS_TIMEOUT, tokio::net::lookup_host((name, port)));
            let found = found.await.ok().and_then(Result::ok);
            found.into_iter().flatten().take(MAX_HOST_ADDRESSES).collect()
        }
    }
}

/// Skips invalid silences: the Alertmanager's list of alerts still shows what they mute.
fn decode_silences(
    state: &PulledState,
    known: &HashMap<Bytes, Arc<Silence>>,
) -> Vec<(Bytes, Arc<Silence>)> {
    let entries = statepb::entries(state.part(StateKey::Silences).unwrap_or_default());
    let silences = entries.filter_map(|bytes| {
        let bytes = bytes.ok()?;
        if let Some((bytes, silence)) = known.get_key_value(&bytes) {
            return Some((bytes.clone(), Arc::clone(silence)));
        }
        // A slice would keep the whole response in memory.
        let bytes = Bytes::copy_from_slice(&bytes);
        let (silence, _) = statepb::decode_silence(&bytes).ok()?;
        Some((bytes, Arc::new(silence)))
    });
    silences.collect()
}

/// An invalid log entry fails the read, because it might be the one that confirms an alert.
fn decode(
    status: Status,
    state: &PulledState,
    silences: &[(Bytes, Arc<Silence>)],
) -> Result<Reading, String> {
    let invalid = |error: StateError| format!("invalid notification log ({error}); upgrade tocsin");
    let log = state.part(StateKey::Log).ok_or_else(|| invalid(StateError::Missing("log")))?;
    let log =
        statepb::entries(log).map(|bytes| statepb::decode_log_entry(&bytes?, NotifiedBy::Peer));
    Ok(Reading {
        started_at: status.started_at,
        plan: status.plan,
        reports_time_mutes: status.reports_time_mutes,
        log: log.collect::<Result<_, _>>().map_err(invalid)?,
        silences: silences.iter().map(|(_, silence)| Arc::clone(silence)).collect(),
    })
}
