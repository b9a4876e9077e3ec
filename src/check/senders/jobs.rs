//! The Jobs link: the entries of `expected_alerts`. It never fails the check, because
//! `ExpectedAlertMissing` already pages for an overdue entry.

use crate::check::verdict::{Finding, Subject, list};
use crate::daemon::JobStatus;

const OVERDUE_JOB: &str = "Check an overdue job's cron line or timer.";
const OVERDUE_ALERT: &str = "Check that an overdue alert's sender runs and can reach tocsin.";
const UNSEEN_JOB: &str =
    "A new job is listed until its first run. If it has run, correct its matchers.";
const UNSEEN_ALERT: &str = "If an alert is firing but has not arrived, correct its matchers.";

/// One finding for all entries, or none without entries.
pub(in crate::check) fn findings(entries: &[JobStatus]) -> Vec<Finding> {
    if entries.is_empty() {
        return Vec::new();
    }

    let overdue = Vec::from_iter(entries.iter().filter(|entry| entry.is_overdue));
    let unseen = entries.iter().filter(|entry| entry.last_run_at.is_none());
    let (unseen_jobs, unseen_alerts): (Vec<_>, Vec<_>) = unseen.partition(|entry| entry.is_job);

    let mut problems = vec![format!("{} watched", entries.len())];
    for (problem, found) in [
        ("overdue", &overdue),
        ("no run seen yet", &unseen_jobs),
        ("not arrived yet", &unseen_alerts),
    ] {
        let names = list(found.iter().map(|entry| entry.name.clone()));
        problems.extend((!found.is_empty()).then(|| format!("{problem}: {names}")));
    }

    let has_overdue_job = overdue.iter().any(|entry| entry.is_job);
    let has_overdue_alert = overdue.iter().any(|entry| !entry.is_job);
    let fixes = [
        has_overdue_job.then_some(OVERDUE_JOB),
        has_overdue_alert.then_some(OVERDUE_ALERT),
        (!unseen_jobs.is_empty()).then_some(UNSEEN_JOB),
        (!unseen_alerts.is_empty()).then_some(UNSEEN_ALERT),
    ];
    let fix = Vec::from_iter(fixes.into_iter().flatten()).join(" ");
    let message = problems.join("; ");
    if fix.is_empty() {
        return vec![Finding::ok(message + ", none overdue").about(Subject::WorkingMembers)];
    }

    let subject = match (has_overdue_alert, has_overdue_job) {
        (true, _) => Subject::DeadSender,
        (false, true) => Subject::Link,
        (false, false) => Subject::Note("Jobs"),
    };
    vec![Finding::warning(message, &fix).about(subject)]
}
