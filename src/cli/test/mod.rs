//! `tocsin test`: unit tests for an `alertmanager.yml`. They run the real engine on a virtual
//! clock.

mod cases;
mod coverage;
mod junit;
mod simulation;

use std::collections::btree_map::{BTreeMap, Entry};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;

use self::cases::{Case, Expected, TestAlert, TestFile};
use self::coverage::RouteCoverage;
use self::junit::Suite;
use self::simulation::{SentNotification, Simulation};
use super::dry_run::max_notify_delay;
use crate::engine::{DeliveryView, Plan};
use crate::model::{LabelSet, PathFlag, Timestamp, format_duration, printable, quote};

/// How long a test waits for a time interval to end. Every date occurs within a year.
const MAX_MUTE_WAIT: Duration = Duration::from_hours(366 * 24);

/// Run unit tests for an alertmanager.yml: routing, inhibition and notification timing.
///
/// Exits 1 if a test fails.
#[derive(Debug, Default, Args)]
pub(super) struct Test {
    /// Test files.
    #[arg(value_name = "FILE", required = true, value_parser = PathFlag::NonEmpty)]
    files: Vec<PathBuf>,
    /// The alertmanager.yml to test. Overrides config_file in the test files.
    #[arg(long = "config.file", value_name = "FILE", value_parser = PathFlag::NonEmpty)]
    config: Option<PathBuf>,
    /// Replace `${NAME}` in configuration values with that environment variable.
    #[arg(long = "config.expand-env")]
    expand_env: bool,
    /// Only run tests whose name contains this text.
    #[arg(long, value_name = "TEXT", default_value = "")]
    run: String,
    /// Also write the results to this file as JUnit XML.
    #[arg(long, value_name = "FILE", value_parser = PathFlag::NonEmpty)]
    junit: Option<PathBuf>,
    /// Report the coverage of routes and inhibition rules, and fail if it is below this percentage.
    #[arg(long, value_name = "PERCENT")]
    fail_under: Option<usize>,
}

impl Test {
    /// Runs a single file, for `config routes test --test-file`.
    pub(super) fn of(file: PathBuf, config: Option<PathBuf>, expand_env: bool) -> Self {
        Self { files: vec![file], config, expand_env, ..Self::default() }
    }

    /// Runs the tests and prints their results.
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let mut suites = Vec::new();
        let mut coverage = BTreeMap::new();
        for path in &self.files {
            suites.push(self.run_file(path, &mut coverage)?);
        }

        if let Some(path) = &self.junit {
            std::fs::write(path, junit::xml(&suites))
                .with_context(|| path.display().to_string())?;
        }

        let all: Vec<_> = suites.iter().flat_map(|suite| &suite.cases).collect();
        let passed = all.iter().filter(|(_, failures)| failures.is_empty()).count();
        if all.is_empty() && self.run.is_empty() {
            bail!("no tests found in these files");
        }
        if all.is_empty() {
            bail!("no test name contains {:?}", self.run);
        }
        println!("{passed} passed, {} failed", all.len() - passed);

        let mut is_enough = true;
        if let Some(minimum) = self.fail_under {
            for ((config, _), coverage) in &coverage {
                is_enough &= show_coverage(config, coverage) >= minimum;
            }
        }
        Ok(if passed == all.len() && is_enough { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn run_file(
        &self,
        path: &Path,
        known: &mut BTreeMap<(PathBuf, Option<PathBuf>), RouteCoverage>,
    ) -> anyhow::Result<Suite> {
        let text =
            crate::config::text_file::read(path).with_context(|| path.display().to_string())?;
        let file = TestFile::parse(path, &text)?;
        let Some(config) = self.config.as_ref().or(file.config.as_ref()) else {
            bail!(
                "{}: no configuration to test: set config_file, or pass --config.file",
                path.display()
            );
        };

        let coverage = match known.entry((config.clone(), file.tocsin.clone())) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert(RouteCoverage::load(config, file.tocsin.as_slice(), self.expand_env)?)
            }
        };

        let mut suite = Suite { file: path.display().to_string(), cases: Vec::new() };
        for case in file.tests.iter().filter(|case| case.name.contains(&self.run)) {
            let failures = check(case, coverage);
            println!(
                "{} {}",
                if failures.is_empty() { "PASS" } else { "FAIL" },
                printable(&case.name)
            );
            for failure in &failures {
                println!("  {}", printable(failure));
            }
            suite.cases.push((case.name.clone(), failures));
        }
        Ok(suite)
    }
}

