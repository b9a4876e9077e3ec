//! A sample of every record kind, and of every enum variant that a record can contain.

use std::time::Duration;

use super::values::{self, Named, alert, at, cluster, destination, secs, silence};
use crate::engine::DeliveryInput;
use crate::engine::backup::missed::batch::Batch;
use crate::engine::backup::missed::closed::{ClosedMiss, Notice};
use crate::engine::backup::missed::queue::{Queues, State};
use crate::engine::backup::need::awaited::{EventPage, EventStep};
use crate::engine::backup::need::overdue::{NewOverdue, OverdueChanges};
use crate::engine::forwarding::late::state::{FlushState, Hold, LateStep};
use crate::engine::forwarding::ledger::RecordedOutcome;
use crate::engine::persist::alerts_record::{AlertEntry, AlertsRecord, EVICTED};
use crate::engine::persist::delivery_record::DeliveryRecord;
use crate::engine::persist::record;
use crate::engine::persist::record::Record;
use crate::engine::store::claim::{Claim, Failure};
use crate::engine::store::ends::{Grace, GraceScope};
use crate::model::lz4::Compressor;
use crate::model::{
    Alert, AlertId, Change, ChangeOutcome, DeliveryId, DeliveryOutcome, Expiry, IntegrationId,
    RemovedOutcome, Run, Timestamp,
};

pub(super) fn samples() -> Vec<(String, Vec<u8>)> {
    let destinations = record::destinations(at(10), &[destination()]);
    let rejected = record::rejected(at(10), &destination(), AlertId(7), "400 Bad Request");
    let mut samples = vec![
        ("alerts".to_owned(), alerts()),
        ("compressed".to_owned(), compressed()),
        ("extended".to_owned(), extended()),
        (
            "paths".to_owned(),
            with_paths(&[
                (GraceScope::Everyone, true),
                (GraceScope::Routes, false),
                (GraceScope::Everyone, false),
            ]),
        ),
        ("paths/second-root".to_owned(), with_paths(&[(GraceScope::LocalRoutes, false)])),
        (
            "joined".to_owned(),
            record::joined(vec![destinations.clone(), rejected.clone()]).unwrap(),
        ),
        ("destinations".to_owned(), destinations),
        ("rejected".to_owned(), rejected),
        ("attempted".to_owned(), record::attempted(at(10), &destination(), true)),
        ("unreachable".to_owned(), record::unreachable(at(10), &destination())),
        ("claimed".to_owned(), record::claimed(at(10), &[(AlertId(7), claim())])),
        ("claimed/shared".to_owned(), record::claimed(at(10), &[(AlertId(7), shared_claim())])),
        ("restarted".to_owned(), record::restarted(at(10), &destination())),
    ];
    samples.extend(outcomes());
    let holds = variants!(Hold: Flush(secs(3)), Inhibitor);
    let flush_states = variants!(FlushState:
        Unsent,
        OnTime { until: at(1) },
        Delayed { until: at(2) },
        Owed(holds[0].1),
        Holding { until: at(4), hold: holds[1].1 },
    );
    let steps = variants!(LateStep:
        Switch(true),
        Set(destination(), flush_states.into_iter().map(|(_, it)| (AlertId(7), it)).collect()),
        GiveUp(destination(), vec![AlertId(7)]),
        Finish(destination(), vec![AlertId(7)]),
        Withdraw(vec![AlertId(7)]),
        Lost(destination(), vec![AlertId(7)]),
        Regained(destination(), vec![AlertId(7)]),
        Closed(destination(), vec![AlertId(7)]),
    );
    samples
        .extend(steps.iter().map(|(name, it)| (format!("late/{name}"), record::late(at(10), it))));
    for (name, outcome) in variants!(RemovedOutcome: Resolved(vec![AlertId(7)]), Gone, Fired(vec![(AlertId(7), at(20))]))
    {
        samples
            .push((format!("removed/{name}"), record::removed(at(10), &destination(), &outcome)));
    }
    let marks = DeliveryInput::Evidence(Box::new(super::evidence::later_marks()));
    samples.push((
        "deadline-marks".to_owned(),
        record::delivery(at(10), &DeliveryRecord::Input(marks)),
    ));
    for (name, sample_record) in delivery_records() {
        samples.push((format!("delivery/{name}"), record::delivery(at(10), &sample_record)));
    }
    samples.into_iter().map(|(name, bytes)| (format!("record/{name}"), bytes)).collect()
}

