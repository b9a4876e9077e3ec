//! An engine whose snapshot contains every section, and every enum variant that a snapshot can
//! contain.

use std::collections::BTreeSet;
use std::sync::Arc;

use smol_str::SmolStr;

use serde_json::json;

use super::values::{self, alert, at, destination, secs};
use crate::engine::Loss;
use crate::engine::backup::need::state::BackupNeeds;
use crate::engine::backup::outcome::open::FiringKey;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::escalation::clocks::Clocks;
use crate::engine::dispatch::firing::{Firings, GroupFiring};
use crate::engine::dispatch::flush::{Flush, Phase};
use crate::engine::dispatch::flush::{IntegrationRun, RunState};
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::dispatch::scheduler::{StoredScheduler, Ticket};
use crate::engine::forwarding::ledger::state::EventTimeout;
use crate::engine::persist::codec::Reader;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::role::Role;
use crate::engine::routing::route::RouteOptions;
use crate::engine::store::claim::Claim;
use crate::engine::store::restart_grace::RestartGrace;
use crate::engine::{
    AlertState, Engine, EntryDefinition, EntryKey, GroupMarker, Input, Plan, StoreLimits,
    StoredAlert, alert_hash, group_key,
};
use crate::model::{
    Alert, AlertId, Balance, ChangeOutcome, DeliveryId, ForwardOutcome, NameValidation,
    NotificationReason, RelabelConfig, Timestamp,
};

/// The length of `tocsin` and the version.
const HEADER: usize = 7;

pub(super) fn samples() -> Vec<(String, Vec<u8>)> {
    sections(&engine())
}

/// The engine's snapshot, split so that a failure names the section. Sorting by name keeps the
/// order.
pub(super) fn sections(engine: &Engine) -> Vec<(String, Vec<u8>)> {
    let bytes = engine.snapshot().into_bytes();
    let (header, mut rest) = bytes.split_at(HEADER);
    let mut sections = vec![("snapshot/00-header".to_owned(), header.to_vec())];
    while let Some((number, after)) = rest.split_first() {
        let content = Reader::new(after).bytes("section").unwrap();
        let length_bytes = after.iter().position(|byte| *byte < 0x80).unwrap() + 1;
        let section;
        (section, rest) = rest.split_at(1 + length_bytes + content.len());
        sections
            .push((format!("snapshot/{:02}-section-{number}", sections.len()), section.to_vec()));
    }
    sections
}

/// What must survive every migration. Timers and running flushes may restart.
pub(super) fn contents(engine: &Engine) -> Vec<String> {
    let snapshot = engine.snapshot();
    let delivery = engine.delivery();
    let mut lines = vec![
        format!(
            "{:?}",
            (snapshot.next_id, snapshot.gone, snapshot.destinations, snapshot.rejected)
        ),
        format!("{:?}", delivery.plan().map(|plan| plan.definition())),
        format!("{:?}", delivery.nflog.sorted()),
    ];
    for (stored, progress) in snapshot.alerts {
        // An alert from before version 13 has no claim.
        lines.push(format!("{:?}", (StoredAlert { claim: Claim::default(), ..stored }, progress)));
    }
    lines.extend(delivery.silences.iter().map(|silence| serde_json::to_string(&silence).unwrap()));
    for group in delivery.dispatcher.groups() {
        // A flush that restarts returns its pending changes to the group.
        let pending = |id| {
            group
                .pending()
                .iter()
                .filter(|(of, _)| *of == id)
                .fold(IntegrationSet::EMPTY, |all, (_, some)| all | *some)
        };
        let members =
            group.members.iter().map(|member| (member.id, pending(member.id), member.orphaned));
        lines.push(format!("{} {:?}", group.key, Vec::from_iter(members)));
    }
    lines
}

/// This also pins how an entry's key is computed.
pub(super) fn silence_owners() -> Vec<(SmolStr, BTreeSet<EntryKey>)> {
    let rule = RelabelConfig { target_label: "env".to_owned(), ..RelabelConfig::default() };
    let entry = EntryDefinition::new([1; 16], &[rule], NameValidation::Utf8);
    vec![(values::silence().id, [entry.key()].into())]
}

