//! The one rule for `RuleEngineSilent` of the polled Prometheus: it fires when every poll has found
//! one of these faults for long enough.

use std::collections::BTreeSet;
use std::time::Duration;

use super::observation::{List, Observation};
use crate::model::{LabelSet, Timestamp, format_duration, list_up_to};
use crate::remote::prometheus::{ReadErrorKind, Rule, RuleHealth, RuleState};

/// The last success of a rule with a longer interval may be from before an outage.
const MAX_CURRENT_INTERVAL: Duration = Duration::from_mins(5);
const MAX_NAMED_RULES: usize = 20;

/// Evidence that new problems would go unnoticed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Fault {
    /// It was readable before. Now it is not, with this error, and it does not push.
    Down(String),
    /// It has listed tocsin before, and now lists no target at all.
    ListsNothing,
    /// It has pushed before, and this rule is firing, but no push arrives.
    NoPush(String),
    /// tocsin is its only path, and rejects its password. These rules are firing.
    LockedOut(BTreeSet<String>),
    StoresNoSamples,
    /// All its rules fail. This is the error of one.
    RulesFail(String),
}

impl Fault {
    /// `is_pushing` means that a push has arrived since the previous poll.
    pub(super) fn find(
        observed: &Observation,
        is_pushing: bool,
        now: Timestamp,
        poll_interval: Duration,
    ) -> Option<Self> {
        let state = &observed.state;
        // A URL that has never been ready is more likely a wrong setup than an outage.
        if state.ready_url != observed.url {
            return None;
        }

        if observed.denied_since(now, poll_interval).is_some() && state.targets.has_only_own() {
            let rules = observed.rules.as_deref().unwrap_or_default().iter();
            let firing =
                rules.filter(|rule| rule.state == RuleState::Firing && rule.labels.is_some());
            return Some(Self::LockedOut(firing.map(|rule| rule.name.clone()).collect()));
        }
        if observed.stores_no_samples() {
            return Some(Self::StoresNoSamples);
        }
        if observed.list == List::Empty && state.has_listed_tocsin {
            return Some(Self::ListsNothing);
        }

        // The faults above count even while pushes arrive. A push disproves the ones below.
        if is_pushing {
            return None;
        }

        if let Some(error) = observed.read_error() {
            // An idle Prometheus with a new password is no outage.
            if error.kind == ReadErrorKind::Denied && !state.has_timed_out {
                return None;
            }
            return Some(Self::Down(error.message.clone()));
        }
        if let Some(error) = error_of_all(observed.rules.as_deref().unwrap_or_default()) {
            return Some(Self::RulesFail(error.to_owned()));
        }
        if observed.has_pushed() && observed.lists_tocsin() != Some(false) {
            return Some(Self::NoPush(observed.expected_push.as_ref()?.rule.clone()));
        }
        None
    }

    /// The annotations of the alert. `after` is how long faults have lasted at least.
    pub(super) fn annotations(&self, url: &str, after: Duration) -> LabelSet {
        let (problem, detail) = match self {
            Self::Down(error) => {
                ("is down", format!("It sends no alerts, and tocsin cannot read it ({error})."))
            }
            Self::ListsNothing => (
                "has no Alertmanagers",
                "Its list is empty. Check alerting.alertmanagers and its discovery.".to_owned(),
            ),
            Self::NoPush(rule) => (
                "has stopped sending alerts",
                format!("{rule} is firing, but no push reaches tocsin. Check Prometheus's log."),
            ),
            Self::LockedOut(firing) => return locked_out(url, firing),
            Self::RulesFail(error) => (
                "cannot evaluate its rules",
                format!("Check the database that it queries ({error})."),
            ),
            Self::StoresNoSamples => {
                ("stores no samples", "Writes to its WAL fail. Check its disk.".to_owned())
            }
        };

        let after = format_duration(after);
        LabelSet::from_iter([
            ("summary", format!("Prometheus at {url} {problem}")),
            (
                "description",
                format!("{detail} New problems may have gone unnoticed for over {after}."),
            ),
        ])
    }
}

/// The summary names the rules, because a pager may show nothing else.
fn locked_out(url: &str, firing: &BTreeSet<String>) -> LabelSet {
    let names = list_up_to(MAX_NAMED_RULES, firing.iter().cloned());
    let firing = if firing.is_empty() { String::new() } else { format!(". Firing: {names}") };
    let description = "tocsin rejects its pushes with 401 Unauthorized, so its alerts page no one. \
                       Give it a password that tocsin's --web.config.file accepts.";
    LabelSet::from_iter([
        ("summary", format!("Prometheus at {url} is locked out of tocsin (401){firing}")),
        ("description", description.to_owned()),
    ])
}

/// If all rules fail, returns the error of one. A minority may have no current result. A lone rule
/// that fails is more likely to be wrong than the rule engine.
pub(crate) fn error_of_all(rules: &[Rule]) -> Option<&str> {
    let mut errors = Vec::new();
    for rule in rules {
        match &rule.health {
            RuleHealth::Failing { error, .. } => errors.push(error.as_str()),
            RuleHealth::Ok if rule.interval <= MAX_CURRENT_INTERVAL => return None,
            RuleHealth::Ok | RuleHealth::Unknown => {}
        }
    }
    if errors.len() > 1 && errors.len() * 2 > rules.len() { errors.pop() } else { None }
}