pub(super) fn claim() -> Claim {
    let failed = Run { boot: 1, began: 2, ended: Some(3), ended_last: true };
    Claim { owner: None, failures: Box::new([Failure { user: Some(1000), run: Some(failed) }]) }
}

fn shared_claim() -> Claim {
    let failures = [claim().failures[0], Failure { user: None, run: None }];
    Claim { owner: Some(1001), failures: Box::new(failures) }
}

/// These matches stop compiling when there is a new record kind or entry. Add a sample for it
/// above.
#[test]
fn every_record_kind_and_entry_has_a_sample() {
    let mut seen = [false; 14];
    for (_, bytes) in samples() {
        match record::decode(record::parts(&bytes).unwrap()[0]).unwrap().1 {
            Record::Alerts { entries, .. } => entries.iter().for_each(|entry| match entry {
                AlertEntry::New { .. } => seen[0] = true,
                AlertEntry::Update { .. } => seen[1] = true,
                AlertEntry::Removed(_, EVICTED) => seen[2] = true,
                AlertEntry::Removed(..) => seen[3] = true,
            }),
            Record::Destinations(_) => seen[4] = true,
            Record::Rejected { .. } => seen[5] = true,
            Record::Outcomes { .. } => seen[6] = true,
            Record::Delivery(_) => seen[7] = true,
            Record::Attempted { .. } => seen[8] = true,
            Record::Restarted(_) => seen[9] = true,
            Record::Unreachable(_) => seen[10] = true,
            Record::Removed(..) => seen[11] = true,
            Record::Late(_) => seen[12] = true,
            Record::Claimed(_) => seen[13] = true,
        }
    }
    assert_eq!(seen, [true; 14]);
}

/// Sets each bit of an entry's tag on its own, then all changes together.
fn alerts() -> Vec<u8> {
    let stored = alert("DiskFull");
    let annotations = [("dashboard", "disks"), ("summary", "95% used")].into_iter().collect();
    let changed =
        Alert { starts_at: at(6), annotations, generator_url: "/other".into(), ..stored.clone() };
    let resends = [
        Alert { ends_at: Timestamp::from_unix(at(240).unix_seconds(), 0), ..stored.clone() },
        Alert { ends_at: Timestamp::ZERO + Duration::from_nanos(1), ..stored.clone() },
        Alert { timeout: true, ..stored.clone() },
        Alert { starts_at: changed.starts_at, ..stored.clone() },
        Alert { annotations: changed.annotations.clone(), ..stored.clone() },
        Alert { generator_url: changed.generator_url.clone(), ..stored.clone() },
        changed,
    ];
    let mut record = AlertsRecord::new(at(10), Some("tocsin-a,tocsin-b"));
    record.push(AlertId(300), &stored, None);
    resends.iter().for_each(|resent| record.push(AlertId(7), resent, Some(&stored)));
    record.push_removed(AlertId(8), EVICTED);
    record.push_removed(AlertId(9), ChangeOutcome::Unnoticed);
    record.finish(&mut Compressor::default()).unwrap()
}

/// `--alerts.timeout-grace` has extended the first alert, but not the second.
fn extended() -> Vec<u8> {
    let mut record = AlertsRecord::new(at(10), None);
    for (id, millis) in [(1, 900_000), (2, 0)] {
        let (grace, stored) = (Grace { millis, ..Grace::NONE }, alert("DiskFull"));
        record.set_grace(grace, false);
        let pushed = Alert { ends_at: stored.ends_at - grace.length(), ..stored.clone() };
        record.push(AlertId(id), &pushed, Some(&stored));
    }
    record.finish(&mut Compressor::default()).unwrap()
}

