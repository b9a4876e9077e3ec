//! Storms of one alert name, which Alertmanager may inhibit, while its pager fails.

use super::must_page::route;
use super::site::{SETUPS, assert_paged_within, config, site};
use super::storms::push_storm;
use crate::engine::PlanDefinition;
use crate::engine::tests::sim::{Answer, matcher};
use crate::engine::tests::world::NOTHING;

fn inhibiting_many() -> PlanDefinition {
    let mut definition = config("slack");
    definition.inhibit_rules[0].target_matchers = vec![matcher("name=many")];
    definition.routes.push(route("name=source", "null"));
    definition
}

#[test]
#[ignore = "slow"]
fn a_storm_of_one_name_makes_one_complete_page() {
    for setup in SETUPS {
        let mut world = site(setup, &config("slack"), Answer::Refuse);
        push_storm(&mut world, "Many", "many", 0..5000);
        assert_paged_within(&mut world, "many", 10 + 90);
        assert_eq!(world.sidecar.sent[0].names().len(), 5000);
    }
}

#[test]
#[ignore = "slow"]
fn an_alert_is_paged_without_the_inhibited_storm_of_its_name() {
    for setup in SETUPS {
        let mut world = site(setup, &inhibiting_many(), Answer::Refuse);
        world.fire("source");
        push_storm(&mut world, "a", "many", 0..1200);
        world.fire("a");
        world.run(3);
        assert_eq!(world.pages(), ["1:15 a"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_storm_that_another_prometheus_inhibits_is_unknown() {
    for setup in SETUPS {
        let mut world = site(setup, &inhibiting_many(), Answer::Ok);
        world.fire_elsewhere("source");
        push_storm(&mut world, "Many", "many", 0..1200);
        world.run(9);
        assert_eq!(world.pages(), NOTHING);
        let reasons = world.confirmer.states().unknown_reasons();
        assert_eq!((reasons.len(), world.confirmer.health().unlisted), (1, reasons));
    }
}
