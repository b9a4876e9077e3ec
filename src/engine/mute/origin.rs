//! Where a silence comes from, and under which IDs it has continued.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not, and *local routes*
//! get every alert beside the Alertmanagers. A silence keeps its origin when tocsin's configuration
//! changes. Otherwise adding a backup would turn one host's maintenance silence into a silence for
//! every host.
//!
//! A silence is local, a *copy* of an Alertmanager's, or a *handover*. A handover is made in a
//! tocsin that has a backup, usually while Alertmanager is down. tocsin creates it in the
//! Alertmanagers when it can, so that they do not page on their return. An *entry* is one item of
//! `alerting.alertmanagers`, with the Alertmanagers that it discovers.

use std::collections::{BTreeMap, BTreeSet};

use smol_str::SmolStr;
use uuid::Uuid;

/// The end of an anonymous handover's UUID.
const ANONYMOUS_MARK: [u8; 4] = [0; 4];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SilenceOrigin {
    /// It stays in tocsin and its peers. Acknowledgements always do.
    Local,
    /// It was made in a tocsin with a backup, which hands it over to the Alertmanagers. The ID says
    /// so, because gossip carries nothing else.
    Handover { is_anonymous: bool },
    /// It is an Alertmanager's. If it was handed over, tocsin had made its predecessor.
    Copy { was_handed_over: bool },
}

impl SilenceOrigin {
    /// The ID of a new handover. Its UUID version is 8, which no Alertmanager uses.
    pub(crate) fn handover_id(mut random: [u8; 16], is_anonymous: bool) -> SmolStr {
        if is_anonymous {
            random[16 - ANONYMOUS_MARK.len()..].copy_from_slice(&ANONYMOUS_MARK);
        }
        SmolStr::new(uuid::Builder::from_custom_bytes(random).into_uuid().to_string())
    }

    /// `None` unless the ID is a handover's.
    pub(crate) fn of_id(id: &str) -> Option<Self> {
        let id = Uuid::parse_str(id).ok().filter(|id| id.get_version_num() == 8)?;
        Some(Self::Handover { is_anonymous: id.as_bytes().ends_with(&ANONYMOUS_MARK) })
    }

    pub(crate) const fn is_copy(self) -> bool {
        matches!(self, Self::Copy { .. })
    }

    pub(crate) const fn is_handover(self) -> bool {
        matches!(self, Self::Handover { .. })
    }
}

/// Whether a silence mutes the Alertmanagers too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SilenceScope {
    /// The silence mutes the Alertmanagers, or tocsin stands in for them.
    Complete,
    LocalRoutes,
    /// It was made before the backup was added.
    LocalRoutesAndBackup,
    /// An entry has yet to get it.
    Waiting,
    /// An entry with credentials will not get it, because its author was anonymous.
    Withheld,
}

impl SilenceScope {
    /// What every view shows beside the silence.
    #[must_use]
    pub const fn note(self) -> Option<&'static str> {
        match self {
            Self::Complete => None,
            Self::LocalRoutes => Some("local routes only"),
            Self::LocalRoutesAndBackup => Some("tocsin's own routes only"),
            Self::Waiting => Some("waiting for its handover to Alertmanager"),
            Self::Withheld => Some("not handed over to Alertmanager: made without a login"),
        }
    }
}

/// Which silence continues which. A handover changes a silence's ID, and so do most edits.
/// If Alertmanager updates its silence in place, the links lead back to that silence's ID.
///
/// An Alertmanager in tocsin's own cluster lists a handover under tocsin's ID. Such a silence is its
/// own successor.
#[derive(Debug, Clone, Default)]
pub(crate) struct Lineage {
    predecessors: BTreeMap<SmolStr, SmolStr>,
    /// The old and the new ID.
    successors: BTreeSet<(SmolStr, SmolStr)>,
}

impl Lineage {
    /// Returns true if the link is new.
    pub(crate) fn link(&mut self, new: SmolStr, old: SmolStr) -> bool {
        if new != old {
            self.predecessors.entry(new.clone()).or_insert_with(|| old.clone());
        }
        self.successors.insert((old, new))
    }

    /// The new and the old ID of each link.
    pub(in crate::engine) fn links(&self) -> impl Iterator<Item = (&SmolStr, &SmolStr)> {
        self.successors.iter().map(|(old, new)| (new, old))
    }

    pub(super) fn retain(&mut self, exists: impl Fn(&str) -> bool) {
        self.predecessors.retain(|new, _| exists(new));
        self.successors.retain(|(_, new)| exists(new));
    }

    pub(crate) fn predecessor(&self, id: &str) -> Option<&SmolStr> {
        self.predecessors.get(id)
    }

    /// A handover has one successor in each cluster.
    pub(crate) fn successors<'a>(
        &'a self,
        id: &str,
    ) -> impl Iterator<Item = &'a SmolStr> + use<'a> {
        let id = SmolStr::new(id);
        let later = self.successors.range((id.clone(), SmolStr::default())..);
        later.take_while(move |(old, _)| *old == id).map(|(_, new)| new)
    }

    /// `id`, and the IDs that the silence has had since, oldest first.
    pub(crate) fn since(&self, id: &str) -> Vec<SmolStr> {
        let mut ids = vec![SmolStr::new(id)];
        let mut next = 0;
        while let Some(old) = ids.get(next) {
            let new =
                Vec::from_iter(self.successors(old).filter(|new| !ids.contains(new)).cloned());
            ids.extend(new);
            next += 1;
        }
        ids
    }
}
