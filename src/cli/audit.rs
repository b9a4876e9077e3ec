//! `tocsin audit`: prints whom each alerting rule would notify.

use std::collections::BTreeSet;
use std::process::ExitCode;

use clap::Args;

use super::rule_table;
use crate::audit::{AuditOptions, AuditReport, AuditedSetup};
use crate::check::{Level, RECEIVER_NAMES, RuleOutcome, count};
use crate::model::printable_line;

// With these, the output fits on one screen.
const MAX_PROBLEMS: usize = 6;
const MAX_RECEIVERS: usize = 5;
const MAX_UNREACHED: usize = 2;
const EXAMPLES_WIDTH: usize = 48;

/// Show whom each alerting rule would notify, and which rules would reach no one.
///
/// It only reads from Prometheus and its Alertmanagers, and needs no running tocsin. Exit codes:
/// 0 no errors, even with warnings; 1 errors; 3 the rules or the routes could not be read.
#[derive(Debug, Args)]
pub(super) struct Audit {
    #[command(flatten)]
    options: AuditOptions,
    /// List every problem and every rule, with each receiver that the rule can reach.
    #[arg(long)]
    rules: bool,
    /// Print everything as JSON.
    #[arg(long)]
    json: bool,
}

impl Audit {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let setup = runtime.block_on(AuditedSetup::read(&self.options));
        // A DNS lookup that has timed out may still occupy a thread.
        runtime.shutdown_background();
        let report = AuditReport::new(&self.options, &setup?)?;
        if self.json {
            super::exit_unless_written(rule_table::write_json(&report));
        } else {
            self.print(&report);
        }
        Ok(if report.has_errors() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
    }

    fn print(&self, report: &AuditReport) {
        println!(
            "Prometheus at {} has {}{} {}.\n",
            report.prometheus.trim_start_matches("http://"),
            count(report.rules.len(), "alerting rule"),
            match (report.alertmanagers_listed, report.is_through_tocsin) {
                (true, false) => ", and sends to",
                (true, true) => ", and sends through tocsin to",
                (false, _) => ". Routes are from",
            },
            count(report.alertmanagers.len(), "Alertmanager"),
        );

        print_problems(report, if self.rules { usize::MAX } else { MAX_PROBLEMS });
        if let Some(caveat) = &report.caveat {
            println!("? {caveat}");
        }
        if let Some(tip) = &report.tip {
            println!("Tip: {tip}");
        }

        if self.rules {
            rule_table::print(&report.rules);
        } else {
            print_receivers(report);
        }

        let Some(suggestion) = &report.suggestion else { return };
        println!("");
        if let Some(address) = suggestion.cluster_listen_address {
            println!(
                "Clustering is off. So that tocsin can read each delivery, restart Alertmanager with:"
            );
            println!("  --cluster.listen-address={address}");
        }
        if suggestion.needs_receiver_names {
            println!(
                "Otherwise, so that tocsin can tell which receiver fails, restart {RECEIVER_NAMES}"
            );
        }

        print!("To page a backup when Alertmanager does not, name one in fallback.yml, ");
        if suggestion.needs_prometheus_file {
            print!("list the\nAlertmanagers in alerting.yml as in a prometheus.yml, ");
        }
        if suggestion.needs_web_config {
            print!("give tocsin a password\nin web.yml, ");
        }
        println!("and run:\n  {}", printable_line(&suggestion.command));
    }
}

fn print_problems(report: &AuditReport, limit: usize) {
    if report.problems.is_empty() {
        println!("✓ No problems found.");
    }
    for problem in report.problems.iter().take(limit) {
        println!("{} {}", rule_table::mark(problem.level), printable_line(&problem.message));
    }
    if let Some(hidden @ [_, ..]) = report.problems.get(limit..) {
        let errors = hidden.iter().filter(|problem| problem.level == Level::Error).count();
        let more = count(hidden.len(), "more problem");
        println!("  {more}, with {}. --rules lists all.", count(errors, "error"));
    }
}

fn print_receivers(report: &AuditReport) {
    let (unreached, reached): (Vec<_>, Vec<_>) =
        report.receivers.iter().partition(|one| one.rules.is_empty());
    let (shown, hidden) = reached.split_at(reached.len().min(MAX_RECEIVERS));

    let mut rows = Vec::new();
    for one in shown {
        rows.push((printable_line(&one.receiver.to_string()), Vec::from_iter(&one.rules)));
    }
    let rest = hidden.iter().flat_map(|one| &one.rules);
    rows.push((count(hidden.len(), "more receiver"), rest.collect()));

    for (name, outcomes) in [
        ("depends on labels", &[RuleOutcome::MayPage, RuleOutcome::MayNotify][..]),
        ("no one", &[RuleOutcome::NoOne, RuleOutcome::NoPager]),
        ("not notified", &[RuleOutcome::NotNotified]),
    ] {
        let rules =
            report.rules.iter().filter(|it| !it.notifies() && outcomes.contains(&it.outcome));
        rows.push((name.to_owned(), rules.map(|rule| &rule.name).collect()));
    }
    rows.retain(|(_, rules)| !rules.is_empty());

    let mut names =
        Vec::from_iter(unreached.iter().map(|one| printable_line(&one.receiver.to_string())));
    if let more @ 1.. = names.len().saturating_sub(MAX_UNREACHED) {
        let last = &mut names[MAX_UNREACHED - 1];
        *last = format!("{last} and {more} more");
    }
    rows.extend(names.into_iter().take(MAX_UNREACHED).map(|name| (name, Vec::new())));

    if rows.is_empty() {
        return;
    }
    let width = rule_table::width("Receiver", rows.iter().map(|(name, _)| name.clone()));
    println!("\n{:width$}  Rules  For example", "Receiver");
    for (name, rules) in rows {
        let row = format!("{name:width$}  {:5}  {}", rules.len(), examples(&rules));
        println!("{}", row.trim_end());
    }
}

/// As many names as fit, and at least one.
fn examples(names: &[&String]) -> String {
    let mut shown = Vec::new();
    let mut width = 0;
    for name in BTreeSet::from_iter(names) {
        width += name.len() + ", ".len();
        if width > EXAMPLES_WIDTH && !shown.is_empty() {
            break;
        }
        shown.push(printable_line(name));
    }
    shown.join(", ")
}