/// Prints the coverage and returns it as a percentage.
fn show_coverage(config: &Path, coverage: &RouteCoverage) -> usize {
    let all = coverage.all();
    let missing = coverage.missing();
    let covered = all - missing.len();
    let share = covered * 100 / all;
    println!(
        "{}: the tests cover {covered} of {all} {} ({share}%)",
        config.display(),
        coverage.subject()
    );
    for rule in missing {
        println!(
            "{}",
            printable(&format!("  {}:{}: no test covers {}", rule.file, rule.line, rule.text))
        );
    }
    share
}

/// Runs a case and returns its failure messages.
fn check(case: &Case, coverage: &mut RouteCoverage) -> Vec<String> {
    let unknown =
        case.failures.iter().filter(|outage| coverage.plan.receiver(&outage.receiver).is_none());
    let mut failures: Vec<String> = unknown
        .map(|outage| format!("{}: unknown receiver {:?}", outage.position, outage.receiver))
        .collect();

    let mut simulation = Simulation::new(&coverage.plan, case);
    let mut expected_alerts = Vec::new();
    for name in &case.expected_alerts {
        match coverage.expected_alerts.iter().find(|entry| entry.name == *name) {
            Some(entry) => expected_alerts.push(entry.clone()),
            None => failures.push(format!(
                "{}: the expected_alerts of tocsin_file have no entry {name:?}",
                case.position
            )),
        }
    }
    simulation.watch(&expected_alerts);

    let mut alerts: Vec<&TestAlert> = case.alerts.iter().collect();
    alerts.sort_by_key(|alert| alert.from);
    for alert in alerts {
        // This also pushes the other alerts that start at the same time.
        simulation.run_until(case, alert.from);
        coverage.record(case, &simulation);
        let view = simulation.run.engine.delivery().view();
        failures.extend(view.iter().flat_map(|view| check_alert(alert, view, simulation.run.now)));
    }

    if let Some(expected) = &case.notifications {
        run_to_end(case, &coverage.plan, &mut simulation);
        coverage.record_escalations(&simulation);
        failures.extend(check_notifications(case, expected, simulation.sent));
    }
    failures
}

/// Runs until every notification that the case's inputs cause has been sent.
fn run_to_end(case: &Case, plan: &Plan, simulation: &mut Simulation) {
    let delay = max_notify_delay(plan);
    simulation.run_until(case, case.last() + simulation.longest_within + delay);
    // Keep running until the notifications that a time interval delays have been sent.
    while let Some(end) = simulation.muted_until(case.last() + MAX_MUTE_WAIT) {
        simulation.run_until(case, end + delay);
    }
}

/// A notification as a test expects it.
#[derive(PartialEq, Eq)]
pub(super) struct Expectation {
    /// In the test file's syntax.
    pub(super) line: String,
    /// Relative to the start of the test.
    pub(super) at: Duration,
    pub(super) receiver: Arc<str>,
    /// Each with whether it is firing.
    pub(super) alerts: Vec<(LabelSet, bool)>,
}

/// Returns the notifications that the first case in `text` has to expect.
pub(super) fn simulate(text: &str, plan: &Arc<Plan>) -> anyhow::Result<Vec<Expectation>> {
    let file = TestFile::parse(Path::new("the generated test"), text)?;
    let case = file.tests.first().context("the generated test is empty")?;
    let mut simulation = Simulation::new(plan, case);
    run_to_end(case, plan, &mut simulation);
    let expectations = simulation.sent.into_iter().map(|sent| {
        let line = format_notification(sent.at, &sent.receiver, &sent.firing, &sent.resolved);
        let firing = sent.firing.into_iter().map(|labels| (labels, true));
        let resolved = sent.resolved.into_iter().map(|labels| (labels, false));
        Expectation {
            line,
            at: sent.at,
            receiver: sent.receiver,
            alerts: firing.chain(resolved).collect(),
        }
    });
    Ok(expectations.collect())
}

