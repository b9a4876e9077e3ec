//! Silences, which mute matching alerts for a period of time.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::matcher_sets::advice;
use super::{MatcherSets, Timestamp, truncate_for_display};

/// One version of a silence, as the store, API v2 and the cluster exchange it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    /// A UUID in lower case; empty while the silence has not been stored yet.
    pub id: SmolStr,
    /// The silence matches an alert if every matcher of any one set does. API v2 knows silences of
    /// one set only.
    pub matcher_sets: MatcherSets,
    pub starts_at: Timestamp,
    pub ends_at: Timestamp,
    /// When this version was created. The later version wins a merge.
    pub updated_at: Timestamp,
    pub created_by: String,
    pub comment: String,
    pub annotations: BTreeMap<String, String>,
    /// The original encoding from a peer, kept if it has unknown fields. It is gossiped unchanged
    /// and dropped by a local edit.
    pub wire: Option<Bytes>,
}

/// A silence with this annotation set to `true` is an acknowledgement.
pub const ACKNOWLEDGEMENT: &str = "acknowledgement";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SilenceState {
    Active,
    /// The start is in the future.
    Pending,
    /// The end has passed, or the silence was expired early.
    Expired,
}

impl SilenceState {
    /// The state's name in API v2 and in the metric `alertmanager_silences`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Pending => "pending",
            Self::Expired => "expired",
        }
    }
}

impl Silence {
    /// Validates a silence from a user, with Alertmanager's error messages. Silences from peers are
    /// not validated, because all peers must converge on the same state.
    pub fn validate(&self, now: Timestamp, classic_mode: bool) -> Result<(), String> {
        if self.starts_at >= self.ends_at {
            return Err("Failed to create silence: start time must be before end time".to_owned());
        }
        if self.ends_at < now {
            return Err("Failed to create silence: end time can't be in the past".to_owned());
        }
        if self.matcher_sets.is_empty() {
            return Err("invalid silence: at least one matcher set required".to_owned());
        }

        let invalid = |what: &str| Err(format!("invalid silence: {what}"));
        if let Err(error) = &self.matcher_sets.compiled().checked {
            return invalid(error);
        }
        for ((index, set), compiled) in
            self.matcher_sets.iter().enumerate().zip(&self.matcher_sets.compiled().sets)
        {
            if set.is_empty() {
                return invalid(&format!("matcher set {index} is empty"));
            }
            for (number, matcher) in set.iter().enumerate() {
                if let Err(error) = matcher.validate(classic_mode) {
                    return invalid(&format!(
                        "invalid label matcher {number} in set {index}: {error}"
                    ));
                }
            }

            let matchers = match compiled {
                Ok(matchers) => matchers,
                Err(error) => return invalid(&format!("{error}{}", advice(error))),
            };
            // As in Alertmanager, a negative matcher never counts as matching the empty string.
            if matchers
                .iter()
                .all(|matcher| matcher.kind().is_positive() && matcher.matches_value(""))
            {
                return invalid(&format!(
                    "matcher set {index}: at least one matcher must not match the empty string"
                ));
            }
        }
        Ok(())
    }

    /// Says why an unexpired silence does not mute all that it should. A silence from a peer or a
    /// file is stored even if its regexes are invalid or exceed a limit.
    #[must_use]
    pub(crate) fn warning(&self, now: Timestamp) -> Option<String> {
        let is_expired = self.api_state_at(now) == SilenceState::Expired;
        if is_expired { None } else { self.matcher_sets.compiled().warning() }
    }

    /// ` by ana`, or nothing for a silence without an author.
    pub(crate) fn by(author: &str) -> String {
        if author.is_empty() {
            String::new()
        } else {
            format!(" by {}", truncate_for_display(author))
        }
    }

    /// Returns true for an acknowledgement. It covers the matching alerts that were already firing
    /// when it started. It mutes nothing, but stops repeat notifications for a group in which no
    /// other alert fires.
    #[must_use]
    pub fn is_acknowledgement(&self) -> bool {
        self.annotations.get(ACKNOWLEDGEMENT).is_some_and(|value| value == "true")
    }

    /// The state that decides muting. Both `starts_at` and `ends_at` count as active, as in
    /// Alertmanager's `getState`.
    #[must_use]
    pub fn state_at(&self, now: Timestamp) -> SilenceState {
        if now < self.starts_at {
            SilenceState::Pending
        } else if now > self.ends_at {
            SilenceState::Expired
        } else {
            SilenceState::Active
        }
    }

    /// The state that API v2 shows: at `ends_at` itself the silence is already expired
    /// (Alertmanager's `CurrentState`).
    #[must_use]
    pub fn api_state_at(&self, now: Timestamp) -> SilenceState {
        if now < self.starts_at {
            SilenceState::Pending
        } else if now < self.ends_at {
            SilenceState::Active
        } else {
            SilenceState::Expired
        }
    }
}
