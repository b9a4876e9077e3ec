//! The content of `/-/ready` and `/-/ready?verbose`.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::Handle;
use crate::daemon::JobStatus;
use crate::daemon::reload::reloader::{self, NO_DELIVERY_WARNING};
use crate::engine::DeliveryActivity;
use crate::journal::Status;
use crate::model::{format_duration, printable_line};

/// How long `/-/ready?verbose` waits for the engine.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(2);

/// The content of `/-/ready`.
#[derive(Debug, Clone)]
pub struct Readiness {
    /// True from the first loaded configuration until shutdown.
    pub ready: bool,
    /// The name and state of each component, for `?verbose`.
    pub details: Vec<(String, String)>,
}

impl Handle {
    /// Makes `/-/ready` fail, because shutdown has begun.
    pub fn set_stopping(&self) {
        self.ready.store(false, Ordering::Release);
    }

    #[must_use]
    pub fn readiness(&self) -> Readiness {
        let mut details = vec![
            ("journal".to_owned(), self.journal_state(&self.journal.status())),
            ("configuration".to_owned(), self.configuration_state()),
            ("alertmanagers".to_owned(), self.alertmanagers_state()),
            ("rule engines".to_owned(), self.rule_engines_state()),
            ("history".to_owned(), self.history_state()),
        ];
        details.extend(
            self.expected_alerts_state().map(|state| ("expected alerts".to_owned(), state)),
        );
        details.extend(self.discovery_errors().iter().map(|failure| {
            let line = format!("{}: {}", failure.source, failure.error);
            ("discovery".to_owned(), printable_line(&line))
        }));
        details.extend(self.escalations_state().map(|state| ("escalations".to_owned(), state)));
        let unreadable = self.unreadable.borrow().describe();
        details.extend(unreadable.map(|files| ("unreadable files".to_owned(), files)));
        Readiness { ready: self.ready.load(Ordering::Acquire), details }
    }

    /// The lines of `/-/ready?verbose` that need the engine: failing Alertmanagers, confirmation,
    /// the backup's state, unreadable silences, failing receivers and missed alerts.
    pub async fn delivery_health(&self) -> Vec<(String, String)> {
        let view =
            tokio::time::timeout(ENGINE_TIMEOUT, self.engine.forwarding()).await.ok().flatten();
        let Some(view) = view else {
            return vec![(
                "alerts".to_owned(),
                "unknown: the engine did not respond in time".to_owned(),
            )];
        };

        let receivers = view.failing().map(|failing| ("receivers".to_owned(), failing));
        let delivered = view.last_delivered.line().map(|line| printable_line(&line));
        let receivers =
            receivers.into_iter().chain(delivered.map(|line| ("last delivered".to_owned(), line)));

        let unapplied = tokio::time::timeout(ENGINE_TIMEOUT, self.silence_warnings()).await;
        let silences = self.upstream.warnings().into_iter().chain(unapplied.unwrap_or_default());
        let silences = silences.map(|warning| ("silences".to_owned(), warning));

        let is_active = self.engine.notifying() == DeliveryActivity::Backup;
        let backup = view.backup(is_active).map(|state| ("fallback".to_owned(), state));

        let confirmation = self.confirmation();
        let counts = confirmation.as_ref().map(|summary| &summary.counts);
        let alerts = ("alerts".to_owned(), view.missed.describe(counts));
        let lines = confirmation.map(|summary| summary.lines()).unwrap_or_default();
        let confirmation = lines.into_iter().map(|line| ("confirmation".to_owned(), line));

        let forwarding = self.forwarding_problems().await.into_iter();
        forwarding
            .chain(confirmation)
            .chain(backup)
            .chain(silences)
            .chain(receivers)
            .chain([alerts])
            .collect()
    }

    /// The last error of each failing Alertmanager, and the warnings about each.
    async fn forwarding_problems(&self) -> Vec<(String, String)> {
        let queues = tokio::time::timeout(ENGINE_TIMEOUT, self.manager.queues()).await;
        let mut lines = Vec::new();
        for queue in queues.unwrap_or_default() {
            let line = |name: &str, problem: &str| {
                (name.to_owned(), printable_line(&format!("{}: {problem}", queue.alertmanager)))
            };
            let failure = queue.last_response.as_ref().filter(|_| queue.failing);
            lines.extend(failure.map(|response| line("forwarding", &response.error)));
            lines.extend(queue.warnings.iter().map(|warning| line("setup", warning)));
        }
        lines
    }