fn check_alert(alert: &TestAlert, view: &DeliveryView, now: Timestamp) -> Vec<String> {
    let mut failures = Vec::new();
    let mut failure = |text: String| {
        failures.push(format!("{}: {} {text}", alert.position, format_labels(&alert.labels)));
    };

    if let Some(expected) = &alert.receivers {
        let mut expected: Vec<&str> = expected.iter().map(String::as_str).collect();
        let found = view.receivers(&alert.labels);
        let mut found: Vec<&str> = found.iter().map(|name| &**name).collect();
        expected.sort_unstable();
        found.sort_unstable();
        if found != expected {
            failure(format!("is routed to {}, expected {}", found.join(", "), expected.join(", ")));
        }
    }

    let by = view.inhibitors(&alert.labels, now);
    match (alert.is_inhibited, by.is_empty()) {
        (Some(true), true) => failure("is not inhibited".to_owned()),
        (Some(false), false) => failure("is inhibited".to_owned()),
        (None, false) if alert.receivers.is_some() => {
            failure("is inhibited, so its receivers are not notified".to_owned());
        }
        _ => {}
    }
    failures
}

/// Reports both missing and unexpected notifications.
fn check_notifications(
    case: &Case,
    expected: &[Expected],
    mut sent: Vec<SentNotification>,
) -> Vec<String> {
    let mut failures = Vec::new();
    for expected in expected {
        match sent.iter().position(|sent| is_match(expected, sent)) {
            Some(index) => drop(sent.remove(index)),
            None => failures.push(format!(
                "{}: missing notification: {}",
                expected.position,
                format_notification(
                    expected.at,
                    &expected.receiver,
                    &expected.firing,
                    &expected.resolved
                )
            )),
        }
    }

    let unexpected = sent.iter().map(|sent| {
        let line = format_notification(sent.at, &sent.receiver, &sent.firing, &sent.resolved);
        format!("{}: unexpected notification: {line}", case.position)
    });
    failures.extend(unexpected);
    failures
}

fn is_match(expected: &Expected, sent: &SentNotification) -> bool {
    expected.at == sent.at
        && *expected.receiver == *sent.receiver
        && labels_match(&expected.firing, &sent.firing)
        && labels_match(&expected.resolved, &sent.resolved)
}

/// Returns true if the counts are equal, each expected label set matches an alert, and each alert
/// matches an expected label set.
fn labels_match(expected: &[LabelSet], sent: &[LabelSet]) -> bool {
    let has = |alert: &LabelSet, wanted: &LabelSet| {
        wanted.iter().all(|(name, value)| alert.get(name) == Some(value))
    };
    expected.len() == sent.len()
        && expected.iter().all(|wanted| sent.iter().any(|alert| has(alert, wanted)))
        && sent.iter().all(|alert| expected.iter().any(|wanted| has(alert, wanted)))
}

/// Formats a notification in the test file's syntax.
fn format_notification(
    at: Duration,
    receiver: &str,
    firing: &[LabelSet],
    resolved: &[LabelSet],
) -> String {
    let alerts = |word: &str, alerts: &[LabelSet]| {
        let alerts: Vec<String> = alerts.iter().map(format_labels).collect();
        (!alerts.is_empty()).then(|| format!("{word}: [{}]", alerts.join(", ")))
    };
    let parts =
        [format!("at: {}", format_duration(at)), format!("receiver: {}", format_name(receiver))];
    let parts =
        parts.into_iter().chain(alerts("firing", firing)).chain(alerts("resolved", resolved));
    format!("{{{}}}", parts.collect::<Vec<_>>().join(", "))
}

/// Formats labels in the test file's syntax.
pub(super) fn format_labels(labels: &LabelSet) -> String {
    let labels: Vec<String> = labels
        .iter()
        .map(|(name, value)| format!("{}: {}", format_name(name), quote(value)))
        .collect();
    format!("{{{}}}", labels.join(", "))
}

/// Quotes a name unless YAML reads it as that string.
fn format_name(name: &str) -> String {
    let is_plain = name.starts_with(|first: char| first.is_alphabetic() || first == '_')
        && name.chars().all(|one| one.is_alphanumeric() || "_-./".contains(one))
        && !name.eq_ignore_ascii_case("null");
    if is_plain { name.to_owned() } else { quote(name) }
}

#[cfg(test)]
mod tests;
