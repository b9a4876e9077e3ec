//! Histories of one alert, with a deadline of 450s.

use std::sync::Arc;
use std::time::Duration;

use super::classify::Class::{
    self, AlreadyFiring, Both, OnlyAlertmanager, OnlyTocsin, Timing, Unknown,
};
use super::report::verdict;
use super::trial::{self, Finding};
use crate::history::{
    Gap, NotificationOutcome as Outcome, RecordedFiring, ShadowPeriod, ShadowRecord,
};
use crate::model::{
    ConfirmationState as State, Fingerprint, LabelSet, Timestamp, UpstreamMute, hash_labels,
};

const HOUR: i64 = 3600;

/// The shadow started at 0.
fn at(seconds: i64) -> Timestamp {
    Timestamp::from_unix(1_800_000_000 + seconds, 0)
}

fn labels(name: &str) -> LabelSet {
    LabelSet::from_iter([("alertname", name)])
}

#[derive(Default)]
struct Trial {
    period: ShadowPeriod,
    gaps: Vec<Gap>,
}

fn fired(from: i64, to: i64) -> Trial {
    let period = ShadowPeriod { started_at: at(0), ..ShadowPeriod::default() };
    Trial { period, ..Trial::default() }.fired("A", from, to)
}

impl Trial {
    fn fired(mut self, name: &str, from: i64, to: i64) -> Self {
        let (starts_at, accepted_at) = (at(from), at(from.max(0)));
        let firing = RecordedFiring {
            starts_at,
            accepted_at,
            resolved_at: Some(at(to)),
            ..RecordedFiring::default()
        };
        self.period.firings.push((labels(name), firing));
        self
    }

    fn add(mut self, record: ShadowRecord, is_firing: bool) -> Self {
        let records = self.period.records.entry(hash_labels(&labels("A"))).or_default();
        records.push((Arc::new(record), is_firing));
        records.sort_by_key(|(record, _)| record.at);
        self
    }

    fn withheld(self, seconds: i64, receiver: &str) -> Self {
        self.add(record(seconds, Outcome::Withheld, receiver), true)
    }

    fn notified(self, seconds: i64) -> Self {
        self.add(record(seconds, Outcome::UpstreamNotified, "team"), true)
    }

    fn inhibited(self, seconds: i64) -> Self {
        let cause = Fingerprint::of(&labels("Source")).to_string();
        let muted = record(seconds, Outcome::Inhibited, "team");
        self.add(ShadowRecord { cause, integration: String::new(), ..muted }, true)
    }

    fn state(self, seconds: i64, receiver: &str, state: State) -> Self {
        let row = record(seconds, Outcome::UpstreamUnknown, receiver);
        self.add(ShadowRecord { state: Some(state), ..row }, true)
    }

