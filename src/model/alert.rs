//! Alerts, and how two states of an alert are merged.

use std::sync::Arc;
use std::time::Duration;

use super::{Fingerprint, LabelSet, LabelSetBuilder, Timestamp};

/// The annotation of a firing that is delivered late: the time at which it really ended.
pub const ENDED_AT: &str = "tocsin_ended_at";
/// Likewise, for one that has only timed out: the time of its last push.
pub const LAST_REPORTED_AT: &str = "tocsin_last_reported_at";
/// It has no time, so that a text that a group's alerts share stays in `.CommonAnnotations`. With a
/// colon, Alertmanager would parse the text as YAML for PagerDuty's details.
const LATE_MARK: &str = "Delivered late.";

/// What is known of the end of a firing that is delivered late.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lateness {
    Ended(Timestamp),
    LastReported(Timestamp),
}

/// Returns the first non-empty annotation of `summary`, `message` and `description`, or an empty
/// string.
#[must_use]
pub fn summary(annotations: &LabelSet) -> &str {
    first_text(annotations, ["summary", "message", "description"]).map_or("", |(_, text)| text)
}

/// The first of these annotations that is not empty, with its name.
fn first_text<'a>(annotations: &'a LabelSet, names: [&'a str; 3]) -> Option<(&'a str, &'a str)> {
    let mut texts = names.into_iter().filter_map(|name| Some((name, annotations.get(name)?)));
    texts.find(|(_, text)| !text.is_empty())
}

/// Prefetches the labels and annotations of `alerts` into the CPU cache. The cache misses overlap
/// here, whereas processing the alerts one by one would wait for each.
pub fn prefetch<'a>(alerts: impl Iterator<Item = &'a Alert>) {
    const CACHE_LINE: usize = 64;
    let texts: Vec<_> =
        alerts.map(|alert| [&alert.labels, &alert.annotations].map(LabelSet::as_packed)).collect();
    let lines =
        |text: &&str| text.bytes().step_by(CACHE_LINE).take(16).fold(0, |all, byte| all ^ byte);
    std::hint::black_box(texts.as_flattened().iter().map(lines).fold(0, |all, byte| all ^ byte));
}

/// One state of an alert, as received from a rule engine at `updated_at`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alert {
    pub labels: LabelSet,
    /// The annotations, which may change from state to state.
    pub annotations: LabelSet,
    /// When the alert started firing.
    pub starts_at: Timestamp,
    /// When the alert ends. Derived from `resolve_timeout` if `timeout` is set.
    pub ends_at: Timestamp,
    /// When this state was accepted.
    pub updated_at: Timestamp,
    /// A link to the alert's source. May be empty.
    pub generator_url: Arc<str>,
    /// Whether the sender omitted `endsAt`. Such an alert is forwarded without it, so that each
    /// Alertmanager applies its own `resolve_timeout`.
    pub timeout: bool,
}

impl Alert {
    /// Notes in the annotations that the alert is late. The mark joins a text that exists, because a
    /// new `description` would hide a template's fallback to `message` or `summary`.
    pub(crate) fn marked_late(self, lateness: Lateness) -> Self {
        // Another tocsin has marked it.
        if self.is_marked_late() {
            return self;
        }

        let mut annotations = LabelSetBuilder::new(&self.annotations);
        match lateness {
            Lateness::Ended(at) => annotations.set(ENDED_AT, &at.to_rfc3339_millis()),
            Lateness::LastReported(at) => {
                annotations.set(LAST_REPORTED_AT, &at.to_rfc3339_millis());
            }
        }

        match first_text(&self.annotations, ["description", "message", "summary"]) {
            Some((name, text)) => annotations.set(name, &format!("{LATE_MARK} {text}")),
            None => annotations.set("description", LATE_MARK),
        }
        Self { annotations: annotations.build(), ..self }
    }

    pub(crate) fn is_marked_late(&self) -> bool {
        [ENDED_AT, LAST_REPORTED_AT].iter().any(|name| self.annotations.get(name).is_some())
    }

    /// The resolve of one of tocsin's own alerts.
    pub(crate) fn ended(labels: LabelSet, now: Timestamp) -> Self {
        Self {
            labels,
            annotations: LabelSet::default(),
            starts_at: now,
            ends_at: now,
            updated_at: now,
            generator_url: "".into(),
            timeout: false,
        }
    }

