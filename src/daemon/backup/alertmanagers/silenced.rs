//! Asks the Alertmanagers which alerts they have silenced, for the web UI of a tocsin that only
//! forwards. Nothing is requested unless the UI is open, and all viewers share one result.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::Upstream;
use crate::daemon::clock;
use crate::model::{Alert, Fingerprint, Silence, SilenceState};
use crate::remote::alertmanager::Client;

/// Just below the UI's polling interval, so that each poll sees a new result.
const REFRESH_AFTER: Duration = Duration::from_secs(4);
/// How long a viewer waits for a refresh before the previous result is used.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// An older result is not shown at all.
const MAX_AGE: Duration = Duration::from_mins(1);
const REFRESH_TIMEOUT: Duration = Duration::from_secs(10);

/// The Alertmanagers' silences, and the alerts that they mute.
#[derive(Debug, Default)]
pub struct UpstreamSilences {
    /// The unexpired silences, each with the push URL of the first Alertmanager that lists it.
    pub silences: Vec<(Arc<str>, Arc<Silence>)>,
    /// The push URLs of the Alertmanagers that could not be read, with the error.
    pub errors: Vec<(Arc<str>, String)>,
    muted: Muted,
}

/// The silences that mute each alert.
type Muted = HashMap<Fingerprint, Vec<Arc<Silence>>>;

/// What one Alertmanager reports.
struct Report {
    silences: Vec<Arc<Silence>>,
    muted: Muted,
}

impl UpstreamSilences {
    /// Returns the silences that mute an alert. Empty unless every Alertmanager that responded has
    /// silenced it, because any other one still notifies.
    #[must_use]
    pub fn muting(&self, alert: &Alert) -> &[Arc<Silence>] {
        if self.muted.is_empty() {
            return &[];
        }
        self.muted.get(&alert.fingerprint()).map(Vec::as_slice).unwrap_or_default()
    }

    fn merge(reports: Vec<(Arc<str>, Result<Report, String>)>) -> Self {
        let mut merged = Self::default();
        let mut listed = HashSet::new();
        let mut everywhere: Option<Muted> = None;
        for (url, report) in reports {
            let Report { silences, mut muted } = match report {
                Ok(report) => report,
                Err(error) => {
                    merged.errors.push((url, error));
                    continue;
                }
            };

            let new = silences.into_iter().filter(|silence| listed.insert(silence.id.clone()));
            merged.silences.extend(new.map(|silence| (Arc::clone(&url), silence)));

            // An alert counts as muted only if every Alertmanager that responded mutes it, because
            // any other one would still notify.
            if let Some(mut before) = everywhere {
                muted.retain(|alert, silences| {
                    let Some(others) = before.remove(alert) else { return false };
                    silences.extend(others);
                    silences.sort_by(|left, right| left.id.cmp(&right.id));
                    silences.dedup_by(|left, right| left.id == right.id);
                    true
                });
            }
            everywhere = Some(muted);
        }

        Self { muted: everywhere.unwrap_or_default(), ..merged }
    }
}

/// The latest result, with the time at which it was complete.
#[derive(Debug)]
pub(super) struct SilencedCache {
    latest: watch::Sender<Option<(Instant, Arc<UpstreamSilences>)>>,
    refreshing: Arc<Semaphore>,
}

impl Default for SilencedCache {
    fn default() -> Self {
        Self { latest: watch::Sender::new(None), refreshing: Arc::new(Semaphore::new(1)) }
    }
}

impl SilencedCache {
    fn younger_than(&self, age: Duration) -> Option<Arc<UpstreamSilences>> {
        let latest = self.latest.borrow().clone();
        latest.filter(|(at, _)| at.elapsed() < age).map(|(_, silences)| silences)
    }
}

impl Upstream {
    /// Returns a recent result, or `None` if the first one is still on its way. The refresh has its
    /// own task, so a slow Alertmanager delays a viewer by [`MAX_WAIT`] at most.
    pub(crate) async fn silenced(self: &Arc<Self>) -> Option<Arc<UpstreamSilences>> {
        let mut updates = self.silenced.latest.subscribe();
        if let Some(fresh) = self.silenced.younger_than(REFRESH_AFTER) {
            return Some(fresh);
        }
        if let Ok(permit) = Arc::clone(&self.silenced.refreshing).try_acquire_owned() {
            let upstream = Arc::clone(self);
            tokio::spawn(async move {
                let silences = Arc::new(upstream.read_silenced().await);
                upstream.silenced.latest.send_replace(Some((Instant::now(), silences)));
                drop(permit);
            });
        }
        let _refreshed = timeout(MAX_WAIT, updates.changed()).await;
        self.silenced.younger_than(MAX_AGE)
    }

    async fn read_silenced(&self) -> UpstreamSilences {
        let active = self.engine.active().borrow().clone();
        let clients = active.iter().filter_map(|destination| self.client(destination));
        let requests: JoinSet<_> = clients
            .map(|client| async move {
                let report = timeout(REFRESH_TIMEOUT, report(&client)).await;
                let timed_out = |_elapsed| Err(format!("timeout after {REFRESH_TIMEOUT:?}"));
                (client.url, report.unwrap_or_else(timed_out))
            })
            .collect();
        let mut reports = requests.join_all().await;
        reports.sort_by(|left, right| left.0.cmp(&right.0));
        UpstreamSilences::merge(reports)
    }
}

async fn report(client: &Client) -> Result<Report, String> {
    let listed = client.silences().await?.silences.into_iter().map(Silence::from);
    let now = clock::now();
    let silences: Vec<_> = listed
        .filter(|silence| silence.state_at(now) != SilenceState::Expired)
        .map(Arc::new)
        .collect();
    // Listing alerts is expensive for an Alertmanager.
    let alerts = if silences.is_empty() { Vec::new() } else { client.suppressed_alerts().await? };
    let by_id: HashMap<&str, _> = silences.iter().map(|silence| (&*silence.id, silence)).collect();
    let muted = alerts.into_iter().filter_map(|alert| {
        let ids = alert.status.silenced_by?;
        let muting: Vec<_> =
            ids.iter().filter_map(|id| by_id.get(id.as_str()).copied().cloned()).collect();
        (!muting.is_empty()).then_some((alert.fingerprint.parse().ok()?, muting))
    });
    let muted = muted.collect();
    Ok(Report { silences, muted })
}
