//! Which entries of `alertmanagers` a backup's silences belong to. A silence mutes only the
//! alerts that one of its owners receives.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use smol_str::SmolStr;

use crate::engine::routing::alertmanager_entry::{AlertmanagerEntry, EntryKey};
use crate::model::{LabelSet, PagesMissed, Silence};

#[derive(Debug, Clone, Default)]
pub struct SilenceOwners {
    /// The entries of the current plan. Empty if it is not a backup.
    pub(super) entries: Arc<[AlertmanagerEntry]>,
    /// Whether only the silences that name `PagesMissed` mute it, as in a backup.
    pub(super) follows_names: bool,
    /// By silence ID. A silence that is not in here belongs to all entries.
    pub(in crate::engine) by_id: BTreeMap<SmolStr, BTreeSet<EntryKey>>,
}

impl SilenceOwners {
    /// The configured entries.
    pub(crate) fn entries(&self) -> BTreeSet<EntryKey> {
        self.entries.iter().map(|entry| entry.key).collect()
    }

    /// The configured entries that own a silence. `None` if no owner was ever recorded, and empty
    /// if the owner is unknown.
    pub(crate) fn of(&self, id: &str) -> Option<BTreeSet<EntryKey>> {
        self.by_id.get(id).map(|owners| owners & &self.entries())
    }

    /// The entries that receive an alert.
    pub(crate) fn receivers(&self, labels: &LabelSet) -> impl Iterator<Item = EntryKey> {
        self.entries.iter().filter(|entry| !entry.drops(labels)).map(|entry| entry.key)
    }

    /// Returns true if owners can make a difference.
    pub(super) fn may_drop(&self) -> bool {
        self.entries.iter().any(AlertmanagerEntry::has_rules)
    }

    /// Returns true if a silence that matches the alert applies to it.
    pub(super) fn applies(&self, silence: &Silence, labels: &LabelSet) -> bool {
        if PagesMissed::of(labels).is_none() {
            return self.allows(&silence.id, labels);
        }

        let mut matchers = silence.matcher_sets.iter().flatten();
        !self.follows_names
            || silence.is_acknowledgement()
            || matchers.any(|it| PagesMissed::is_named_by(&it.name, it.kind, &it.value))
    }

    /// Returns true if the silence may mute the alert. If its owner is unknown, every entry must
    /// receive the alert, because a wrong guess would lose a page.
    fn allows(&self, id: &str, labels: &LabelSet) -> bool {
        let Some(keys) = self.by_id.get(id) else { return true };
        let receives = |entry: &AlertmanagerEntry| !entry.drops(labels);
        let mut owners = self.entries.iter().filter(|entry| keys.contains(&entry.key)).peekable();
        if owners.peek().is_some() {
            owners.any(receives)
        } else {
            self.entries.iter().all(receives)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::EntryDefinition;
    use crate::model::{NameValidation, Regex, RelabelConfig};

    fn keeping(envs: &str) -> AlertmanagerEntry {
        let rule = RelabelConfig {
            source_labels: Some(vec!["env".into()]),
            regex: Some(Regex::relabel(envs).unwrap()),
            action: Some("keep".parse().unwrap()),
            ..RelabelConfig::default()
        };
        EntryDefinition::new([0; 16], &[rule], NameValidation::Utf8).compile().unwrap()
    }

    #[test]
    fn a_silence_of_an_unknown_or_removed_entry_mutes_only_what_every_entry_receives() {
        let entries = [keeping("a|shared"), keeping("b|shared")];
        let by_id = [
            ("first", vec![entries[0].key]),
            ("both", vec![entries[0].key, entries[1].key]),
            ("unknown", vec![]),
            ("removed", vec![keeping("a").key]),
        ];
        let by_id = by_id.map(|(id, keys)| (SmolStr::new(id), BTreeSet::from_iter(keys))).into();
        let owners = SilenceOwners { entries: entries.into(), by_id, follows_names: true };
        let muted = |id: &str| {
            ["a", "b", "shared"].map(|env| owners.allows(id, &LabelSet::from_iter([("env", env)])))
        };
        assert_eq!(muted("first"), [true, false, true]);
        assert_eq!(muted("both"), [true; 3]);
        assert_eq!(muted("made in tocsin"), [true; 3]);
        assert_eq!(muted("unknown"), [false, false, true]);
        assert_eq!(muted("removed"), [false, false, true]);
    }
}
