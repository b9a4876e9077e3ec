//! `tocsin test`: tests of an `alertmanager.yml`, on a virtual clock. What would happen says the engine that runs in
//! earnest; there is no second model of routing.

mod cases;
mod coverage;
mod junit;
mod life;

use std::collections::btree_map::{BTreeMap, Entry};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;

use self::cases::{Case, Expected, TestAlert, TestFile};
use self::coverage::Coverage;
use self::junit::Suite;
use self::life::{Life, Sent};
use super::day::slowest;
use crate::engine::DeliveryView;
use crate::model::{LabelSet, Timestamp, format_duration, printable, quote};

/// How long a test waits for the end of a time interval: by then every month and day has come.
const YEAR: Duration = Duration::from_hours(366 * 24);

/// Test an alertmanager.yml: who is notified of which alerts, and when.
///
/// Exit code 1 if a test fails.
#[derive(Debug, Args)]
pub(super) struct Test {
    /// Files with tests.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// The alertmanager.yml to test, instead of the one that a file names.
    #[arg(long = "config.file", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Only tests with this text in their name.
    #[arg(long, value_name = "TEXT", default_value = "")]
    run: String,
    /// Write the results to this file too, as JUnit's XML.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Say which routes and inhibition rules no test has met, and fail if fewer than this share of them are met.
    #[arg(long, value_name = "PERCENT")]
    fail_under: Option<usize>,
}

impl Test {
    /// The tests of one file.
    pub(super) fn of(file: PathBuf, config: Option<PathBuf>) -> Self {
        Self { files: vec![file], config, run: String::new(), junit: None, fail_under: None }
    }

