//! Resolves variable names to slots.

use std::collections::{BTreeMap, BTreeSet};

/// The variables that are visible at one point of a definition.
#[derive(Debug, Default)]
pub(super) struct Scope<'s> {
    visible: BTreeMap<&'s str, usize>,
    /// Each declaration in order, with the slot that it shadows.
    declared: Vec<(&'s str, Option<usize>)>,
    slots: usize,
    pub(super) reassigned: BTreeSet<usize>,
}

impl<'s> Scope<'s> {
    /// The number of slots that the definition needs.
    pub(super) fn slots(&self) -> usize {
        self.slots
    }

    pub(super) fn resolve(&mut self, name: &str) -> Option<usize> {
        self.slots = self.slots.max(1);
        self.visible.get(name).copied().or_else(|| (name == "$").then_some(0))
    }

    pub(super) fn declare(&mut self, name: &'s str) -> usize {
        let slot = self.slots.max(1);
        self.slots = slot + 1;
        self.declared.push((name, self.visible.insert(name, slot)));
        slot
    }

    /// Makes a name parse, without giving it a value. Using it is then an execution error.
    pub(super) fn resolve_or_reserve(&mut self, name: &'s str) -> usize {
        self.resolve(name).unwrap_or_else(|| self.declare(name))
    }

    /// The slot that `$name = value` writes to.
    pub(super) fn assign(&mut self, name: &'s str) -> usize {
        let slot = self.resolve_or_reserve(name);
        self.reassigned.insert(slot);
        slot
    }

    /// A position to [`leave`](Self::leave) to.
    pub(super) fn mark(&self) -> usize {
        self.declared.len()
    }

    /// Ends the declarations made since `mark`, and returns their names.
    pub(super) fn leave(&mut self, mark: usize) -> Vec<&'s str> {
        let ended = self.declared.drain(mark..).rev().map(|(name, shadowed)| {
            match shadowed {
                Some(slot) => self.visible.insert(name, slot),
                None => self.visible.remove(name),
            };
            name
        });
        ended.collect()
    }
}
