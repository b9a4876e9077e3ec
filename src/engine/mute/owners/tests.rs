//! What copies mute when several entries receive the alerts.

use std::sync::Arc;
use std::time::Duration;

use super::*;
use crate::engine::{EntryDefinition, Options, PlanDefinition, Silences};
use crate::model::{
    AlertId, MatchType, NameValidation, Regex, RelabelConfig, SilenceMatcher, Timestamp,
};
use crate::remote::alertmanager::compile_config;

const NOW: Timestamp = Timestamp::from_unix(1_000_000, 0);

/// Routes that discard the alerts of `env=test`.
fn routes() -> Arc<Plan> {
    let config = "route: {receiver: pager, routes: [{matchers: [env=test], receiver: discard}]}
receivers: [{name: pager, webhook_configs: [{url: <secret>}]}, {name: discard}]";
    compile_config(config, None).unwrap()
}

/// An entry that receives the alerts of these environments, or all.
fn entry(hash: u8, envs: Option<&str>) -> EntryDefinition {
    let rule = envs.map(|envs| RelabelConfig {
        source_labels: Some(vec!["env".into()]),
        regex: Some(Regex::relabel(envs).unwrap()),
        action: Some("keep".parse().unwrap()),
        ..RelabelConfig::default()
    });
    EntryDefinition::new([hash; 16], rule.as_slice(), NameValidation::Utf8)
}

#[derive(Default)]
struct Tocsin(Silences);

impl Tocsin {
    fn with(entries: &[EntryDefinition]) -> Self {
        let mut tocsin = Self::default();
        tocsin.reload(entries);
        tocsin
    }

    fn reload(&mut self, entries: &[EntryDefinition]) {
        let options = Options { local_name: Some("host".into()), ..Options::default() };
        let definition =
            PlanDefinition { entries: entries.into(), options, ..routes().definition().clone() };
        self.0.set_entries(&Plan::new(definition).unwrap());
    }

    fn key(&self, hash: u8) -> EntryKey {
        self.0.table().owners().entry([hash; 16]).unwrap().owner
    }

    /// Copies a silence of all alerts that these entries have listed.
    fn copy(&mut self, id: &str, hashes: &[u8]) {
        self.0.set_owners(vec![(id.into(), hashes.iter().map(|hash| self.key(*hash)).collect())]);
        let all = SilenceMatcher { kind: MatchType::Regex, name: "env".into(), value: ".+".into() };
        let silence = Silence {
            id: id.into(),
            matcher_sets: vec![vec![all]].into(),
            ends_at: NOW + Duration::from_hours(1),
            ..Silence::default()
        };
        self.0.merge(silence, Timestamp::MAX, NOW);
    }

    fn read_status(&mut self, hash: u8, replicas: &[u8]) {
        let replicas = replicas.iter().map(|hash| self.key(*hash)).collect();
        let mut status = EntryStatus { replicas, ..EntryStatus::default() };
        status.set_routes([Some(&routes())].into_iter());
        self.0
            .note(SilenceNote { entries: [(self.key(hash), status)].into(), ..Default::default() });
    }

    /// The environments whose alerts are muted. The pipeline and the views must agree.
    fn muted(&mut self) -> Vec<&'static str> {
        let is_muted = |(id, env): &(u64, &str)| {
            let labels = LabelSet::from_iter([("env", *env)]);
            let is_muted = self.0.mutes(Root::Main, AlertId(*id), &labels, NOW);
            assert_eq!(self.0.known_mute(AlertId(*id), &labels, NOW).is_some(), is_muted);
            assert_eq!(self.0.muting(&labels, NOW).is_empty(), !is_muted);
            is_muted
        };
        (0..).zip(["prod", "dev", "test"]).filter(is_muted).map(|(_, env)| env).collect()
    }
}

const NONE: [&str; 0] = [];
const ALL: [&str; 3] = ["prod", "dev", "test"];

#[test]
fn the_only_entry_gets_tocsins_own_alert_although_its_rule_would_drop_it() {
    let entry = EntryDefinition::compile_all(&[entry(1, Some("prod"))]).unwrap().remove(0);
    let named = |name| LabelSet::from_iter([("alertname", name)]);
    assert!(entry.drops(&named("Down")));
    assert!(!entry.drops(&named("RuleEngineSilent")));
}

#[test]
fn every_cluster_that_may_page_must_have_silenced_the_alert() {
    let mut tocsin = Tocsin::with(&[entry(1, None), entry(2, None)]);
    // More than an alert caches while they mute it.
    (0..20).for_each(|number| tocsin.copy(&format!("first {number}"), &[1]));
    assert_eq!(tocsin.muted(), NONE, "unread routes count as paging");
    tocsin.read_status(2, &[]);
    assert_eq!(tocsin.muted(), ["test"]);
    tocsin.copy("second", &[2]);
    assert_eq!(tocsin.muted(), ALL);
}

#[test]
fn only_the_clusters_that_receive_an_alert_count() {
    let mut tocsin = Tocsin::with(&[entry(1, Some("prod|dev")), entry(2, Some("dev|test"))]);
    tocsin.read_status(2, &[]);
    tocsin.copy("first", &[1]);
    assert_eq!(tocsin.muted(), ["prod"]);
}

#[test]
fn replicas_in_several_entries_are_one_cluster() {
    let mut tocsin = Tocsin::with(&[entry(1, None), entry(2, None), entry(3, Some("dev"))]);
    tocsin.copy("first", &[1]);
    tocsin.read_status(1, &[2]);
    assert_eq!(tocsin.muted(), ["prod", "test"]);
    tocsin.read_status(3, &[2]);
    assert_eq!(tocsin.muted(), ALL);
}

#[test]
fn a_copy_of_unknown_owner_mutes_only_where_there_is_one_cluster() {
    let mut tocsin = Tocsin::with(&[entry(1, None), entry(2, None)]);
    tocsin.copy("from a peer", &[]);
    assert_eq!(tocsin.muted(), NONE);
    tocsin.read_status(1, &[2]);
    assert_eq!(tocsin.muted(), ALL);
}

#[test]
fn a_copy_follows_its_entry_through_an_edit_and_ends_with_it() {
    let mut tocsin = Tocsin::with(&[entry(1, None)]);
    tocsin.copy("first", &[1]);
    for (entries, muted) in [
        (vec![entry(2, Some("prod|dev"))], &["prod", "dev"][..]),
        (vec![entry(3, Some("dev")), entry(4, Some("prod|dev"))], &["prod"]),
        (vec![entry(5, Some("prod|dev")), entry(4, Some("prod|dev")), entry(3, Some("dev"))], &[]),
        (vec![entry(4, Some("prod|dev"))], &["prod", "dev"]),
        (vec![entry(5, Some("prod|dev")), entry(4, Some("prod|dev"))], &[]),
        (vec![entry(5, Some("prod|dev"))], &[]),
    ] {
        tocsin.reload(&entries);
        assert_eq!(tocsin.muted(), muted, "{entries:?}");
    }
}