    /// Runs the tests, and says how each ended.
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let (mut suites, mut coverage) = (Vec::new(), BTreeMap::new());
        for path in &self.files {
            suites.push(self.run_file(path, &mut coverage)?);
        }
        if let Some(path) = &self.junit {
            std::fs::write(path, junit::xml(&suites))
                .with_context(|| path.display().to_string())?;
        }
        let all: Vec<_> = suites.iter().flat_map(|suite| &suite.cases).collect();
        let passed = all.iter().filter(|(_, faults)| faults.is_empty()).count();
        if all.is_empty() && self.run.is_empty() {
            bail!("there are no tests in these files");
        }
        if all.is_empty() {
            bail!("there is no test with {:?} in its name", self.run);
        }
        println!("{passed} passed, {} failed", all.len() - passed);
        let mut is_enough = true;
        if let Some(least) = self.fail_under {
            for (config, coverage) in &coverage {
                is_enough &= show_coverage(config, coverage) >= least;
            }
        }
        Ok(if passed == all.len() && is_enough { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn run_file(
        &self,
        path: &Path,
        known: &mut BTreeMap<PathBuf, Coverage>,
    ) -> anyhow::Result<Suite> {
        let text = std::fs::read_to_string(path).with_context(|| path.display().to_string())?;
        let file = TestFile::parse(path, &text)?;
        let Some(config) = self.config.as_ref().or(file.config.as_ref()) else {
            bail!("{}: config_file is missing; or give --config.file", path.display());
        };
        let coverage = match known.entry(config.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(Coverage::load(config)?),
        };
        let mut suite = Suite { file: path.display().to_string(), cases: Vec::new() };
        for case in file.tests.iter().filter(|case| case.name.contains(&self.run)) {
            let faults = check(case, coverage);
            println!(
                "{} {}",
                if faults.is_empty() { "PASS" } else { "FAIL" },
                printable(&case.name)
            );
            for fault in &faults {
                println!("  {}", printable(fault));
            }
            suite.cases.push((case.name.clone(), faults));
        }
        Ok(suite)
    }
}

/// Gives the share of routes and inhibition rules that the tests have met, in percent.
fn show_coverage(config: &Path, coverage: &Coverage) -> usize {
    let (all, missing) = (coverage.all(), coverage.missing());
    let met = all - missing.len();
    let share = met * 100 / all;
    println!(
        "{}: the tests meet {met} of {all} routes and inhibition rules ({share}%)",
        config.display()
    );
    for rule in missing {
        println!(
            "{}",
            printable(&format!("  {}:{}: no test meets {}", rule.file, rule.line, rule.text))
        );
    }
    share
}

/// What is not as the test says.
fn check(case: &Case, coverage: &mut Coverage) -> Vec<String> {
    let mut faults = Vec::new();
    let mut life = Life::new(&coverage.plan, case.start);
    let mut alerts: Vec<&TestAlert> = case.alerts.iter().collect();
    alerts.sort_by_key(|alert| alert.from);
    for alert in alerts {
        // With whatever else begins at the same moment.
        life.live(case, alert.from);
        coverage.meet(case, &life);
        let view = life.day.engine.delivery().view();
        faults.extend(view.iter().flat_map(|view| check_alert(alert, view, life.day.now)));
    }
    if let Some(expected) = &case.notifications {
        let slowest = slowest(&coverage.plan);
        life.live(case, case.last() + slowest);
        // Whoever waits for the morning is notified then.
        while let Some(end) = life.muted_until(case.last() + YEAR) {
            life.live(case, end + slowest);
        }
        faults.extend(check_notifications(case, expected, life.sent));
    }
    faults
}

fn check_alert(alert: &TestAlert, view: &DeliveryView, now: Timestamp) -> Vec<String> {
    let mut faults = Vec::new();
    let mut fault = |text: String| {
        faults.push(format!("{}: {} {text}", alert.position, written(&alert.labels)));
    };
    if let Some(expected) = &alert.receivers {
        let mut expected: Vec<&str> = expected.iter().map(String::as_str).collect();
        let found = view.receivers(&alert.labels);
        let mut found: Vec<&str> = found.iter().map(|name| &**name).collect();
        expected.sort_unstable();
        found.sort_unstable();
        if found != expected {
            fault(format!("goes to {}, not to {}", found.join(", "), expected.join(", ")));
        }
    }
    let by = view.inhibitors(&alert.labels, now);
    match (alert.is_inhibited, by.is_empty()) {
        (Some(true), true) => fault("is not inhibited".to_owned()),
        (Some(false), false) => fault("is inhibited".to_owned()),
        (None, false) if alert.receivers.is_some() => {
            fault("is inhibited: nobody is notified of it".to_owned());
        }
        _ => {}
    }
    faults
}

/// Every notification has to be expected, and to come.
fn check_notifications(case: &Case, expected: &[Expected], mut sent: Vec<Sent>) -> Vec<String> {
    let mut faults = Vec::new();
    for expected in expected {
        match sent.iter().position(|sent| is_meant(expected, sent)) {
            Some(place) => drop(sent.remove(place)),
            None => faults.push(format!(
                "{}: did not come: {}",
                expected.position,
                line(expected.at, &expected.receiver, &expected.firing, &expected.resolved)
            )),
        }
    }
    let unexpected = sent.iter().map(|sent| {
        let line = line(sent.at, &sent.receiver, &sent.firing, &sent.resolved);
        format!("{}: not expected: {line}", case.position)
    });
    faults.extend(unexpected);
    faults
}

fn is_meant(expected: &Expected, sent: &Sent) -> bool {
    expected.at == sent.at
        && *expected.receiver == *sent.receiver
        && are_meant(&expected.firing, &sent.firing)
        && are_meant(&expected.resolved, &sent.resolved)
}

/// Whether each alert has one set of labels that it carries, and each set one alert.
fn are_meant(expected: &[LabelSet], sent: &[LabelSet]) -> bool {
    let has = |alert: &LabelSet, wanted: &LabelSet| {
        wanted.iter().all(|(name, value)| alert.get(name) == Some(value))
    };
    expected.len() == sent.len()
        && expected.iter().all(|wanted| sent.iter().any(|alert| has(alert, wanted)))
        && sent.iter().all(|alert| expected.iter().any(|wanted| has(alert, wanted)))
}

/// A notification as the file writes it.
pub(super) fn line(
    at: Duration,
    receiver: &str,
    firing: &[LabelSet],
    resolved: &[LabelSet],
) -> String {
    let alerts = |word: &str, alerts: &[LabelSet]| {
        let alerts: Vec<String> = alerts.iter().map(written).collect();
        (!alerts.is_empty()).then(|| format!("{word}: [{}]", alerts.join(", ")))
    };
    let parts = [format!("at: {}", format_duration(at)), format!("receiver: {receiver}")];
    let parts =
        parts.into_iter().chain(alerts("firing", firing)).chain(alerts("resolved", resolved));
    format!("{{{}}}", parts.collect::<Vec<_>>().join(", "))
}

/// Labels as the file writes them.
pub(super) fn written(labels: &LabelSet) -> String {
    let labels: Vec<String> =
        labels.iter().map(|(name, value)| format!("{name}: {}", quote(value))).collect();
    format!("{{{}}}", labels.join(", "))
}

#[cfg(test)]
mod tests;
