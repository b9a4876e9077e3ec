//! The Receivers link: whether the server can use each integration, and has delivered through it.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::settings::Hashes;
use super::verdict::{Finding, LinkStatus, Risk, Subject, ago, integration_name, list};
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::engine::{IntegrationCounts, LastFailure};
use crate::model::{FailureReason, IntegrationId, Timestamp};
use crate::notify::Integration;

const DRILL: &str = "Run `tocsin check --drill`.";
const REPAIR: &str = "Repair it, and run `tocsin check --drill`.";
/// For how long a failure that may pass by itself fails the check.
const FAILURE_PERIOD: Duration = Duration::from_hours(1);
/// An older delivery is weak evidence, because the key may have been revoked since.
const MAX_DELIVERY_AGE: Duration = Duration::from_hours(30 * 24);

/// An integration of a receiver that a route names.
#[derive(Debug)]
pub(super) struct RoutedIntegration {
    pub(super) id: IntegrationId,
    /// The hashes of its settings and secret files, or why it is unusable.
    pub(super) settings: Result<Hashes, String>,
}

/// When an integration's present settings were first seen. This is a stored format; times are Unix
/// milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SettingsVersion {
    hash: String,
    since: i64,
    /// The last delivery before that. After the clock is set back, it may be later than `since`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    earlier_delivery: Option<i64>,
}

impl SettingsVersion {
    fn new(hash: &str, since: i64, delivered_at: Option<Timestamp>) -> Self {
        let earlier_delivery = delivered_at.map(Timestamp::unix_millis);
        Self { hash: hash.to_owned(), since, earlier_delivery }
    }

    fn update(&mut self, hash: &str, now: i64, delivered_at: Option<Timestamp>) {
        if self.hash != hash {
            *self = Self::new(hash, now, delivered_at);
        }
        // The clock may have been set back.
        self.since = self.since.min(now);
    }

    fn has_delivered_at(&self, at: Timestamp) -> bool {
        at.unix_millis() >= self.since && Some(at.unix_millis()) != self.earlier_delivery
    }
}

/// This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct IntegrationVersion {
    #[serde(flatten)]
    settings: SettingsVersion,
    /// Absent in the files of 0.8.0 and earlier.
    tokens: Option<SettingsVersion>,
}

/// By integration name.
pub(super) type Versions = BTreeMap<String, IntegrationVersion>;

/// The integrations of the receivers that a route names.
pub(super) fn routed(prepared: &PreparedDelivery) -> impl Iterator<Item = &Arc<Integration>> {
    let routes = prepared.plan.iter().flat_map(|plan| plan.routes.iter());
    let names: HashSet<&str> = routes.map(|route| &*route.options.receiver).collect();
    prepared.integrations.iter().filter(move |it| names.contains(&*it.id().receiver))
}

pub(super) struct Receivers<'a> {
    pub(super) integrations: &'a [RoutedIntegration],
    pub(super) counts: &'a BTreeMap<IntegrationId, IntegrationCounts>,
    pub(super) now: Timestamp,
    pub(super) was_protected: bool,
}

