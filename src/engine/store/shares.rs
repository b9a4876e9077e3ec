//! How much of the store each alert name uses, so that a full store can tell which rule has filled
//! it.
//!
//! Otherwise one rule with a million series would keep every other alert out. With these counts,
//! the store evicts that rule's alerts first.

use std::collections::HashMap;

use smol_str::SmolStr;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Share {
    pub(super) alerts: usize,
    pub(super) bytes: usize,
}

/// The share of each name. It is kept up to date, because each rejected push of a noisy rule would
/// otherwise scan the store.
#[derive(Debug, Default)]
pub(super) struct Shares(HashMap<SmolStr, Share>);

impl Shares {
    pub(super) fn of(&self, name: &str) -> Share {
        self.0.get(name).copied().unwrap_or_default()
    }

    /// The name with the largest share by this measure.
    pub(super) fn largest(&self, size: impl Fn(Share) -> usize) -> Option<SmolStr> {
        let largest = self.0.iter().max_by_key(|(name, share)| (size(**share), *name));
        largest.map(|(name, _)| name.clone())
    }

    pub(super) fn add(&mut self, name: &str, bytes: usize) {
        if let Some(share) = self.0.get_mut(name) {
            share.alerts += 1;
            share.bytes += bytes;
        } else {
            self.0.insert(name.into(), Share { alerts: 1, bytes });
        }
    }

    pub(super) fn remove(&mut self, name: &str, bytes: usize) {
        let Some(share) = self.0.get_mut(name) else { return };
        share.alerts -= 1;
        share.bytes -= bytes;
        if share.alerts == 0 {
            self.0.remove(name);
        }
    }
}
