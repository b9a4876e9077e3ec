//! Inhibition rules.

use std::sync::Arc;

use super::sim::{START as NOW, labels, matcher, plan, root, secs};
use crate::engine::{InhibitRuleDefinition, Inhibitor, Plan};
use crate::model::{Alert, AlertId, Fingerprint, LabelSet};

fn rule(source: &[&str], target: &[&str], equal: &[&str]) -> InhibitRuleDefinition {
    InhibitRuleDefinition {
        source_matchers: source.iter().map(|text| matcher(text)).collect(),
        target_matchers: target.iter().map(|text| matcher(text)).collect(),
        equal: equal.iter().map(|name| (*name).into()).collect(),
        ..InhibitRuleDefinition::default()
    }
}

struct World {
    plan: Plan,
    inhibitor: Inhibitor,
    next: u64,
}

impl World {
    fn new(rules: Vec<InhibitRuleDefinition>) -> Self {
        let mut definition = plan(vec![root(&[])]);
        definition.inhibit_rules = rules;
        let plan = Plan::new(definition).unwrap();
        Self { inhibitor: Inhibitor::new(&plan, Default::default()), plan, next: 1 }
    }

    fn put(&mut self, id: u64, pairs: &[(&str, &str)], fires: bool) {
        let alert = Alert {
            labels: labels(pairs),
            annotations: LabelSet::default(),
            starts_at: NOW - secs(10),
            ends_at: if fires { NOW + secs(10) } else { NOW },
            updated_at: NOW,
            generator_url: Arc::from(""),
            timeout: false,
        };
        self.inhibitor.update(&self.plan, AlertId(id), &Arc::new(alert));
    }

    fn fire(&mut self, pairs: &[(&str, &str)]) -> u64 {
        let id = self.next;
        self.next += 1;
        self.put(id, pairs, true);
        id
    }

    fn inhibitors(&self, pairs: &[(&str, &str)]) -> Vec<String> {
        let set = labels(pairs);
        let found = self.inhibitor.inhibitors(&self.plan, &set, NOW);
        let mutes = self.inhibitor.muted_by(&self.plan, &set, NOW, &mut Vec::new()).is_some();
        assert_eq!(mutes, !found.is_empty());
        found.iter().map(ToString::to_string).collect()
    }
}

#[test]
fn a_source_inhibits_only_its_own_targets_and_only_while_it_fires() {
    let mut world = World::new(vec![rule(&["layer=power"], &["layer=server"], &["room"])]);
    let east = [("layer", "power"), ("room", "east")];
    let west = [("layer", "power"), ("room", "west")];
    let east_id = world.fire(&east);
    world.fire(&west);
    let fingerprint = |pairs| Fingerprint::of(&labels(pairs)).to_string();
    let server = |room| [("layer", "server"), ("room", room)];
    assert_eq!(world.inhibitors(&server("east")), [fingerprint(&east)]);
    assert!(world.inhibitors(&server("cellar")).is_empty());
    assert!(world.inhibitors(&[("layer", "door"), ("room", "east")]).is_empty());
    world.put(east_id, &east, false);
    assert!(world.inhibitors(&server("east")).is_empty());
    assert_eq!(world.inhibitors(&server("west")), [fingerprint(&west)]);
}

#[test]
fn a_label_of_equal_may_be_missing_on_both_sides_but_not_on_one() {
    let mut world = World::new(vec![rule(&["layer=power"], &["layer=server"], &["room", "rack"])]);
    world.fire(&[("layer", "power"), ("room", "east")]);
    assert_eq!(world.inhibitors(&[("layer", "server"), ("room", "east")]).len(), 1);
    assert!(world.inhibitors(&[("layer", "server"), ("room", "east"), ("rack", "r1")]).is_empty());
    assert!(world.inhibitors(&[("layer", "server")]).is_empty());
}

#[test]
fn alerts_that_match_both_sides_do_not_inhibit_each_other_or_themselves() {
    let mut world = World::new(vec![rule(&["layer=~power|switch"], &["layer!=power"], &[])]);
    let core = [("layer", "switch"), ("name", "core")];
    world.fire(&core);
    world.fire(&[("layer", "switch"), ("name", "spare")]);
    assert!(world.inhibitors(&core).is_empty());
    assert_eq!(world.inhibitors(&[("layer", "server")]).len(), 2);
    world.fire(&[("layer", "power")]);
    assert_eq!(world.inhibitors(&core).len(), 1);
}

#[test]
fn a_rule_without_matchers_inhibits_nothing() {
    let mut world = World::new(vec![rule(&[], &[], &[])]);
    world.fire(&[("layer", "power")]);
    assert!(world.inhibitors(&[("layer", "power")]).is_empty());
    assert!(world.inhibitors(&[("layer", "server")]).is_empty());
}

#[test]
fn every_source_counts_and_resolving_one_keeps_the_others() {
    let mut world = World::new(vec![
        rule(&["layer=power"], &["layer=server"], &["room"]),
        rule(&["hazard=~fire|flood"], &["layer!="], &[]),
        rule(&["layer=power"], &["layer=~s.+"], &[]),
    ]);
    let feed = |name| [("layer", "power"), ("room", "east"), ("feed", name)];
    let mains = world.fire(&feed("mains"));
    let battery = world.fire(&feed("battery"));
    world.fire(&[("hazard", "flood")]);
    let target = [("layer", "server"), ("room", "east")];
    assert_eq!(world.inhibitors(&target).len(), 3, "each once, although two rules match it");
    world.put(mains, &feed("mains"), false);
    assert_eq!(world.inhibitors(&target).len(), 2);
    world.inhibitor.forget(&world.plan, AlertId(battery), &labels(&feed("battery")));
    assert_eq!(world.inhibitors(&target).len(), 1);
}

#[test]
fn a_source_is_found_among_many_that_are_resolved_or_two_sided() {
    let mut world = World::new(vec![rule(&["source=yes"], &["target=yes"], &[])]);
    let both = [("source", "yes"), ("target", "yes")];
    for _ in 0..100 {
        world.fire(&both);
        let id = world.fire(&both[..1]);
        world.put(id, &both[..1], false);
    }
    assert_eq!(world.inhibitors(&both).len(), 0);
    world.fire(&both[..1]);
    assert_eq!(world.inhibitors(&both).len(), 1);
}
