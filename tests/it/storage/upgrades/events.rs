//! Events, in virtual time. An upgrade pages for no old one, and loses no pending one. Each is named
//! after its state, and some after their number of pushes.

use tocsin::model::{Accepted, Change, Contact, Destination, Fetch, Refill, Timing};

use super::virtual_time::{MINUTE, Running, SETTLED, firing, recovered};
use super::{Fixture, sorted};

fn alertmanager(running: &Running) -> Destination {
    running.engine.ledger().balances().next().expect("an Alertmanager").0.clone()
}

/// The firings and pending resolves that the Alertmanager would be sent if it returned now.
fn due(running: &mut Running, refill: Refill) -> Vec<String> {
    let (destination, now) = (alertmanager(running), running.now);
    let backlog =
        running.engine.backlog(now, &Contact::steady(&destination, now), Fetch::new(refill, 100));
    let batch =
        running.engine.batch(now, &Contact::steady(&destination, now), &backlog.ids()).states;
    let is_pending = |it: &&Accepted| {
        it.change == Some(Change::Resolved) || !matches!(it.timing, Timing::Resolve(..))
    };
    sorted(batch.iter().filter(is_pending).map(|accepted| accepted.alert.name().to_owned()))
}

/// The alert names in the notifications that start with `prefix`.
fn names<'a>(sent: &'a [String], prefix: &str) -> Vec<&'a str> {
    sent.iter().filter_map(|line| line.strip_prefix(prefix)?.split(' ').next()).collect()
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
        let mut pending = vec!["OldPendingOnce", "PendingOnce", "PendingTwice"];
        let accepted = vec!["AcceptedOnce", "AcceptedTwice"];
        // 0.8.0 took an alert that was pushed twice for a rule engine's.
        if fixture.release != "ca7bdf7d" {
            pending.insert(1, "OldPendingTwice");
        }
        assert_eq!(due(&mut running, Refill::Nothing), pending);

        // A restart may have lost the pages of the accepted ones.
        let mut after_restart = [accepted, pending].concat();
        assert_eq!(due(&mut running, Refill::All), after_restart);

        // 0.8.0 had not kept that one, so it times out.
        after_restart.retain(|name| (fixture.release, *name) != ("ca7bdf7d", "AcceptedTwice"));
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
        let paged = ["AcceptedOnce", "AcceptedTwice", "PendingOnce", "PendingTwice"];
        let mut fired = names(&sent, "team firing ");
        // This release had told the backup of OldMissedOnce, and had queued OldMissedTwice.
        if (fixture.release, fixture.ending) == ("34cf5e7e", "clean") {
            assert_eq!(fired.remove(2), "PagesMissed");
            assert!(running.summaries.concat().contains("1 page was missed: OldMissedTwice"));
        }
        assert_eq!(fired, paged, "{sent:?}");
        let incidents = paged.into_iter().chain(["BackupOnce", "BackupTwice"]);
        let mut resolved = names(&sent, "team resolved ");
        // Since 0.9.0 it may be firing for OldMissed*. The scenario `missed` checks its resolve.
        resolved.retain(|name| *name != "PagesMissed");
        assert_eq!(resolved, sorted(incidents));
    }
}

#[test]
fn a_pending_event_and_a_pending_resolve_are_forwarded() {
    for fixture in Fixture::all("missed") {
        let mut running = Running::start(recovered(fixture));
        assert_eq!(firing(&running.engine), ["PagesMissed", "Pending"]);
        assert_eq!(due(&mut running, Refill::Nothing), ["Pending", "Resolving"]);
    }
}

#[test]
fn the_backup_is_told_of_a_queued_miss_and_of_no_old_one() {
    for fixture in Fixture::all("missed") {
        let mut running = Running::start(recovered(fixture));
        running.alertmanager = Some((alertmanager(&running), false));

        // The fixture's groups flush every second, which is costly for hours.
        running.set_group_interval(MINUTE);
        let sent = running.run_for(150 * MINUTE);
        assert_eq!(names(&sent, "team firing "), ["PagesMissed", "Pending"]);
        assert_eq!(names(&sent, "team resolved "), ["PagesMissed", "PagesMissed", "Pending"]);
        let summaries = running.summaries.concat();
        assert!(summaries.contains("Queued") && !summaries.contains("Told"), "{summaries}");
    }
}
