//! Which entries of `alertmanagers` the copied silences belong to. A silence mutes only the alerts
//! that one of its owners is sent, and is matched on the labels that are sent there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use smol_str::SmolStr;

use crate::engine::routing::alertmanager_entry::{AlertmanagerEntry, EntryKey};
use crate::model::{LabelSet, PagesMissed, Silence};

#[derive(Debug, Clone, Default)]
pub struct SilenceOwners {
    /// The entries of the current plan.
    pub(super) entries: Arc<[AlertmanagerEntry]>,
    pub(super) has_local_routes: bool,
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

    /// Returns true if a silence beside local routes is an Alertmanager's. tocsin's own have no
    /// owner there, so a copy must not reach a peer or a file, which would drop its owner.
    pub(crate) fn is_copy(&self, id: &str) -> bool {
        self.has_local_routes && self.by_id.contains_key(id)
    }

    /// An alert's labels at each entry that relabels.
    pub(super) fn relabeled(&self, labels: &LabelSet) -> impl Iterator<Item = LabelSet> {
        self.entries.iter().filter(|it| it.has_rules()).filter_map(|entry| entry.relabel(labels))
    }

    /// The entries that receive an alert.
    pub(crate) fn receivers(&self, labels: &LabelSet) -> impl Iterator<Item = EntryKey> {
        self.entries.iter().filter(|entry| !entry.drops(labels)).map(|entry| entry.key)
    }

    /// Returns true if owners can make a difference.
    pub(super) fn may_drop(&self) -> bool {
        self.entries.iter().any(AlertmanagerEntry::has_rules)
    }

    /// Returns true if a silence applies to the alert. `matches` evaluates its matchers.
    pub(super) fn applies(
        &self,
        silence: &Silence,
        labels: &LabelSet,
        matches: impl Fn(&LabelSet) -> bool,
    ) -> bool {
        if PagesMissed::of(labels).is_none() {
            return self.mutes(&silence.id, labels, matches);
        }

        let mut matchers = silence.matcher_sets.iter().flatten();
        let may_apply = !self.follows_names
            || silence.is_acknowledgement()
            || matchers.any(|it| PagesMissed::is_named_by(&it.name, it.kind, &it.value));
        may_apply && matches(labels)
    }

    /// If the silence's owner is unknown, it must match at every entry, because a wrong guess would
    /// lose a page.
    fn mutes(&self, id: &str, labels: &LabelSet, matches: impl Fn(&LabelSet) -> bool) -> bool {
        let Some(keys) = self.by_id.get(id).filter(|_| self.may_drop()) else {
            return matches(labels);
        };
        let matches_at = |it: &AlertmanagerEntry| it.relabel(labels).is_some_and(|it| matches(&it));
        let mut owners = self.entries.iter().filter(|entry| keys.contains(&entry.key)).peekable();
        if owners.peek().is_some() {
            owners.any(matches_at)
        } else {
            self.entries.iter().all(matches_at)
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
        let entry = EntryDefinition::new([0; 16], &[rule], NameValidation::Utf8);
        EntryDefinition::compile_all(&[entry]).unwrap().remove(0)
    }

    #[test]
    fn the_only_entry_gets_tocsins_own_alert_although_its_rule_would_drop_it() {
        let named = |name| LabelSet::from_iter([("alertname", name)]);
        assert!(keeping("prod").drops(&named("Down")));
        assert!(!keeping("prod").drops(&named("RuleEngineSilent")));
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
        let owners = SilenceOwners { entries: entries.into(), by_id, ..SilenceOwners::default() };
        let muted = |id: &str| {
            ["a", "b", "shared"]
                .map(|env| owners.mutes(id, &LabelSet::from_iter([("env", env)]), |_| true))
        };
        assert_eq!(muted("first"), [true, false, true]);
        assert_eq!(muted("both"), [true; 3]);
        assert_eq!(muted("made in tocsin"), [true; 3]);
        assert_eq!(muted("unknown"), [false, false, true]);
        assert_eq!(muted("removed"), [false, false, true]);
    }
}