    fn check<T>(&self, since: i64, check: impl FnOnce(&[Finding<'_>]) -> T) -> T {
        let (causes, window) = (trial::causes(&self.period), at(since)..at(24 * HOUR));
        check(&trial::findings(&self.period, &causes, &self.gaps, &window, |_| {
            Duration::from_secs(450)
        }))
    }

    fn classes(&self) -> Vec<Class> {
        self.check(-HOUR, |findings| findings.iter().map(|finding| finding.class).collect())
    }

    fn verdict(&self) -> &'static str {
        self.check(-HOUR, |findings| verdict(findings, &trial::unrendered(&self.period)))
    }
}

fn record(seconds: i64, outcome: Outcome, receiver: &str) -> ShadowRecord {
    let integration = if receiver.is_empty() { "" } else { "webhook[0]" }.to_owned();
    ShadowRecord {
        at: at(seconds),
        outcome,
        receiver: receiver.to_owned(),
        integration,
        ..ShadowRecord::default()
    }
}

fn waiting(deadline: i64) -> State {
    State::Waiting { accepted_at: at(0), deadline: at(deadline) }
}

fn overdue() -> State {
    State::Overdue { accepted_at: at(0), deadline: at(450) }
}

fn silenced() -> State {
    State::Muted(UpstreamMute::Silence("id".into()))
}

#[test]
fn each_firing_counts_once_however_often_it_is_repeated() {
    let trial =
        fired(0, HOUR).withheld(30, "team").notified(31).withheld(900, "team").notified(901);
    assert_eq!((trial.classes(), trial.verdict()), (vec![Both], "same"));
    let trial = trial.fired("A", 2 * HOUR, 3 * HOUR).notified(2 * HOUR + 30);
    assert_eq!((trial.classes(), trial.verdict()), (vec![Both, OnlyAlertmanager], "different"));
    assert_eq!(trial.check(HOUR, |findings| findings.len()), 1);
}

#[test]
fn a_changed_route_is_a_difference_on_each_side() {
    let confirmed = State::Confirmed { at: at(30) };
    let trial = fired(0, HOUR).withheld(30, "other").notified(30).state(60, "team", confirmed);
    assert_eq!(trial.classes(), [OnlyTocsin, OnlyAlertmanager]);
    let reason = trial.check(0, |findings| findings[0].upstream.clone());
    assert_eq!(reason.unwrap(), "Alertmanager routes it to team webhook[0]");
}

#[test]
fn an_alert_that_is_unmuted_for_less_than_the_deadline_is_timing() {
    assert_eq!(fired(0, 449).notified(30).classes(), [Timing]);
    assert_eq!(fired(0, 450).notified(30).classes(), [OnlyAlertmanager]);
    assert_eq!(fired(0, 449).withheld(30, "team").classes(), [Timing]);
    // The Alertmanager's silence ends shortly before the alert does.
    assert_eq!(
        fired(0, HOUR).state(60, "team", silenced()).notified(HOUR - 20).classes(),
        [Timing]
    );
    // Alertmanager's timers are shorter than the shadow's, and then longer.
    assert_eq!(
        fired(0, 300).state(1, "team", waiting(200)).notified(30).classes(),
        [OnlyAlertmanager]
    );
    assert_eq!(
        fired(0, 600).withheld(30, "team").state(60, "team", waiting(900)).classes(),
        [Timing]
    );
}

#[test]
fn an_inhibition_is_a_difference_only_if_the_alertmanager_notified_in_spite_of_it() {
    let inhibited = |from, to| fired(0, HOUR).fired("Source", from, to).inhibited(40).notified(30);
    assert_eq!(inhibited(0, HOUR).classes(), [OnlyAlertmanager]);
    assert_eq!(inhibited(35, HOUR).classes(), [Timing]);
    assert_eq!(inhibited(29, HOUR).classes(), [Timing]);
    // The Alertmanager flushed between two firings of the source.
    assert_eq!(inhibited(0, 20).fired("Source", 35, HOUR).classes(), [Timing]);
    // Its repeat shows that the inhibition does not apply there.
    assert_eq!(inhibited(35, HOUR).notified(900).classes(), [OnlyAlertmanager]);
}

#[test]
fn a_mute_counts_from_its_start_and_not_from_the_shadows_next_flush() {
    let muted_upstream = || fired(0, HOUR).withheld(240, "team").state(300, "team", silenced());
    assert_eq!(muted_upstream().fired("Source", 250, HOUR).inhibited(540).classes(), [Timing]);
    assert_eq!(muted_upstream().fired("Source", 500, HOUR).inhibited(540).classes(), [OnlyTocsin]);
}

#[test]
fn a_changed_route_is_a_difference_however_short_the_firing() {
    let trial = fired(0, 90).withheld(30, "other").state(60, "team", waiting(450));
    assert_eq!(trial.classes(), [OnlyTocsin]);
}

#[test]
fn a_log_entry_of_an_earlier_firing_is_no_notification_that_the_shadow_missed() {
    let trial = fired(100, HOUR).state(160, "team", State::Confirmed { at: at(30) });
    assert_eq!(trial.classes(), [Timing]);
}

#[test]
fn only_tocsin_needs_evidence_that_the_alertmanager_did_not_notify() {
    let withheld = || fired(0, HOUR).withheld(30, "team");
    let unreadable = || State::Unknown("the port is unreachable".into());
    assert_eq!(withheld().state(500, "team", overdue()).classes(), [OnlyTocsin]);
    assert_eq!(withheld().state(60, "team", silenced()).classes(), [OnlyTocsin]);
    assert_eq!(withheld().classes(), [Unknown]);
    assert_eq!(withheld().state(60, "", unreadable()).classes(), [Unknown]);
    let lost = withheld().state(60, "team", waiting(450)).state(120, "", unreadable());
    assert_eq!((lost.classes(), lost.verdict()), (vec![Unknown], "unknown"));
    let regained = withheld().state(60, "", unreadable()).state(120, "other", overdue());
    assert_eq!(regained.classes(), [OnlyTocsin]);
}

#[test]
fn a_flap_between_two_flushes_needs_no_new_message() {
    let confirmed = || State::Confirmed { at: at(30) };
    let first = || fired(0, 600).withheld(30, "team").notified(30);
    let flapped = || first().fired("A", 610, HOUR).state(660, "team", confirmed());
    assert_eq!(flapped().classes(), [Both, Both]);
    let resolved = flapped().add(record(605, Outcome::Withheld, "team"), false);
    assert_eq!(resolved.classes(), [Both, Timing]);
    assert_eq!(flapped().fired("Source", 601, HOUR).inhibited(630).classes(), [Both, Timing]);
    let much_later = first().fired("A", 1200, HOUR).notified(1230);
    assert_eq!(much_later.classes(), [Both, OnlyAlertmanager]);
}

#[test]
fn what_the_shadow_did_not_see_is_no_difference() {
    let before = fired(-600, HOUR).withheld(30, "team").state(60, "team", silenced());
    assert_eq!((before.classes(), before.verdict()), (vec![AlreadyFiring], "unknown"));
    let mut down = fired(0, HOUR).notified(30);
    down.gaps = vec![Gap::Downtime(at(10), at(400))];
    assert_eq!(down.classes(), [Unknown]);
    down.gaps = vec![Gap::Downtime(at(2000), at(2400))];
    assert_eq!(down.classes(), [OnlyAlertmanager]);
}

#[test]
fn a_render_error_is_a_difference_and_a_warning_is_not() {
    let with = |warning: &str| {
        let warnings = vec![warning.to_owned()];
        let message = ShadowRecord { warnings, ..record(30, Outcome::Withheld, "team") };
        fired(0, HOUR).notified(30).add(message, true)
    };
    assert_eq!(with("title was cut").verdict(), "same");
    assert_eq!(with("cannot be rendered: no such field").verdict(), "different");
}