#[cfg(test)]
mod tests {
    use super::super::observation::{ExpectedPush, State};
    use super::*;
    use crate::remote::denials::Denials;
    use crate::remote::prometheus::ReadError;

    const URL: &str = "http://prometheus";

    /// A Prometheus that has pushed before and lists tocsin, with a firing rule.
    fn firing() -> Observation {
        let mut state = State {
            ready_url: URL.to_owned(),
            has_listed_tocsin: true,
            pushed_as: Some(URL.to_owned()),
            ..State::default()
        };
        state.targets.identify("http://127.0.0.1:9095/api/v2/alerts".to_owned(), None, true);
        let mut observed = Observation::restored(URL, false, state);
        observed.ready = Ok(());
        observed.list = List::Read;
        observed.expected_push = Some(ExpectedPush { rule: "A".to_owned(), due_since: None });
        observed
    }

    /// The faults without a push and with one.
    fn faults(change: impl FnOnce(&mut Observation)) -> [Option<Fault>; 2] {
        let mut observed = firing();
        change(&mut observed);
        let now = Timestamp::from_unix(90, 0);
        [false, true]
            .map(|is_pushing| Fault::find(&observed, is_pushing, now, Duration::from_secs(15)))
    }

    fn unreadable(kind: ReadErrorKind) -> List {
        List::Unreadable(ReadError::new(kind, "error"))
    }

    #[test]
    fn a_push_is_missed_only_if_one_is_expected() {
        let missed = [Some(Fault::NoPush("A".to_owned())), None];
        assert_eq!(faults(|_| {}), missed);
        assert_eq!(faults(|it| it.list = List::Unsupported), missed);
        assert_eq!(faults(|it| it.expected_push = None), [None, None]);
        assert_eq!(faults(|it| it.state.pushed_as = None), [None, None]);
        assert_eq!(faults(|it| it.state.targets = State::default().targets), [None, None]);
    }

    #[test]
    fn a_server_is_down_only_if_it_was_readable_and_does_not_merely_deny_access() {
        let down = [Some(Fault::Down("error".to_owned())), None];
        assert_eq!(faults(|it| it.list = unreadable(ReadErrorKind::NotFound)), down);
        assert_eq!(faults(|it| it.list = unreadable(ReadErrorKind::Denied)), [None, None]);
        let denied_and_timed_out = |it: &mut Observation| {
            it.list = unreadable(ReadErrorKind::Denied);
            it.state.has_timed_out = true;
        };
        assert_eq!(faults(denied_and_timed_out), down);
        let wrong_url = |it: &mut Observation| {
            it.list = unreadable(ReadErrorKind::Other);
            it.url = "http://other".to_owned();
        };
        assert_eq!(faults(wrong_url), [None, None]);
    }

    /// Each character is a rule that is failing, healthy (`.`), or healthy and slow.
    #[test]
    fn failing_rules_are_a_fault_only_if_there_are_several_and_none_is_known_to_work() {
        let rule = |kind: char| {
            let mut rule = Rule::for_test("A", &[]);
            match kind {
                'f' => rule.health = RuleHealth::Failing { error: "e".into(), is_repeated: true },
                's' => rule.interval = Duration::from_hours(1),
                _ => {}
            }
            rule
        };
        let faults_of = |rules: &str| {
            faults(|it| {
                it.expected_push = None;
                it.rules = Ok(rules.chars().map(rule).collect());
            })
        };
        for rules in ["ff", "ffs"] {
            assert_eq!(faults_of(rules), [Some(Fault::RulesFail("e".into())), None], "{rules}");
        }
        for rules in ["", "f", "fff.", "ffss"] {
            assert_eq!(faults_of(rules), [None, None], "{rules}");
        }
    }

    #[test]
    fn a_lockout_is_a_fault_of_its_own_only_on_the_only_path() {
        let lock_out = |it: &mut Observation| {
            let rule = |name, state| Rule { state, ..Rule::for_test(name, &[]) };
            it.rules = Ok([rule("A", RuleState::Firing), rule("B", RuleState::Inactive)].into());
            it.state.denials = Some(Denials::add(None, Timestamp::UNIX_EPOCH));
        };
        assert_eq!(faults(lock_out)[0], Some(Fault::LockedOut(["A".to_owned()].into())));
        let beside = |it: &mut Observation| {
            lock_out(it);
            it.state.targets.identify("http://am/api/v2/alerts".to_owned(), None, false);
        };
        assert_eq!(faults(beside)[0], Some(Fault::NoPush("A".to_owned())));
    }

    #[test]
    fn pushes_excuse_neither_lost_samples_nor_an_empty_list() {
        assert_eq!(faults(|it| it.state.stalled_at = Some(1))[1], Some(Fault::StoresNoSamples));
        assert_eq!(faults(|it| it.list = List::Empty)[1], Some(Fault::ListsNothing));
        let never_listed = |it: &mut Observation| {
            it.list = List::Empty;
            it.state.has_listed_tocsin = false;
        };
        assert_eq!(faults(never_listed)[1], None);
    }
}
