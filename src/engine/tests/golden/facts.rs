//! The facts of firings, with every enum variant.

use std::sync::Arc;

use serde::Serialize;

use super::values::{self, at};
use crate::engine::backup::missed::batch::{Batch, Miss};
use crate::engine::backup::missed::closed::Untold;
use crate::engine::backup::missed::queue::Queue;
use crate::engine::backup::outcome::open::{FactChanges, FiringKey, Span, StoredFirings};
use crate::engine::persist::codec::Writer;
use crate::engine::tests::sim::secs;
use crate::model::{
    AlertId, AtBackup, BackupCause, ConfirmationSubject, FiringFacts, FiringPhase, Hold, LabelSet,
    LostEvidence, Obstacle, PageEvidence, PageRoute, PageStage, PagerFacts, UpstreamMute,
};

fn facts() -> FiringFacts {
    let pager = PagerFacts::new(ConfirmationSubject::Alert, secs(30), secs(300));
    FiringFacts { pagers: vec![pager], ..FiringFacts::default() }
}

pub(super) fn changes() -> FactChanges {
    FactChanges {
        changed: vec![(facts(), vec![FiringKey::new(AlertId(1), at(2))])],
        closed: vec![FiringKey::new(AlertId(3), at(4))],
    }
}

/// It has the fields that are left out while they are empty.
fn full_queue() -> Queue {
    let labels = &LabelSet::from_iter([("alertname", "Disk"), ("instance", "a")]);
    let miss =
        Miss { labels, summary: "b", starts_at: at(1), fired: at(1)..at(2), is_certain: false };
    let mut queue = Queue::default();
    queue.add(Batch::new(&miss, 3), at(4), at(5));
    queue.open.push((at(6), AlertId(7)));
    queue
}

/// The history has the same encoding.
fn sample(name: &str, value: impl Serialize) -> (String, Vec<u8>) {
    let mut writer = Writer::default();
    writer.value(&value);
    (format!("value/{name}"), writer.bytes)
}

pub(super) fn samples() -> Vec<(String, Vec<u8>)> {
    let span = Span { began_at: at(1), accepted_at: Some(at(2)), ended_at: Some(at(3)) };
    let stored: StoredFirings =
        vec![(Arc::new(facts()), vec![(FiringKey::new(AlertId(4), at(5)), span)])];
    let (text, mute) = (|| Arc::<str>::from("a"), || UpstreamMute::Time("b".into()));
    let forced = || BackupCause::Forced;
    vec![
        sample("StoredFirings", stored),
        sample("PagerFacts", PagerFacts { has_log: true, ..facts().pagers.remove(0) }),
        sample("MissedQueue", full_queue()),
        sample(
            "Untold",
            Untold {
                ended: [FiringKey::new(AlertId(7), at(1))].into(),
                closed: super::records::closed_misses(),
            },
        ),
        sample("FiringPhase", variants!(FiringPhase: Firing, Ended, Read)),
        sample(
            "PageRoute",
            variants!(PageRoute: Pending, Unknown, Pagers, Misrouted(text()),
            NoOne(text()), NoPager(text()), Dropped, Exempt),
        ),
        sample(
            "ConfirmationSubject",
            variants!(ConfirmationSubject: Alert, Receiver(text()),
            Integration(values::integration()), Pager),
        ),
        sample(
            "PageStage",
            variants!(PageStage: NotAccepted, GroupWait, GroupInterval, Flushed,
            Failing { deadline: Some(at(6)) }, Overdue { is_certain: true, has_failures: false },
            PastDeadline, Muted(mute()), Unreadable(text()), Rerouted, Late),
        ),
        sample(
            "UpstreamMute",
            variants!(UpstreamMute: Silence("c".into()), Inhibition("d".into()), Time("e".into())),
        ),
        sample(
            "PageEvidence",
            variants!(PageEvidence: NotSent, Logged, Success, Mixed, Lost(LostEvidence::LockedOut)),
        ),
        sample(
            "LostEvidence",
            variants!(LostEvidence: AlertmanagerStopped, NotWatched, LockedOut,
            NoCounters, NotRecorded),
        ),
        sample("Obstacle", variants!(Obstacle: Outage, Deadline, FailedRequests)),
        sample(
            "AtBackup",
            variants!(AtBackup: Absent, Idle, Expected(at(7)), LockedOut, Held(Hold::Fallback),
            OpenIncident(vec![text()]), Due(forced()), Failed(forced()), Paged(vec![text()], forced())),
        ),
        sample("Hold", variants!(Hold: Acknowledged, Fallback, Muted(mute()), UnnamedMute)),
        sample(
            "BackupCause",
            variants!(BackupCause:
            Overdue { pagers: vec![ConfirmationSubject::Pager], is_certain: true, failing: vec![text()] },
            Misrouted(text()), Forced, Outage { since: Some(at(8)) }, NotAccepted, Recorded(text())),
        ),
    ]
}