    pub(crate) fn journal_state(&self, status: &Status) -> String {
        let elapsed =
            |since: Instant| format_duration(Duration::from_secs(since.elapsed().as_secs()));
        let mut notes = vec![match status {
            Status::Durable => "durable".to_owned(),
            Status::Slow { reason, since } => {
                format!("not durable for {}: {reason}; alerts are written late", elapsed(*since))
            }
            Status::NotDurable { reason, since } => {
                format!("not durable for {}: {reason}; alerts are kept in memory", elapsed(*since))
            }
            Status::Closed => "closed".to_owned(),
        }];
        let stats = self.journal.stats();
        if stats.damaged_records > 0 {
            notes.push(format!(
                "{} records were damaged: their alerts are missing until they are resent",
                stats.damaged_records
            ));
        }
        notes.extend(stats.set_aside.map(|note| note.to_string()));
        notes.join("; ")
    }

    fn configuration_state(&self) -> String {
        let reloader::Status { reload, disabled, .. } = &*self.reloader.status();
        let state = match &reload.last_error {
            None if let Some(file) = disabled.first() => {
                format!("{}: {}", file.part.consequence(), file.error)
            }
            None => "loaded".to_owned(),
            Some(error) => {
                format!("the last reload failed, so the previous one is active: {error}")
            }
        };
        if self.prepared.borrow().is_shadow() {
            format!("{state}; tocsin sends no notifications (--delivery.local=shadow)")
        } else if reload.delivers {
            state
        } else {
            format!("{state}; {NO_DELIVERY_WARNING}")
        }
    }

    fn alertmanagers_state(&self) -> String {
        let notifies = {
            let prepared = self.prepared.borrow();
            prepared.plan.is_some() && !prepared.is_shadow()
        };
        let consequence = match (self.lacks_alertmanagers(), notifies) {
            (false, _) => "",
            (true, true) => {
                ": alerts are queued until one is discovered; tocsin notifies meanwhile"
            }
            (true, false) => {
                ": alerts are queued until one is discovered; nothing notifies meanwhile"
            }
        };
        let found = self.manager.alertmanagers();
        let failing = match found.failing() {
            0 => String::new(),
            count => format!(" ({count} failing)"),
        };
        format!(
            "{} active{failing}, {} dropped{consequence}",
            found.active.len(),
            found.dropped.len()
        )
    }

    fn rule_engines_state(&self) -> String {
        let silent = self.silent_rule_engines();
        if silent.is_empty() {
            return "none is silent".to_owned();
        }
        let lines = silent.iter().map(|engine| {
            let since = engine.last_push_at.to_rfc3339_millis();
            format!(
                "{} has been silent since {since}, with {} alerts firing",
                engine.name, engine.alerts
            )
        });
        lines.collect::<Vec<_>>().join("; ")
    }

    /// The entries of `expected_alerts`.
    pub(crate) async fn jobs(&self) -> Vec<JobStatus> {
        self.engine.read(|state| state.expected_alerts.jobs()).await.unwrap_or_default()
    }

    fn expected_alerts_state(&self) -> Option<String> {
        let states = self.expected_alerts.borrow();
        let lines = states.iter().map(|(name, state)| {
            let since = state.waiting_since().to_rfc3339_millis();
            match state.last_received {
                _ if state.missing => format!("{name} is missing: none has arrived since {since}"),
                Some(_) => format!("{name} last arrived at {since}"),
                None => format!("{name} has not arrived yet"),
            }
        });
        (!states.is_empty()).then(|| lines.collect::<Vec<_>>().join("; "))
    }

    fn escalations_state(&self) -> Option<String> {
        let plan = self.prepared.borrow().plan.clone()?;
        if plan.definition().escalations.is_empty() {
            return None;
        }
        let broken = self.broken_escalations().join("; ");
        Some(if broken.is_empty() { "no rule is broken".to_owned() } else { broken })
    }

    pub(crate) fn broken_escalations(&self) -> Vec<String> {
        let prepared = self.prepared.borrow();
        let broken = prepared.plan.iter().flat_map(|plan| plan.broken_escalations());
        let lines = broken.map(|(rule, name)| {
            format!("the rule at {}:{} names the unknown receiver {name:?}", rule.file, rule.line)
        });
        lines.collect()
    }

    fn history_state(&self) -> String {
        match &self.history {
            None => "disabled".to_owned(),
            Some(history) => match history.health().error {
                None => "recording".to_owned(),
                Some(error) => format!("not recording: {error}"),
            },
        }
    }
}