pub(super) fn engine() -> Engine {
    let mut engine = forwarding();
    (engine.swept_at, engine.polled_at) = (at(20), at(21));
    let plan = Arc::new(values::plan());
    let mut alerts: Vec<&StoredAlert> = engine.alerts.iter().collect();
    alerts.sort_by_key(|stored| stored.id);
    let delivery = &mut engine.delivery;
    for number in 0..values::suppressions().len() {
        delivery.dispatcher.insert(Box::new(group(number, &plan, alerts[0])));
    }
    delivery.plan = Some(plan);
    delivery.cluster = values::cluster();
    (delivery.outbox.next_delivery, delivery.dispatcher.next_serial) = (50, 51);
    delivery.grace =
        RestartGrace { stopped_at: at(22), previous_run: (at(23), at(24)), started_at: at(25) };
    delivery.maintenance_at = Some(at(26));
    let outcomes = std::array::from_fn(|index| index as u64 + 1);
    let pending = delivery.count_pending();
    delivery.balance =
        Balance { accepted: pending + outcomes.iter().sum::<u64>(), pending, outcomes };
    delivery.silences.merge(values::silence(), at(9000), Timestamp::ZERO);
    for (_, (key, entry)) in values::log_entries() {
        delivery.nflog.merge(key, entry, Timestamp::ZERO);
    }
    delivery.silences.restore_owners(silence_owners().into_iter().collect());
    let note = super::evidence::silence_note();
    delivery.silences.restore_notes((note.replaces.into_iter().collect(), note.entries));
    delivery.needs = Some(backup_state());
    delivery.direct = super::evidence::direct_path();
    delivery.direct.has_list = true;
    delivery.firings = Firings::tracked_since(at(55));
    delivery.firings.end("{}:{}", 7, at(56), &delivery.nflog);
    delivery.filled_at = at(57);
    delivery.dispatcher.scheduler.restore(lanes());
    engine.backup.awaited.record_push(alerts[2]);
    for (name, loss) in variants!(Loss: ArrivedEnded, Undelivered, Rejected) {
        let lost = json!({"at": at(68), "loss": loss, "label_sets": [7]});
        engine.ledger.lost_events.insert(name.to_owned(), serde_json::from_value(lost).unwrap());
    }
    let removed = json!([[destination(), {"7": at(69)}, true]]);
    engine.ledger.removed = serde_json::from_value(removed).unwrap();
    let ended = json!([at(70), at(71), at(72), alerts[1].alert.annotations.as_packed(), "/graph"]);
    engine.ledger.ended.insert(alerts[1].id, serde_json::from_value(ended).unwrap());
    engine.ledger.tracks_since = Some(at(73));
    let only_paths = json!([["http://prometheus", at(77), at(78)]]);
    engine.ledger.only_paths = serde_json::from_value(only_paths).unwrap();
    let state = &mut engine.ledger.destinations_mut()[0];
    state.late_at = at(74);
    state.unflushed.insert(1, serde_json::from_value(json!([at(75), "Unsent"])).unwrap());
    state.timeouts = (2..)
        .zip(variants!(EventTimeout: Unsent, Until(at(76))))
        .map(|(slot, it)| (slot, it.1))
        .collect();
    engine.backup.missed.candidates.insert(FiringKey::new(alerts[2].id, at(58)));
    engine.backup.missed.queues = super::records::missed_queues();
    engine.alerts.set_claims(vec![(alerts[0].id, super::records::claim())]);
    engine
}

/// Alerts with each durable ledger flag, and a rejected one. The flags are private, so events set
/// them.
fn forwarding() -> Engine {
    let mut engine = Engine::new(StoreLimits::default());
    engine.handle(at(10), Input::Destinations(vec![destination()]));
    let names = ["Accepted", "ResolvePending", "Pending", "Rejected"];
    let mut alerts = names.map(alert).to_vec();
    alerts[2].timeout = true;
    let accepted =
        engine.handle(at(11), Input::Alerts { alerts, path: Some("tocsin-a".into()) }).accepted;
    let outcomes = accepted[..2].iter().map(|alert| ForwardOutcome {
        id: alert.id,
        sequence: alert.sequence,
        change: alert.change,
        outcome: ChangeOutcome::Delivered,
    });
    let outcomes = outcomes.collect();
    engine.handle(at(12), Input::Outcomes { destination: destination(), outcomes, notifies: true });
    let alerts = vec![Alert { ends_at: at(12), ..alert(names[1]) }, alert(names[0])];
    engine.handle(at(13), Input::Alerts { alerts, path: None });
    let (id, reason) = (accepted[3].id, "400 Bad Request".to_owned());
    engine.handle(at(14), Input::Rejected { destination: destination(), id, reason });
    engine
}

/// The sample with this number, starting over after the last.
fn nth<T: Clone>(samples: &[(&str, T)], number: usize) -> T {
    samples[number % samples.len()].1.clone()
}

