//! The Confirmation link: whether tocsin would notice, and soon, that a pager has not delivered.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use super::facts::Facts;
use super::failing;
use super::protection::is_timed;
use super::routes::{always_shares_alerts, describe};
use super::verdict::{Finding, list};
use crate::confirm::{NoLog, normal_deadline};
use crate::daemon::backup::alertmanagers::logs::Summary;
use crate::engine::{Paging, Plan};
use crate::flags::Options;
use crate::model::{
    self, ConfirmationState, ConfirmationSubject, LabelSet, Timestamp, format_duration,
};
use crate::remote::timers::scaled;

/// Added to two confirmation intervals: the time until a restarted Alertmanager is probed.
const READ_GRACE: Duration = Duration::from_secs(10);
const LONG_DEADLINE: Duration = Duration::from_mins(15);
/// A lone Alertmanager keeps restarting if it has started this often within the window.
const MAX_STARTUPS: usize = 3;
const STARTUP_WINDOW: Duration = Duration::from_hours(1);
/// That many startups within this time lose pages, if there is no other Alertmanager.
const CRASH_LOOP_WINDOW: Duration = Duration::from_mins(5);
/// The key of the gaps that belong to no single Alertmanager.
const ALERTS: &str = "alerts";

/// What is remembered from one check to the next.
#[derive(Debug, Default)]
pub(super) struct Confirmation {
    has_passed: bool,
    /// When each gap that fails the link was first seen, by [`Gap::key`].
    gap_since: BTreeMap<String, Timestamp>,
    /// The recent startups of each Alertmanager that has no replica, by push URL.
    startups: BTreeMap<Arc<str>, BTreeSet<Timestamp>>,
}

/// A reason why alerts cannot be confirmed at present.
struct Gap {
    /// The push URL, or [`ALERTS`]. It omits the reason, which may differ at each read.
    key: String,
    finding: Finding,
}

impl Confirmation {
    /// `required_routes` has the IDs of the routes that must-page rules take.
    pub(super) fn findings(
        &mut self,
        facts: &Facts,
        options: &Options,
        required_routes: &HashSet<Arc<str>>,
    ) -> Vec<Finding> {
        let Some(summary) = &facts.confirmation else {
            let message =
                "off, so tocsin does not notice an alert that Alertmanager fails to deliver";
            let is_turned_off = options.config.prometheus_url.is_some();
            let fix = if is_turned_off {
                "Remove --delivery.confirm=false."
            } else {
                "Name your pagers with --delivery.pagers."
            };
            return vec![Finding::failed(message, fix)];
        };
        let routes = WatchedRoutes { paging: &facts.paging, required: required_routes };
        let mut findings = Vec::from_iter(routes.unconfirmable(summary));

        let Sources { logs, counters, mut gaps } = Sources::of(&facts.up, summary);
        let up = facts.up.len();
        self.has_passed |= up > 0 && logs + counters == up;
        self.gap_since.retain(|key, _| {
            key == ALERTS || summary.logs.contains_key(key.as_str()) || facts.up.contains(key)
        });
        gaps.extend(unknown_alerts(summary, &facts.paging));
        findings.extend(self.after_grace(
            gaps,
            options.backup.confirm_interval * 2 + READ_GRACE,
            facts.now,
        ));

        if let overdue @ 1.. = summary.counts.overdue {
            let message = format!("a page is overdue for {overdue} of the firing alerts");
            findings.push(Finding::warning(message, "See `tocsin history --failed`."));
        }
        findings.extend(failing::of_counters(&summary.health, facts));
        findings.extend(routes.slow(options.backup.fallback_after));
        let window = scaled(CRASH_LOOP_WINDOW, options.config.prometheus_interval);
        findings.extend(self.restarting(summary, window, facts.now));
        if up == 0 {
            findings.push(Finding::unknown("needs a working Alertmanager", ""));
        } else if logs > 0 {
            findings.push(Finding::ok(format!("{logs} of {up} notification logs are readable")));
        }
        if counters > 0 {
            // Only the first line follows the link's name.
            let lead = if findings.is_empty() { "" } else { "pagers are watched " };
            findings.push(Finding::ok(format!("{lead}by Alertmanager's failure counters")));
        }
        findings
    }

