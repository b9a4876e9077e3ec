//! The senders on this host that have logged in, and whether tocsin has locked them out since.
//!
//! Suppose that tocsin's password changes, and a cron job keeps the old one. Its failures then page no
//! one, so the check must fail. But anyone can send a wrong password, and a stranger must not stop the
//! heartbeat. So only the kernel's user ID identifies a sender here. The program tells one user's senders
//! apart, or Prometheus's accepted pushes would hide the job's.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::check::verdict::{Finding, ago};
use crate::daemon::{PushKind, push_kind};
use crate::model::Timestamp;
use crate::remote::denials::Denials;

const MAX_SENDERS: usize = 100;
const MAX_PROGRAM_CHARS: usize = 50;
const JOB: &str = "tocsin alert-on-failure";
const PROMETHEUS: &str = "Prometheus";
const FIX: &str = "Give it a password that --web.config.file accepts. Its next accepted push clears \
                   this, and so does an hour without a 401.";

/// A rule engine or a job. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LocalSender {
    user: u32,
    program: String,
}

impl LocalSender {
    /// `None` for a command such as `tocsin alert add`, whose user sees the error.
    pub(crate) fn new(user: u32, user_agent: &str) -> Option<Self> {
        let program = match push_kind(user_agent) {
            PushKind::Command | PushKind::Expire => return None,
            PushKind::Job => JOB,
            // Without the version, which an upgrade changes.
            PushKind::Sender => user_agent.split(['/', ' ']).next().unwrap_or_default(),
        };
        Some(Self { user, program: program.chars().take(MAX_PROGRAM_CHARS).collect() })
    }
}

/// This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::check) struct Login {
    sender: LocalSender,
    denials: Option<Denials>,
}

/// In the order of their first login.
#[derive(Debug, Default)]
pub(crate) struct Logins(Mutex<Vec<Login>>);

impl Logins {
    fn all(&self) -> MutexGuard<'_, Vec<Login>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the senders of the last run, unless they have pushed meanwhile.
    pub(in crate::check) fn restore(&self, stored: &[Login]) {
        let mut all = self.all();
        let is_new = |old: &&Login| all.iter().all(|it| it.sender != old.sender);
        let old = Vec::from_iter(stored.iter().filter(is_new).cloned());
        all.splice(..0, old);
    }

    pub(in crate::check) fn stored(&self) -> Vec<Login> {
        self.all().clone()
    }

    /// Returns true if a push without a login can end a lockout, as after the password was removed.
    pub(crate) fn has_denials(&self) -> bool {
        self.all().iter().any(|login| login.denials.is_some())
    }

    /// A push has been let in.
    pub(crate) fn admit(&self, sender: LocalSender, has_login: bool) {
        let mut all = self.all();
        if let Some(known) = all.iter_mut().find(|it| it.sender == sender) {
            known.denials = None;
        } else if has_login {
            all.push(Login { sender, denials: None });
            let excess = all.len().saturating_sub(MAX_SENDERS);
            all.drain(..excess);
        }
    }

    /// A push has got a 401.
    pub(crate) fn deny(&self, sender: &LocalSender, at: Timestamp) {
        if let Some(known) = self.all().iter_mut().find(|it| it.sender == *sender) {
            known.denials = Some(Denials::add(known.denials, at));
        }
    }

    /// One for each sender that is locked out. `polled` is the polled Prometheus's first 401, if its own
    /// counters show a lockout.
    pub(in crate::check) fn findings(
        &self,
        polled: Option<Timestamp>,
        now: Timestamp,
        poll_interval: Duration,
    ) -> Vec<Finding> {
        let mut locked_out = Vec::from_iter(polled.map(|since| (PROMETHEUS.to_owned(), since)));
        for Login { sender: LocalSender { user, program }, denials } in self.all().iter() {
            let since = denials.and_then(|it| it.lockout(now, poll_interval));
            let since = since.filter(|_| polled.is_none() || program != PROMETHEUS);
            let program = if program.is_empty() { "a client" } else { program };
            locked_out.extend(since.map(|since| (format!("{program} with UID {user}"), since)));
        }

        let finding = |(name, since)| {
            let first = ago(now, since);
            Finding::failed(
                format!("{name} is locked out: its pushes get 401 (first {first})"),
                FIX,
            )
        };
        locked_out.into_iter().map(finding).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::daemon::{COMMAND_USER_AGENT, JOB_USER_AGENT};

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_unix(seconds, 0)
    }

    fn sender(user: u32, agent: &str) -> LocalSender {
        LocalSender::new(user, agent).unwrap()
    }

    fn messages(logins: &Logins, seconds: i64) -> Vec<String> {
        let findings = logins.findings(None, at(seconds), Duration::from_secs(15));
        findings.into_iter().map(|it| it.message).collect()
    }

    #[test]
    fn only_a_sender_that_has_logged_in_can_be_locked_out() {
        let logins = Logins::default();
        logins.admit(sender(1, "vmalert/1"), true);
        logins.admit(sender(2, "vmalert/1"), false);
        for (user, agent) in [(1, "curl/8"), (2, "vmalert/1"), (3, "vmalert/1")] {
            logins.deny(&sender(user, agent), at(0));
        }
        assert_eq!(messages(&logins, 100), [""; 0]);
        assert_eq!(LocalSender::new(1, COMMAND_USER_AGENT), None);

        logins.deny(&sender(1, "vmalert/2"), at(100));
        assert_eq!(messages(&logins, 189), [""; 0]);
        let message = "vmalert with UID 1 is locked out: its pushes get 401 (first 1m ago)";
        assert_eq!(messages(&logins, 190), [message]);
    }

    #[test]
    fn a_lockout_outlasts_a_restart_and_the_pushes_of_the_users_other_sender() {
        let (before, job) = (Logins::default(), sender(0, JOB_USER_AGENT));
        before.admit(job.clone(), true);
        before.deny(&job, at(0));

        let logins = Logins::default();
        logins.admit(sender(0, "Prometheus/3"), true);
        logins.restore(&before.stored());
        assert_eq!([90, 3599, 3600].map(|second| messages(&logins, second).len()), [1, 1, 0]);
        logins.admit(job, false);
        assert!(messages(&logins, 90).is_empty() && !logins.has_denials());
    }
}