/// Each boolean is true in a different group, so that swapping two changes the bytes.
fn group(number: usize, plan: &Plan, stored: &StoredAlert) -> AggregationGroup {
    let route = plan.routes.get(number % 2).unwrap();
    let labels = [("number", number.to_string())].into_iter().collect();
    let mut marker = GroupMarker::default();
    marker.set_muted(vec!["night".into()]);
    let member = GroupMember {
        id: stored.id,
        alert: Arc::clone(&stored.alert),
        hash: alert_hash(&stored.alert.labels),
        pending: IntegrationSet::from_bits(1),
        notified: IntegrationSet::from_bits(2),
        unconfirmed: IntegrationSet::from_bits(8),
        firing: GroupFiring {
            began_at: at(52),
            due_since: at(53),
            paused_at: at(54),
            delivered: IntegrationSet::from_bits(32),
            was_attempted: number == 1,
        },
        orphaned: number == 0,
        extension: stored.extension(),
        state: nth(&variants!(AlertState: Unprocessed, Active, Suppressed), number),
        muted_by: 0,
    };
    AggregationGroup {
        serial: number as u64,
        route: (number > 1).then_some(number % 2),
        key: group_key(&route.key, &labels).into(),
        route_key: Arc::clone(&route.key),
        route_id: Arc::clone(&route.id),
        options: Arc::clone(&route.options),
        receiver: Arc::clone(plan.receiver("team").unwrap()),
        labels,
        flush: Some(Box::new(flush(number, &route.options, &member))),
        members: vec![member],
        failing: IntegrationSet::from_bits(16),
        tickets: [(values::integration(), ticket(number))].into(),
        unconfirmed_at: at(31),
        marker,
        admitted: number == 1,
        has_flushed: number == 2,
        flushed_at: at(66),
        awaits_change: number == 3,
        next_flush: Some(at(32)),
        clocks: (number == 0).then(|| {
            let started = vec![(stored.id, at(47))];
            Box::new(Clocks { started, integration_added_at: at(48), check_at: Some(at(49)) })
        }),
    }
}

fn flush(number: usize, options: &RouteOptions, member: &GroupMember) -> Flush {
    let alert = FlushAlert {
        id: member.id,
        alert: Arc::clone(&member.alert),
        hash: member.hash,
        resolved: number == 0,
        restored: number == 1,
        unmutable: number == 2,
        firing_for: IntegrationSet::from_bits(1),
        resolved_for: IntegrationSet::from_bits(2),
        pending: IntegrationSet::from_bits(4),
        muted: Some(nth(&values::suppressions(), number)),
        muted_by: None,
    };
    let group_wait = if number == 0 { secs(7) } else { options.group_wait };
    let role = if number == 0 { Role::Backup("eu".into()) } else { Role::Standalone };
    let escalation =
        values::escalation_plan().escalations().next().filter(|_| number == 0).cloned();
    let options = Arc::new(RouteOptions { group_wait, role, escalation, ..options.clone() });
    let phases = variants!(Phase: Settling, Waiting(at(33)), Notifying, Cancelled, Settled(at(34)));
    Flush {
        batch: FlushBatch { at: at(35), deadline: at(36), options, alerts: vec![alert] },
        phase: nth(&phases, number),
        runs: vec![run(number)],
        is_stale: number == 3,
    }
}

fn run(number: usize) -> IntegrationRun {
    let states = variants!(RunState: New, InFlight, BackOff(at(37)), Done(true), Queued(at(38)));
    let reasons = variants!(NotificationReason:
        None, FirstNotification, NewAlertsAdded, SomeAlertsResolved, AllAlertsResolved, RepeatIntervalElapsed);
    IntegrationRun {
        integration: values::integration(),
        send_resolved: number == 0,
        bit: 0,
        state: nth(&states, number),
        reason: nth(&reasons, number),
        delivery: DeliveryId(40 + number as u64),
        attempts: 3,
        started: at(39),
        receiver_data: Some(values::receiver_data()),
        last_error: Some(("503".into(), nth(&values::failure_reasons(), number))),
        unconfirmed: number == 1,
        logged_at: at(40),
        unconfirmed_at: None,
        ticket: ticket(number),
        is_watched: number == 2,
    }
}

fn ticket(number: usize) -> Ticket {
    Ticket {
        due_at: Some(at(58)),
        place: Some(at(30)),
        known: [7].into(),
        is_new: number == 0,
        is_limited: number == 1,
        abandoned: 1,
        unrecognized: 2,
        starts_at: at(67),
    }
}

/// The fields are private, so they are set by name.
fn lanes() -> StoredScheduler {
    let lane = json!({
        "pace": {"gap": secs(4), "retry_after": secs(3), "last_at": at(60), "changed_at": at(65)},
        "skips_first": true,
        "awaited": ["{}:{}", at(61)],
        "responses": {"recent": [[6, at(63)]], "succeeded": at(64)},
    });
    serde_json::from_value(json!([at(59), [[values::integration(), lane]]])).unwrap()
}

/// The fields are private, so they are set by name.
fn backup_state() -> BackupNeeds {
    let fields = json!({
        "alertmanagers": [{"destination": destination(), "down_at": at(41), "is_tried": true}],
        "unaccepted": {"1": at(42)},
        "deadlines": [[at(43), 2]],
        "needing_backup": {"3": at(44)},
        "forced_until": at(45),
        "held_until": at(46),
    });
    let mut backup: BackupNeeds = serde_json::from_value(fields).unwrap();
    backup.overdue.0.insert((AlertId(3), [1; 16]));
    backup.evidence = super::evidence::evidence();
    backup.withheld = super::evidence::withheld();
    backup
}
