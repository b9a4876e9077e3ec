//! Escalation rules with a backup.

use super::*;
use crate::engine::tests::escalation::{definition, time, transcript};

#[test]
fn only_stranded_alerts_escalate() {
    let mut world = World::with(&upstream(), 1, |world| world.backup = definition());
    world.fire("a");
    world.run_to_second(time("20:00"));
    world.cut_off();
    world.run_to_second(time("50:00"));
    world.repair_links();
    world.run_to_second(time("52:00"));
    world.resolve("a");
    world.run_to_second(time("90:00"));
    assert_eq!(
        transcript(&world.sidecar.sent),
        ["22:00 oncall a", "32:00 oncall a", "37:00 lead a", "57:00 lead -a", "57:00 oncall -a"]
    );
    assert!(world.sidecar.sent.iter().all(|sent| sent.notification.backup));
}
