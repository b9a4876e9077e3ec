//! Alerts and the rule by which two states of one alert become one.

use std::sync::Arc;
use std::time::Duration;

use super::{Fingerprint, LabelSet, Timestamp};

/// What annotations say in a sentence, or the empty text.
#[must_use]
pub fn summary(annotations: &LabelSet) -> &str {
    let texts =
        ["summary", "message", "description"].iter().filter_map(|name| annotations.get(name));
    texts.into_iter().find(|text| !text.is_empty()).unwrap_or_default()
}

/// Brings the texts of some alerts into the processor's cache. It waits for many places of memory at once no longer than for
/// one; whoever works on one alert after the other waits for each.
pub fn read_ahead<'a>(alerts: impl Iterator<Item = &'a Alert>) {
    const CACHE_LINE: usize = 64;
    let texts: Vec<_> =
        alerts.map(|alert| [&alert.labels, &alert.annotations].map(LabelSet::as_packed)).collect();
    let lines =
        |text: &&str| text.bytes().step_by(CACHE_LINE).take(16).fold(0, |all, byte| all ^ byte);
    std::hint::black_box(texts.as_flattened().iter().map(lines).fold(0, |all, byte| all ^ byte));
}

/// One state of an alert: what a rule engine said of it at `updated_at`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alert {
    pub labels: LabelSet,
    /// What describes it; may change from state to state.
    pub annotations: LabelSet,
    /// Since when it fires.
    pub starts_at: Timestamp,
    /// Until when this state holds. With `timeout` it was not given but computed from `resolve_timeout`.
    pub ends_at: Timestamp,
    /// When this state was accepted.
    pub updated_at: Timestamp,
    /// Where the alert comes from, or the empty text.
    pub generator_url: Arc<str>,
    /// Whether the sender left `endsAt` out. Such a state is passed on without one, so that the receiver's own
    /// `resolve_timeout` rules.
    pub timeout: bool,
}

impl Alert {
    /// The fingerprint of the labels.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(&self.labels)
    }

    /// How many bytes its texts have.
    #[must_use]
    pub(crate) fn text_bytes(&self) -> usize {
        self.labels.as_packed().len()
            + self.annotations.as_packed().len()
            + self.generator_url.len()
    }

    /// The label `alertname`, or the empty text.
    #[must_use]
    pub fn name(&self) -> &str {
        self.labels.get("alertname").unwrap_or_default()
    }

    /// What it says in a sentence, or the empty text.
    #[must_use]
    pub fn summary(&self) -> &str {
        summary(&self.annotations)
    }

    /// Whether the alert is resolved at `now` (Alertmanager's `ResolvedAt`).
    #[must_use]
    pub fn is_resolved_at(&self, now: Timestamp) -> bool {
        !self.ends_at.is_zero() && self.ends_at <= now
    }

    /// The state after the clock was set back to `now`: it is as old as it was, and what was over stays over. What fires keeps
    /// its end, since the rule engine's clock may have been right all the time.
    #[must_use]
    pub(crate) fn set_back(&self, now: Timestamp, by: Duration) -> Arc<Self> {
        let ends_at = if self.is_resolved_at(now + by) { self.ends_at - by } else { self.ends_at };
        Arc::new(Self {
            starts_at: self.starts_at.min(ends_at),
            ends_at,
            updated_at: self.updated_at - by,
            ..self.clone()
        })
    }

    /// Whether this state, arriving after `old`, continues it: their times overlap, so they are merged. States
    /// that do not overlap replace each other (Alertmanager's `provider/mem` Put).
    #[must_use]
    pub(crate) fn overlaps(&self, old: &Self) -> bool {
        (self.ends_at > old.starts_at && self.ends_at < old.ends_at)
            || (self.starts_at > old.starts_at && self.starts_at < old.ends_at)
    }

    /// The state that follows from `self` when `newer` arrives: merged if they overlap, else `newer` alone.
    #[must_use]
    pub fn followed_by(&self, newer: Self) -> Self {
        if newer.overlaps(self) { self.merge(newer) } else { newer }
    }

    /// Alertmanager's `Alert.Merge`: the younger state by `updated_at` (the argument, if equal) gives
    /// annotations, generator URL and timeout flag; the earlier start and, by who is younger, the end are kept. An end
    /// that was given stays given: left out, an Alertmanager would take it for a shorter one.
    #[must_use]
    pub(crate) fn merge(&self, other: Self) -> Self {
        let (older, mut result) =
            if other.updated_at < self.updated_at { (&other, self.clone()) } else { (self, other) };
        result.starts_at = result.starts_at.min(older.starts_at);
        let younger_resolved = result.is_resolved_at(result.updated_at);
        if younger_resolved {
            if older.is_resolved_at(result.updated_at) && older.ends_at > result.ends_at {
                result.ends_at = older.ends_at;
            }
        } else if older.ends_at > result.ends_at && !older.timeout {
            result.ends_at = older.ends_at;
            result.timeout = false;
        }
        result
    }
}