    /// Logs are read periodically. So once the link has passed, an Alertmanager that is new, has
    /// restarted or has reloaded gets time for the next reads.
    fn after_grace(&mut self, gaps: Vec<Gap>, grace: Duration, now: Timestamp) -> Vec<Finding> {
        // Otherwise two gaps that alternate would renew each other's grace.
        if gaps.iter().all(|gap| gap.finding.status.passes()) {
            self.gap_since.clear();
        }
        let mut findings = Vec::new();
        for mut gap in gaps {
            if !gap.finding.status.passes() {
                let since = self.gap_since.entry(gap.key).or_insert(now);
                *since = now.min(*since);
                if self.has_passed && now.since(*since) < grace {
                    gap.finding = Finding::warning(gap.finding.message, "");
                }
            }
            findings.push(gap.finding);
        }
        findings
    }

    /// Startups postpone the deadlines, unless a replica keeps running.
    fn restarting(
        &mut self,
        summary: &Summary,
        loop_window: Duration,
        now: Timestamp,
    ) -> Vec<Finding> {
        let all = &summary.alertmanagers;
        for one in all {
            let replicas = all.iter().filter(|other| other.destination.set == one.destination.set);
            if replicas.count() == 1 {
                let startups = self.startups.entry(Arc::clone(&one.destination.url)).or_default();
                startups.insert(one.started_at);
            }
        }

        self.startups.retain(|_, startups| {
            startups.retain(|at| now.since(*at) < STARTUP_WINDOW);
            !startups.is_empty()
        });

        let restarting = self.startups.iter().filter(|(_, all)| all.len() >= MAX_STARTUPS);
        let findings = restarting.map(|(url, startups)| {
            let startups = Vec::from_iter(startups.iter().copied());
            let is_looping = startups.windows(MAX_STARTUPS).any(|run| {
                let last = run[MAX_STARTUPS - 1];
                last.since(run[0]) <= loop_window && now.since(last) < loop_window
            });

            let message = format!("{url} has started {} times within an hour", startups.len());
            let fix =
                "Restarts delay the backup's pages. Find the cause in its log, or add a replica.";
            if is_looping && summary.logs.len() == 1 {
                Finding::failed(message, fix)
            } else {
                Finding::warning(message, fix)
            }
        });
        findings.collect()
    }
}

/// The Alertmanagers that are up, by the evidence that they give.
#[derive(Default)]
struct Sources {
    logs: usize,
    counters: usize,
    gaps: Vec<Gap>,
}

impl Sources {
    fn of(up: &[String], summary: &Summary) -> Self {
        let mut sources = Self::default();
        for url in up {
            let by_counters = summary.health.by_counters.get(url.as_str());
            sources.counters += usize::from(by_counters.is_some());
            let finding = match (by_counters, summary.logs.get(url.as_str())) {
                (Some(NoLog::ClusteringOff(_)), _) => continue,
                (Some(NoLog::Unreadable(reason)), _) => Finding::warning(
                    format!("{url}: its notification log is unreadable: {}", reason.cause()),
                    reason.fix(),
                ),
                (None, Some(None)) => {
                    sources.logs += 1;
                    let Some(error) = summary.counters_errors.get(url.as_str()) else { continue };
                    Finding::warning(
                        format!("{url}: its failure counters are unreadable: {error}"),
                        "Let tocsin read /metrics. Until then, a failing pager delays the backup's \
                         page by minutes, and a short alert can page no one.",
                    )
                }
                (None, Some(Some(reason))) => {
                    Finding::failed(format!("{url}: {}", reason.cause()), reason.fix())
                }
                (None, None) => Finding::unknown(
                    format!("{url}: it has not been read yet"),
                    "Wait for --delivery.confirm-interval.",
                ),
            };
            sources.gaps.push(Gap { key: url.clone(), finding });
        }
        sources
    }
}

/// Why firing alerts are unknown although a log is readable. That fails the check if they are known
/// to page, unless only the listing is missing: the copied rules then decide once the pager fails.
fn unknown_alerts(summary: &Summary, paging: &Paging) -> Vec<Gap> {
    let is_promised = |labels: &LabelSet| {
        (paging.flags().pagers.are_followed() || paging.must_page(labels))
            && !paging.is_exempt(labels)
    };

    let mut gaps = Vec::new();
    for reason in &summary.other_reasons {
        let is_affected = |known: &model::Confirmation| {
            let is_pager = match &known.subject {
                ConfirmationSubject::Integration(id) => paging.is_pager(id),
                _ => true,
            };
            matches!(&known.state, ConfirmationState::Unknown(why) if why == reason) && is_pager
        };
        let mut alerts = summary.states.iter();
        let affects_a_page =
            alerts.any(|(labels, states)| states.iter().any(is_affected) && is_promised(labels));

        let message = format!("firing alerts cannot be confirmed: {reason}");
        let finding = if affects_a_page && !summary.health.unlisted.contains(reason) {
            Finding::failed(message, "")
        } else {
            Finding::warning(message, "")
        };
        gaps.push(Gap { key: ALERTS.to_owned(), finding });
    }
    gaps
}

