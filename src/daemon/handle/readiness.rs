//! The content of `/-/ready` and `/-/ready?verbose`.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::Handle;
use crate::daemon::reload::reloader::NO_DELIVERY_WARNING;
use crate::engine::Notifying;
use crate::journal::Status;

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
        let mut journal = match self.journal.status() {
            Status::Durable => "durable".to_owned(),
            Status::NotDurable { reason, since } => {
                format!(
                    "not durable for {} s: {reason}; alerts are kept in memory",
                    since.elapsed().as_secs()
                )
            }
            Status::Closed => "closed".to_owned(),
        };
        let stats = self.journal.stats();
        if stats.damaged_records > 0 {
            journal = format!(
                "{journal}; {} records were damaged: their alerts were lost until pushed again",
                stats.damaged_records
            );
        }
        if let Some(aside) = stats.set_aside {
            journal.push_str("; ");
            journal.push_str(&aside);
        }
        let reload = self.reloader.status();
        let state = match &reload.last_error {
            None => "as in the files".to_owned(),
            Some(error) => format!("the last reload failed, nothing was changed: {error}"),
        };
        let is_shadow = self.prepared.borrow().is_shadow();
        let configuration = if is_shadow {
            format!("{state}; nobody is notified from here (--delivery.local=shadow)")
        } else if reload.delivers {
            state
        } else {
            format!("{state}; alerts reach nobody: {NO_DELIVERY_WARNING}")
        };
        let found = self.manager.alertmanagers();
        let nobody = if !self.lacks_alertmanagers() {
            ""
        } else if self.prepared.borrow().plan.is_some() && !is_shadow {
            ": alerts wait for one; people are notified from here"
        } else {
            ": alerts wait for one, and nobody is notified meanwhile"
        };
        let failing = match found.failing() {
            0 => String::new(),
            count => format!(" ({count} take nothing)"),
        };
        let active = found.active.len();
        let dropped = found.dropped.len();
        let alertmanagers = format!("{active} active{failing}, {dropped} dropped{nobody}");
        let silent = self.engine.silent_rule_engines();
        let silent: Vec<String> = silent
            .iter()
            .map(|silent| {
                let heard_at = silent.heard_at.to_rfc3339_millis();
                format!(
                    "{} is silent since {heard_at}, when {} of its alerts fired",
                    silent.name, silent.alerts
                )
            })
            .collect();
        let rule_engines =
            if silent.is_empty() { "none is silent".to_owned() } else { silent.join("; ") };
        let mut details = vec![
            ("journal".to_owned(), journal),
            ("configuration".to_owned(), configuration),
            ("alertmanagers".to_owned(), alertmanagers),
            ("rule engines".to_owned(), rule_engines),
            ("history".to_owned(), self.history_state()),
        ];
        details.extend(
            self.unreadable.borrow().describe().map(|files| ("unreadable files".to_owned(), files)),
        );
        Readiness { ready: self.ready.load(Ordering::Acquire), details }
    }

    /// The lines of `/-/ready?verbose` that need the engine: the fallback's state, unreadable
    /// silences, failing receivers and missed alerts.
    pub async fn unheard(&self) -> Vec<(String, String)> {
        let view =
            tokio::time::timeout(ENGINE_TIMEOUT, self.engine.forwarding()).await.ok().flatten();
        let Some(view) = view else {
            return vec![("alerts".to_owned(), "the engine does not answer".to_owned())];
        };
        let receivers = view.failing().map(|failing| ("receivers".to_owned(), failing));
        let silences =
            self.upstream.warnings().into_iter().map(|warning| ("silences".to_owned(), warning));
        let is_active = self.engine.notifying() == Notifying::Fallback;
        let fallback = view.fallback(is_active).map(|state| ("fallback".to_owned(), state));
        let alerts = ("alerts".to_owned(), view.missed.to_string());
        fallback.into_iter().chain(silences).chain(receivers).chain([alerts]).collect()
    }

    fn history_state(&self) -> String {
        match &self.history {
            None => "off".to_owned(),
            Some(history) => match history.health().error {
                None => "written".to_owned(),
                Some(error) => format!("not written: {error}"),
            },
        }
    }
}