fn with_paths(paths: &[(GraceScope, bool)]) -> Vec<u8> {
    let mut record = AlertsRecord::new(at(10), None);
    for &(scope, is_only_path) in paths {
        record.set_grace(Grace { scope, ..Grace::NONE }, is_only_path);
        record.push(AlertId(1), &alert("DiskFull"), Some(&alert("DiskFull")));
    }
    record.finish(&mut Compressor::default()).unwrap()
}

fn compressed() -> Vec<u8> {
    let mut record = AlertsRecord::new(at(10), None);
    record.push(AlertId(1), &alert(&"long".repeat(1100)), None);
    record.finish(&mut Compressor::default()).unwrap()
}

fn outcomes() -> Vec<(String, Vec<u8>)> {
    let plain = variants!(ChangeOutcome:
        Delivered, Superseded, Suppressed(values::suppressions()[0].1), Expired(Expiry::TooLate), Rejected, Unnoticed, DeliveredLate);
    let mut all: Vec<ChangeOutcome> = plain.into_iter().map(|(_, outcome)| outcome).collect();
    all.extend(
        values::suppressions()
            .into_iter()
            .skip(1)
            .map(|(_, reason)| ChangeOutcome::Suppressed(reason)),
    );
    let expiries = variants!(Expiry: TooLate, DestinationGone, StoreFull);
    all.extend(expiries.into_iter().skip(1).map(|(_, reason)| ChangeOutcome::Expired(reason)));
    let sample = |outcome: ChangeOutcome| {
        let changes = variants!(Change: Firing, Resolved).into_iter();
        let recorded: Vec<_> = changes
            .map(|(_, change)| RecordedOutcome { id: AlertId(7), change, outcome })
            .collect();
        let bytes =
            record::outcomes(at(10), &destination(), &recorded, &[AlertId(9), AlertId(7)]).unwrap();
        (format!("outcomes/{outcome:?}"), bytes)
    };
    all.into_iter().map(sample).collect()
}

fn delivery_records() -> Vec<(String, DeliveryRecord)> {
    let (key, entry) = values::log_entries().remove(0).1;
    let variants = variants!(DeliveryRecord:
            Plan(values::plan().encode()),
            Silences(vec![(silence(), at(9000))]),
            Delivered(DeliveryId(11), true, key, entry),
            Input(DeliveryInput::Stopping),
            Polled,
            Waits(12, at(13)),
            Awaited(event_steps()),
    Missed(missed_queues()),
    Untold(closed_misses()),
        );
    // An input is stored under the name `Event`.
    let mut all: Vec<_> = variants
        .into_iter()
        .map(|(name, sample_record)| (name.replace("Input", "Event"), sample_record))
        .collect();
    all.push((
        "Plan/escalations".to_owned(),
        DeliveryRecord::Plan(values::escalation_plan().encode()),
    ));
    all.push(("Plan/rotation".to_owned(), DeliveryRecord::Plan(values::rotation_plan().encode())));
    all.push(("Plan/roots".to_owned(), DeliveryRecord::Plan(values::two_roots_plan().encode())));
    all.push(("Plan/fallback".to_owned(), DeliveryRecord::Plan(values::backup_plan().encode())));
    let mut add =
        |name: String, event| all.push((format!("Event/{name}"), DeliveryRecord::Input(event)));
    for (name, event) in events() {
        add(name.to_owned(), event);
    }
    add(
        "Evidence/pagers".to_owned(),
        DeliveryInput::Evidence(Box::new(super::evidence::changes_at_pagers())),
    );
    for (name, (key, entry)) in values::log_entries() {
        add(format!("PeerEntry/{name}"), DeliveryInput::PeerEntry { key, entry });
    }
    for (reason_name, reason) in values::failure_reasons() {
        let outcomes = variants!(DeliveryOutcome:
            Delivered(Some(values::receiver_data())),
            Retry { error: "503".into(), reason: reason, unconfirmed: true, after: Some(secs(3)) },
            Failed { error: "400".into(), reason: reason, unconfirmed: false },
        );
        for (name, outcome) in outcomes.into_iter().skip(1) {
            let event = DeliveryInput::Finished { delivery: DeliveryId(11), outcome };
            add(format!("Finished/{name}/{reason_name}"), event);
        }
    }
    all
}

