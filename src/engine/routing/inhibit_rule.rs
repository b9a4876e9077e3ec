//! Compiled inhibition rules.
//!
//! As in Alertmanager, a firing alert that matches a rule's source matchers mutes the alerts that
//! match its target matchers, if both have the same values for the `equal` labels.

use smol_str::SmolStr;
use xxhash_rust::xxh64::Xxh64;

use super::definition::{InhibitRuleDefinition, PlanError, compile};
use crate::model::{LabelSet, Matcher};

#[derive(Debug)]
pub struct InhibitRule {
    pub source_matchers: Vec<Matcher>,
    pub target_matchers: Vec<Matcher>,
    /// The labels whose values must be the same in source and target.
    pub equal: Vec<SmolStr>,
}

impl InhibitRule {
    pub fn new(definition: &InhibitRuleDefinition) -> Result<Self, PlanError> {
        Ok(Self {
            source_matchers: compile(&definition.source_matchers)?,
            target_matchers: compile(&definition.target_matchers)?,
            equal: definition.equal.clone(),
        })
    }

    /// Hashes the values of the `equal` labels.
    pub(in crate::engine) fn equal_hash(&self, labels: &LabelSet) -> u64 {
        let mut hash = Xxh64::new(0);
        for name in &self.equal {
            hash.update(labels.get(name).unwrap_or_default().as_bytes());
            hash.update(&[0xff]);
        }
        hash.digest()
    }

    pub(in crate::engine) fn has_equal(&self, left: &LabelSet, right: &LabelSet) -> bool {
        self.equal
            .iter()
            .all(|name| left.get(name).unwrap_or_default() == right.get(name).unwrap_or_default())
    }
}
