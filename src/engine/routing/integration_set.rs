//! Sets of a receiver's integrations.
//!
//! Each alert in a group needs several such sets, for example of the integrations that have been
//! notified. So a set is one word, with a bit for each integration in the receiver's order.

use std::ops::{BitAnd, BitOr, BitOrAssign, Sub, SubAssign};

use serde::{Deserialize, Serialize};

/// The maximum number of integrations per receiver.
pub(crate) const MAX_INTEGRATIONS: usize = u64::BITS as usize;

/// A subset of one receiver's integrations. An integration's *bit* is its index in the receiver.
///
/// `a | b` is the union, `a & b` the intersection and `a - b` the difference.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct IntegrationSet(u64);

impl IntegrationSet {
    pub(crate) const EMPTY: Self = Self(0);
    /// Every integration of any receiver.
    pub(crate) const ALL: Self = Self(u64::MAX);

    pub(crate) const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    /// The integrations with the bits `0..count`.
    pub(crate) const fn first(count: usize) -> Self {
        if count < MAX_INTEGRATIONS { Self((1 << count) - 1) } else { Self::ALL }
    }

    pub(crate) const fn single(bit: u8) -> Self {
        Self(1 << bit)
    }

    pub(crate) const fn contains(self, bit: u8) -> bool {
        self.0 & (1 << bit) != 0
    }

    pub(crate) const fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(crate) const fn len(self) -> u64 {
        self.0.count_ones() as u64
    }

    pub(crate) fn insert(&mut self, bit: u8) {
        *self |= Self::single(bit);
    }

    pub(crate) fn remove(&mut self, bit: u8) {
        *self -= Self::single(bit);
    }

    pub(crate) fn set(&mut self, bit: u8, is_included: bool) {
        if is_included { self.insert(bit) } else { self.remove(bit) }
    }
}

impl BitOr for IntegrationSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for IntegrationSet {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Sub for IntegrationSet {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

impl BitOrAssign for IntegrationSet {
    fn bitor_assign(&mut self, other: Self) {
        self.0 |= other.0;
    }
}

impl SubAssign for IntegrationSet {
    fn sub_assign(&mut self, other: Self) {
        *self = *self - other;
    }
}
