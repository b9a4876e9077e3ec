//! What the backup stores from confirmation, with every enum variant.

use std::sync::Arc;

use serde_json::json;

use super::values::{self, at};
use crate::engine::backup::counted_results::{CountedResults, Failures};
use crate::engine::backup::failing_pagers::{FailingPager, FailingPagers};
use crate::engine::backup::need::stored_evidence::{
    AtPager, AtPagersChange, EvidenceChanges, LastSeen, LastSeenChange, Pauses, StaleEntryGuard,
    StoredEvidence,
};
use crate::engine::backup::need::withheld::WithheldAlerts;
use crate::engine::backup::pagers::copies::{ConfigCopy, Copies};
use crate::engine::persist::codec::Writer;
use crate::engine::{DirectPath, EntryStatus, SilenceNote, Withheld};
use crate::model::AlertId;

/// How many variants of `LastSeen` 0.5.0 has. Its samples do not change.
const RELEASED_STATES: usize = 5;

fn pauses() -> Pauses {
    Pauses { ended_at: Some(at(70)), earlier: Some((at(71), at(72))) }
}

fn states() -> impl Iterator<Item = (AlertId, LastSeen)> {
    let states = variants!(LastSeen: Paged(at(73)), PagedOrMuted, Muted, Ended(at(74)), RoutedOtherwise,
        Waiting(at(78)), NoFailureSeen(at(79)));
    (1..).map(AlertId).zip(states.into_iter().map(|(_, state)| state))
}

fn last_seen_change((id, state): (AlertId, LastSeen)) -> LastSeenChange {
    LastSeenChange { id, firing: 8, last_seen: Some(state) }
}

fn copies() -> Copies {
    let (_, keys) = super::snapshot::silence_owners().remove(0);
    let copy = ConfigCopy { plans: vec![Arc::new(values::plan())], is_current: true };
    let entries = keys.into_iter().map(|key| ([1; 16], (key, copy.clone()))).collect();
    Copies { entries, matched: Some(".*/pagerduty".to_owned()) }
}

pub(super) fn silence_note() -> SilenceNote {
    let (key, routes) = copies().entries.into_values().next().unwrap();
    SilenceNote {
        listed: vec![(values::silence().id, key)],
        replaces: vec![(values::silence().id, "earlier".into())],
        entries: [(key, EntryStatus { replicas: [key].into(), routes })].into(),
    }
}

pub(super) fn changes() -> EvidenceChanges {
    EvidenceChanges {
        copies: Some(copies()),
        last_seen: states().take(RELEASED_STATES).map(last_seen_change).collect(),
        pauses: vec![(9, Some(pauses())), (10, None)],
        newest: vec![(11, Some(at(75))), (12, None)],
        at_pagers: Vec::new(),
    }
}

pub(super) fn later_marks() -> EvidenceChanges {
    let last_seen = states().skip(RELEASED_STATES).map(last_seen_change).collect();
    EvidenceChanges { last_seen, ..EvidenceChanges::default() }
}

fn at_pagers() -> Arc<[AtPager]> {
    let at_pager = |(_, failures)| {
        let counted = CountedResults { has_success: true, failures };
        AtPager { pager: values::integration(), is_overdue: false, counted }
    };
    variants!(Failures: None, One(at(82)), Repeated, Settled).into_iter().map(at_pager).collect()
}

pub(super) fn changes_at_pagers() -> EvidenceChanges {
    let at_pagers =
        vec![AtPagersChange { id: AlertId(3), entry: [1; 16], firing: 8, at_pagers: at_pagers() }];
    EvidenceChanges { at_pagers, ..EvidenceChanges::default() }
}

pub(super) fn failing() -> FailingPagers {
    let (pager, reason) = (values::integration(), Some("clientError".into()));
    [(
        [1; 16],
        vec![FailingPager {
            pager,
            since: at(80),
            reason,
            delivered_at: at(81),
            is_uncertain: false,
        }],
    )]
    .into()
}

pub(super) fn evidence() -> StoredEvidence {
    let stale_guard =
        StaleEntryGuard { pauses: [(9, pauses())].into(), newest: [(11, at(75))].into() };
    StoredEvidence {
        copies: copies(),
        last_seen: states().take(RELEASED_STATES).collect(),
        stale_guard: Arc::new(stale_guard),
        failing: failing(),
        at_pagers: [((AlertId(3), [1; 16]), at_pagers())].into(),
    }
}

/// How many of the [`reasons`] the snapshot's sample has. Its bytes must not change.
const REASONS_IN_SNAPSHOT: usize = 6;

fn reasons() -> Vec<(&'static str, Withheld)> {
    variants!(Withheld:
        DoesNotPage,
        Ended,
        AlreadyPaged { until: Some(at(76)) },
        WasMuted { until: at(77) },
        Inhibited { source: "ZoneDown".into() },
        TimeMuted { interval: "night".into() },
        GroupWait { until: at(78) },
        AwaitsResend { until: Some(at(79)) },
        LockedOut { until: Some(at(80)) },
    )
}

/// The reasons that the snapshot's sample lacks.
pub(super) fn samples() -> Vec<(String, Vec<u8>)> {
    let encode = |(name, reason): (&str, Withheld)| {
        let mut writer = Writer::default();
        writer.value(&reason);
        (format!("value/Spared/{name}"), writer.bytes)
    };
    reasons().into_iter().skip(REASONS_IN_SNAPSHOT).map(encode).collect()
}

/// The fields are private, so they are set by name.
pub(super) fn withheld() -> WithheldAlerts {
    let reasons = (1..=REASONS_IN_SNAPSHOT)
        .zip(reasons())
        .map(|(id, (_, reason))| (format!("{id}"), json!(reason)));
    let reasons = serde_json::Map::from_iter(reasons);
    let fields = json!({"reasons": reasons, "timers": [[at(76), 3]], "abandoned": [7]});
    serde_json::from_value(fields).unwrap()
}

pub(super) fn direct_path() -> DirectPath {
    DirectPath {
        sender: Some("http://prometheus".into()),
        is_ready: true,
        listed: ["http://a".into(), "http://b".into()].into(),
        unreachable: [("http://a".into(), Some(at(81))), ("http://b".into(), None)].into(),
        has_list: false,
        is_only_path: false,
        ..DirectPath::default()
    }
}
