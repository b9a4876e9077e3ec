//! Alerts without `endsAt`, in virtual time. An upgrade pages for no old one, and loses no pending
//! one. Each is named after its state and its number of pushes.

use tocsin::model::{Destination, Refill};

use super::virtual_time::{MINUTE, Running, SETTLED, firing, recovered};
use super::{Fixture, sorted};

fn alertmanager(running: &Running) -> Destination {
    running.engine.ledger().balances().next().expect("an Alertmanager").0.clone()
}

/// The alerts that the Alertmanager would be sent if it returned now.
fn due(running: &mut Running, refill: Refill) -> Vec<String> {
    let (destination, now) = (alertmanager(running), running.now);
    let backlog = running.engine.backlog(now, &destination, now, refill, 100);
    let batch = running.engine.batch(now, &destination, &backlog.ids, now);
    sorted(batch.iter().map(|accepted| accepted.alert.name().to_owned()))
}

#[test]
fn pending_alerts_outlast_their_timeout() {
    for fixture in Fixture::all("once") {
        let mut running = Running::start(recovered(fixture));
        assert_eq!(firing(&running.engine), ["First", "Second"]);
        running.run_for(3 * MINUTE);
        assert_eq!(running.engine.ledger().balance().pending, 2);

        running.run_for(3 * MINUTE);
        assert_eq!(due(&mut running, Refill::Nothing), ["First", "Second"]);
    }
}

#[test]
fn the_alertmanager_gets_the_pending_alerts_and_no_old_one() {
    for fixture in Fixture::all("events") {
        let mut running = Running::start(recovered(fixture));
        let pending = ["OldPendingOnce", "PendingOnce", "PendingTwice"];
        assert_eq!(due(&mut running, Refill::Nothing), pending);

        // A restart may have lost the page for AcceptedOnce.
        let after_restart = ["AcceptedOnce", "OldPendingOnce", "PendingOnce", "PendingTwice"];
        assert_eq!(due(&mut running, Refill::All), after_restart);

        running.run_for(30 * MINUTE);
        assert_eq!(due(&mut running, Refill::Nothing), after_restart);
    }
}

#[test]
fn the_backup_gets_the_undelivered_alerts_and_no_old_one() {
    for fixture in Fixture::all("backup") {
        let mut running = Running::start(recovered(fixture));
        assert_eq!(due(&mut running, Refill::Nothing), ["PendingOnce", "PendingTwice"]);

        running.alertmanager = Some((alertmanager(&running), false));
        let sent = running.run_for(SETTLED);
        let names = |prefix| -> Vec<&str> {
            sent.iter().filter_map(|line| line.strip_prefix(prefix)?.split(' ').next()).collect()
        };
        let paged = ["AcceptedOnce", "AcceptedTwice", "PendingOnce", "PendingTwice"];
        assert_eq!(names("team firing "), paged, "{sent:?}");
        let incidents = paged.into_iter().chain(["BackupOnce", "BackupTwice"]);
        assert_eq!(names("team resolved "), sorted(incidents));
    }
}