/// The Alertmanagers' routes that lead to a named pager, or that a must-page rule takes to one.
struct WatchedRoutes<'a> {
    paging: &'a Paging,
    required: &'a HashSet<Arc<str>>,
}

impl WatchedRoutes<'_> {
    fn contains(&self, plan: &Plan, index: usize) -> bool {
        let is_named = self.paging.flags().pagers.are_followed();
        let is_required = plan.routes.get(index).is_some_and(|it| self.required.contains(&it.id));
        (is_named || is_required) && self.paging.has_pager(plan, index)
    }

    fn unconfirmable(&self, summary: &Summary) -> Option<Finding> {
        let mut routes = BTreeSet::new();
        for old in summary.alertmanagers.iter().filter(|it| !it.reports_time_mutes) {
            for index in 0..old.plan.routes.iter().len() {
                if is_timed(&old.plan, index) && self.contains(&old.plan, index) {
                    routes.insert(describe(&old.plan, index));
                }
            }
        }
        if routes.is_empty() {
            return None;
        }
        Some(Finding::failed(
            format!(
                "Alertmanager does not report whether time intervals mute its {}, so a missed page \
                 goes unnoticed",
                list(routes)
            ),
            "Upgrade Alertmanager to 0.28 or later, or remove the time intervals.",
        ))
    }

    /// Names the route with the longest deadline, if that is long. A faster route to the same
    /// receiver sets the deadline of the alerts that take both.
    fn slow(&self, fallback_after: Duration) -> Option<Finding> {
        let mut slow = BTreeSet::new();
        for plan in self.paging.plans() {
            for (index, route) in plan.routes.iter().enumerate() {
                let deadline = normal_deadline(&route.options, fallback_after);
                let is_faster = |other: usize| {
                    !is_timed(plan, other)
                        && plan.routes.get(other).is_some_and(|it| {
                            it.options.receiver == route.options.receiver
                                && normal_deadline(&it.options, fallback_after) < deadline
                        })
                };

                if deadline > LONG_DEADLINE
                    && self.contains(plan, index)
                    && !always_shares_alerts(plan, index, &is_faster)
                {
                    slow.insert((deadline, describe(plan, index)));
                }
            }
        }

        let (deadline, route) = slow.pop_last()?;
        let others = match slow.len() {
            0 => String::new(),
            more => format!(", and over {} for {more} more", format_duration(LONG_DEADLINE)),
        };
        Some(Finding::warning(
            format!(
                "a page to the backup would wait {} for Alertmanager's {route}{others}",
                format_duration(deadline)
            ),
            "Shorten its group_interval and group_wait, or --delivery.fallback-after.",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::LinkStatus::{self, Failed, Warning};

    /// Runs a check every 20s, each with one gap, and returns the gaps' statuses. The grace is 30s.
    fn statuses(checks: &[(&str, LinkStatus)]) -> Vec<LinkStatus> {
        let mut link = Confirmation { has_passed: true, ..Confirmation::default() };
        let mut now = Timestamp::ZERO;
        let mut statuses = Vec::new();
        for (key, status) in checks {
            now = now + Duration::from_secs(20);
            let mut finding = Finding::failed(format!("an error at {now}"), "");
            finding.status = *status;
            let gaps = vec![Gap { key: (*key).to_owned(), finding }];
            statuses.push(link.after_grace(gaps, Duration::from_secs(30), now)[0].status);
        }
        statuses
    }

    #[test]
    fn a_gap_fails_after_its_grace_even_if_it_alternates_with_another() {
        let (log, alerts) = (("http://am", Failed), (ALERTS, Failed));
        assert_eq!(statuses(&[log, log, log]), [Warning, Warning, Failed]);
        assert_eq!(statuses(&[log, alerts, log, alerts]), [Warning, Warning, Failed, Failed]);
    }

    #[test]
    fn each_restart_has_its_own_grace() {
        let (first, second) = (("http://am-1", Failed), ("http://am-2", Failed));
        assert_eq!(statuses(&[first, first, second, second]), [Warning; 4]);
        let passes = (ALERTS, Warning);
        assert_eq!(statuses(&[first, passes, first, passes, (ALERTS, Failed)]), [Warning; 5]);
    }
}
