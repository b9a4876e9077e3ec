//! The Jobs link: the entries of `expected_alerts`. It never fails the check, because
//! `ExpectedAlertMissing` already pages for an overdue job.

use crate::daemon::JobStatus;
use crate::daemon::check::verdict::{Finding, Subject, list};

/// One finding for all jobs, or none without jobs.
pub(in crate::daemon::check) fn findings(jobs: &[JobStatus]) -> Vec<Finding> {
    if jobs.is_empty() {
        return Vec::new();
    }

    let names = |is_wanted: fn(&JobStatus) -> bool| {
        list(jobs.iter().filter(|job| is_wanted(job)).map(|job| job.name.clone()))
    };
    let overdue = names(|job| job.is_overdue);
    let unseen = names(|job| job.last_run_at.is_none());

    let watched = format!("{} watched", jobs.len());
    if overdue.is_empty() && unseen.is_empty() {
        return vec![Finding::ok(watched + ", none overdue").about(Subject::WorkingMembers)];
    }

    let (mut problems, mut fixes) = (vec![watched], Vec::new());
    if !overdue.is_empty() {
        problems.push(format!("overdue: {overdue}"));
        fixes.push("Check an overdue job's cron line or timer.");
    }
    if !unseen.is_empty() {
        problems.push(format!("no run seen yet: {unseen}"));
        fixes.push("A new job is listed until its first run. If it has run, correct its matchers.");
    }
    vec![Finding::warning(problems.join("; "), &fixes.join(" ")).about(Subject::Note("Jobs"))]
}
