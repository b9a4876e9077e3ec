//! Silences: which alerts are not notified, from when until when.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::{MatcherSets, Timestamp};

/// One version of a silence, as the store, API v2 and the cluster exchange it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    /// A UUID in lower case; empty while the silence has not been stored yet.
    pub id: SmolStr,
    /// The silence matches an alert if every matcher of any one set does. API v2 knows silences of one set only.
    pub matcher_sets: MatcherSets,
    pub starts_at: Timestamp,
    /// Until when it silences.
    pub ends_at: Timestamp,
    /// When this version was made; of two versions the later wins.
    pub updated_at: Timestamp,
    pub created_by: String,
    pub comment: String,
    pub annotations: BTreeMap<String, String>,
    /// The bytes in which a peer sent this version, with fields that we do not know. They are sent on as they are;
    /// a local edit drops them.
    pub wire: Option<Bytes>,
}

/// The annotation that makes a silence an acknowledgement, if it says `true`.
pub const ACKNOWLEDGEMENT: &str = "acknowledgement";

/// What a silence does at a moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SilenceState {
    /// It silences.
    Active,
    /// It will.
    Pending,
    /// It did, or was ended.
    Expired,
}

impl SilenceState {
    /// The word that API v2 and the metric `alertmanager_silences` use.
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
    /// What is wrong with a silence that a user sets, in Alertmanager's words. It is not asked of what peers send: all
    /// members of a cluster must end with the same silences.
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
        for ((place, set), compiled) in
            self.matcher_sets.iter().enumerate().zip(&self.matcher_sets.compiled().sets)
        {
            if set.is_empty() {
                return invalid(&format!("matcher set {place} is empty"));
            }
            for (number, matcher) in set.iter().enumerate() {
                if let Err(error) = matcher.validate(classic_mode) {
                    return invalid(&format!(
                        "invalid label matcher {number} in set {place}: {error}"
                    ));
                }
            }
            let matchers = match compiled {
                Ok(matchers) => matchers,
                Err(error) => return invalid(&error.to_string()),
            };
            // A negative matcher never counts.
            if matchers
                .iter()
                .all(|matcher| matcher.kind().is_positive() && matcher.matches_value(""))
            {
                return invalid(&format!(
                    "matcher set {place}: at least one matcher must not match the empty string"
                ));
            }
        }
        Ok(())
    }

    /// Whether it is an acknowledgement: somebody works on the alerts that match and had started firing when it began. It
    /// silences nothing; a group in which nothing else fires is not notified again when its `repeat_interval` is over.
    #[must_use]
    pub fn is_acknowledgement(&self) -> bool {
        self.annotations.get(ACKNOWLEDGEMENT).is_some_and(|value| value == "true")
    }

    /// What the silence does at `now`; both of its bounds count as active (Alertmanager's `getState`).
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
    pub fn shown_state_at(&self, now: Timestamp) -> SilenceState {
        if now < self.starts_at {
            SilenceState::Pending
        } else if now < self.ends_at {
            SilenceState::Active
        } else {
            SilenceState::Expired
        }
    }
}
