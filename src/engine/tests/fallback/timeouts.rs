//! Alerts that their rule engine stops resending.

use super::{MINUTE, Site, secs, site};

/// A sidecar whose Alertmanager is unreachable from the start.
fn cut_off(grace_minutes: u64) -> Site {
    let mut site = site();
    site.sim.engine.limits.timeout_grace = secs(grace_minutes * MINUTE);
    site.links[0].is_up = false;
    site
}

/// The Alertmanager times the alert out at 19m, and may send its resolve 5m later.
#[test]
fn the_reminder_waits_for_the_timeout_grace() {
    let mut site = cut_off(15);
    site.fire("a");
    site.run(60 * MINUTE);
    assert_eq!(site.sent(), ["2:00 +a", "27:00 +a"]);
}