    /// The fingerprint of the labels.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(&self.labels)
    }

    /// The total size of the labels, annotations and generator URL.
    #[must_use]
    pub(crate) fn text_bytes(&self) -> usize {
        self.labels.as_packed().len()
            + self.annotations.as_packed().len()
            + self.generator_url.len()
    }

    /// The name of the rule engine that sent the alert: see [`Self::sender_of`].
    #[must_use]
    pub(crate) fn sender(&self) -> Option<&str> {
        Self::sender_of(&self.generator_url)
    }

    /// Names a rule engine by the scheme and host of its `generatorURL`, such as
    /// `http://prometheus-0:9090`. Without a host, the name is the path before `/graph`, or else
    /// its first segment. `None` if the URL has neither a host nor a path, or contains credentials.
    #[must_use]
    pub(crate) fn sender_of(url: &str) -> Option<&str> {
        const MAX_NAME_BYTES: usize = 256;
        let url = url.split(['?', '#']).next()?;
        let name = match url.split_once("://") {
            Some((scheme, rest)) => {
                let host = rest.split('/').next()?;
                if host.is_empty() {
                    return None;
                }
                &url[..scheme.len() + "://".len() + host.len()]
            }
            None if url == "/graph" => "/",
            None => match url.strip_suffix("/graph") {
                Some(prefix) => prefix,
                None => &url[..=url.strip_prefix('/')?.split('/').next()?.len()],
            },
        };
        if name.len() > MAX_NAME_BYTES || name.contains('@') {
            return None;
        }
        Some(name)
    }

    /// The `alertname` label, or an empty string.
    #[must_use]
    pub fn name(&self) -> &str {
        self.labels.get("alertname").unwrap_or_default()
    }

    /// The first non-empty annotation of `summary`, `message` and `description`, or an empty
    /// string.
    #[must_use]
    pub fn summary(&self) -> &str {
        summary(&self.annotations)
    }

    /// Whether the alert is resolved at `now` (Alertmanager's `ResolvedAt`).
    #[must_use]
    pub fn is_resolved_at(&self, now: Timestamp) -> bool {
        !self.ends_at.is_zero() && self.ends_at <= now
    }

    /// Adjusts the state after the clock stepped back to `now`. Its age is preserved, and a
    /// resolved alert stays resolved. A firing alert keeps the end that its sender gave, whose clock
    /// may have been right all along.
    #[must_use]
    pub(crate) fn after_clock_step_back(&self, now: Timestamp, by: Duration) -> Arc<Self> {
        // This event is from before the clock went wrong. Moving it would expire it.
        if self.timeout && self.updated_at <= now && by > Duration::from_hours(24) {
            return Arc::new(self.clone());
        }

        let is_by_our_clock = self.timeout || self.is_resolved_at(now + by);
        let ends_at = if is_by_our_clock { self.ends_at - by } else { self.ends_at };
        Arc::new(Self {
            starts_at: self.starts_at.min(ends_at),
            ends_at,
            updated_at: self.updated_at - by,
            ..self.clone()
        })
    }

    /// Returns true if this state overlaps `old` in time. As in Alertmanager, overlapping states
    /// are merged and others are replaced.
    #[must_use]
    pub(crate) fn overlaps(&self, old: &Self) -> bool {
        (self.ends_at > old.starts_at && self.ends_at < old.ends_at)
            || (self.starts_at > old.starts_at && self.starts_at < old.ends_at)
    }

    /// Returns the state after receiving `newer`: the merge of both if they overlap, otherwise
    /// `newer`.
    #[must_use]
    pub fn followed_by(&self, newer: Self) -> Self {
        if newer.overlaps(self) { self.merge(newer) } else { newer }
    }

    /// Merges two states with the same result as Alertmanager's `Alert.Merge`. The newer one by
    /// `updated_at` (`other` on a tie) supplies the annotations, generator URL and timeout flag.
    /// The earlier start is kept. If the older state's explicit end wins, `timeout` is cleared,
    /// because an Alertmanager would otherwise apply a shorter `resolve_timeout`.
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