impl Receivers<'_> {
    /// Notes the settings that have changed. An unusable integration keeps its version.
    pub(super) fn update(&self, versions: &mut Versions) {
        let mut old = std::mem::take(versions);
        let now = self.now.unix_millis();
        for RoutedIntegration { id, settings } in self.integrations {
            let mut version = old.remove(&id.name());
            if let Ok(hashes) = settings {
                let delivered_at = self.counts.get(id).and_then(|counts| counts.succeeded_at);
                let known = version.get_or_insert_with(|| IntegrationVersion {
                    settings: SettingsVersion::new(&hashes.settings, now, delivered_at),
                    tokens: None,
                });
                known.settings.update(&hashes.settings, now, delivered_at);

                // Nothing shows that the first tokens differ from those of an earlier delivery.
                let first = || SettingsVersion::new(&hashes.tokens, 0, None);
                known.tokens.get_or_insert_with(first).update(&hashes.tokens, now, delivered_at);
            }
            if let Some(version) = version {
                versions.insert(id.name(), version);
            }
        }
    }

    /// A backup is rarely used, so it needs a delivery with its `versions` as proof. Other modes
    /// pass `None`, and need only not be failing.
    pub(super) fn findings(&self, versions: Option<&Versions>) -> Vec<Finding> {
        let (mut findings, mut working) = (Vec::new(), Vec::new());
        for integration in self.integrations {
            let finding = self.judge(integration, versions);
            if finding.status == LinkStatus::Ok {
                working.push(finding.message);
            } else {
                let receiver = integration.id.receiver.to_string();
                findings.push(finding.about(Subject::Receiver(receiver)));
            }
        }
        if !working.is_empty() {
            findings.push(Finding::ok(list(working)).about(Subject::WorkingMembers));
        } else if findings.is_empty() {
            let fix = "Add a pager to the alertmanager.yml, and a route to it.";
            findings.push(Finding::failed("no route leads to an integration", fix));
        }
        findings
    }

    fn judge(&self, integration: &RoutedIntegration, versions: Option<&Versions>) -> Finding {
        let (id, unused) = (&integration.id, IntegrationCounts::default());
        let name = integration_name(id);
        let counts = self.counts.get(id).unwrap_or(&unused);
        if let Err(problem) = &integration.settings {
            return Finding::failed(format!("{name} is unusable: {problem}"), "");
        }

        let rejected_resolve = counts.last_failure.as_ref().filter(|it| it.is_rejected_resolve());
        if let Some(streak) = &counts.failure_streak
            && rejected_resolve.is_none()
        {
            return Finding::failed(format!("{name} is failing: {}", streak.error), REPAIR);
        }

        let delivered = |at| Finding::ok(format!("{name} delivered {}", ago(self.now, at)));
        let failure = counts.last_failure.as_ref().map(|failure| self.failure(&name, failure));
        let Some(versions) = versions else {
            let idle = || Finding::ok(format!("{name} has not failed"));
            return failure.unwrap_or_else(|| counts.succeeded_at.map_or_else(idle, delivered));
        };
        let failure = failure.map(|it| match rejected_resolve {
            None if it.status.passes() => it.risking(Risk::NoBackup),
            _ => it,
        });

        if let Some(finding) = &failure
            && finding.status == LinkStatus::Failed
        {
            return finding.clone();
        }

        let Some(at) = counts.succeeded_at else {
            let finding = Finding::unknown(format!("{name} has never delivered"), DRILL);
            return if self.was_protected { finding.keeping_heartbeat() } else { finding };
        };

        let proven = versions.get(&id.name()).filter(|it| it.settings.has_delivered_at(at));
        let Some(version) = proven else {
            let message = format!("{name} is not yet proven with its present settings");
            let fix = format!("{DRILL} A delivery during the change may have used the old ones.");
            return Finding::unknown(message, &fix).keeping_heartbeat();
        };
        failure.or_else(|| self.stale_proof(&name, version, at)).unwrap_or_else(|| delivered(at))
    }

    /// Warns if the last delivery, `at` this time, may not show that the next one would succeed.
    fn stale_proof(
        &self,
        name: &str,
        version: &IntegrationVersion,
        at: Timestamp,
    ) -> Option<Finding> {
        if self.now.since(at) >= MAX_DELIVERY_AGE {
            return Some(Finding::warning(
                format!(
                    "{name} last delivered {}, and may have stopped working",
                    ago(self.now, at)
                ),
                &format!("{DRILL} To test it regularly, add receiver_tests to a tocsin.yml."),
            ));
        }
        if version.tokens.as_ref()?.has_delivered_at(at) {
            return None;
        }
        let message = format!("{name} has not delivered since its token or password file changed");
        Some(Finding::warning(message, DRILL))
    }

    /// Nothing may be sent for weeks, so the last result counts until the next one.
    fn failure(&self, name: &str, failure: &LastFailure) -> Finding {
        let (when, error) = (ago(self.now, failure.at), &failure.error);
        if failure.is_rejected_resolve() {
            let message = format!("{name} rejected a resolve {when}: {error}");
            let fix = "Close its incident by hand, if it is still open. `tocsin check --drill` \
                       shows whether it still accepts pages.";
            return Finding::warning(message, fix);
        }
        if failure.is_permanent || failure.reason == FailureReason::AuthError {
            return Finding::failed(
                format!("{name} rejected its last request {when}: {error}"),
                REPAIR,
            );
        }
        let message = format!("{name} failed its last request {when}: {error}");
        if self.now.since(failure.at) < FAILURE_PERIOD {
            Finding::failed(message, REPAIR)
        } else {
            Finding::warning(message, DRILL)
        }
    }
}