pub(super) fn missed_queues() -> Queues {
    let states = variants!(State: Idle, Undelivered(AlertId(7)), Delivered(AlertId(8)));
    // A batch as version 10 stored it.
    let starts_at = at(1).to_rfc3339_millis();
    let firing = [("__starts_at", starts_at.as_str()), ("alertname", "Disk"), ("instance", "a")];
    let hash = crate::engine::alert_hash(&firing.into_iter().collect());
    let stored = serde_json::json!([hash, 2, 1, {"Disk": [1, r#"{instance="a"}"#, "reason"]}]);
    let batch: Batch = serde_json::from_value(stored).unwrap();

    let mut queues = Queues::new();
    for (name, state) in states {
        let queue = queues.entry(name.into()).or_default();
        queue.add(batch.clone(), at(3), at(4));
        queue.state = state;
    }
    queues
}

pub(super) fn closed_misses() -> Vec<ClosedMiss> {
    let notices = variants!(Notice: Queued(at(3)), Raised(AlertId(7)));
    let pager = IntegrationId { receiver: "team".into(), kind: "webhook".into(), index: 1 };
    let miss = |pager| ClosedMiss {
        pager,
        labels: [("alertname", "Disk")].into_iter().collect(),
        starts_at: at(1),
        ended_at: at(2),
        notices: notices.iter().map(|(name, notice)| ((*name).into(), *notice)).collect(),
    };
    vec![miss(Some(pager)), miss(None)]
}

fn event_steps() -> Vec<(AlertId, EventStep)> {
    let pages = variants!(EventPage: GroupWait { since: at(1) }, Muted { at: at(2) }, Due);
    let mut steps = variants!(EventStep: Advance(EventPage::Due), Hold, Release(at(3)), Discard);
    steps.extend(pages.into_iter().map(|(name, page)| (name, EventStep::Advance(page))));
    steps.into_iter().map(|(_, step)| (AlertId(7), step)).collect()
}

fn events() -> Named<DeliveryInput> {
    let (key, entry) = values::log_entries().remove(0).1;
    variants!(DeliveryInput:
        Finished { delivery: DeliveryId(11), outcome: DeliveryOutcome::Delivered(Some(values::receiver_data())) },
        PeerSilence { silence: Box::new(silence()), expires_at: at(9000) },
        PeerEntry { key: key, entry: entry },
        ClusterChanged(cluster()),
        ClockSetBack(Duration::new(14, 15)),
        Gap(secs(16)),
        Started { cluster: cluster(), stopped_at: at(8) },
        ReceiversReloaded,
        Stopping,
        DirectPath(Box::new(super::evidence::direct_path())),
        SilenceGone(silence().id),
        SilenceOwners(super::snapshot::silence_owners()),
        SilenceNote(super::evidence::silence_note()),
        Overdue(OverdueChanges {
            added: vec![NewOverdue { id: AlertId(7), entry: [1; 16], firing: 8 }],
            removed: vec![(AlertId(9), [2; 16])],

        }),
        Evidence(Box::new(super::evidence::changes())),
        FailingPagers(super::evidence::failing()),
        TimeoutsConfirmed(vec![AlertId(7)]),
           HasOutcomes(true),
           Facts(super::facts::changes()),
    )
}
