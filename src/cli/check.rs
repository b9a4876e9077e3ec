//! `tocsin check`: asks the running server whether a page would arrive.

use std::collections::HashSet;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use http::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::connection::Connection;
use super::rule_table;
use crate::daemon::{DrillResult, LinkStatus, RuleAnswer, Verdict};
use crate::model::{parse_flag_duration, printable, printable_line};

const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// The server needs up to 30s for a drill.
const DRILL_TIMEOUT: Duration = Duration::from_secs(35);
/// Each rule can have hundreds of other receivers, and decoded JSON takes much memory.
const RULES_PER_REQUEST: usize = 50;

/// Check that a page would arrive, and show what to change if not.
///
/// The running server checks each link from the rule engine to the pager. Exit codes: 0 PROTECTED,
/// even with warnings; 1 NOT PROTECTED, a failed drill, or no response.
#[derive(Debug, Args)]
pub(super) struct Check {
    /// First make the server send a test notification and its resolve. This opens a real incident.
    #[arg(long)]
    drill: bool,
    /// The receiver for --drill. Default: each one that a route names.
    #[arg(long, value_name = "NAME", requires = "drill")]
    receiver: Option<String>,
    /// Repeat the check for this long, until it passes.
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = parse_flag_duration)]
    wait: Duration,
    /// Also list each rule with its receivers and its backup.
    #[arg(long)]
    rules: bool,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

/// What `--json` prints.
#[derive(Serialize)]
struct Output<'a> {
    #[serde(flatten)]
    verdict: &'a Verdict,
    #[serde(skip_serializing_if = "Option::is_none")]
    drill: Option<Vec<DrillResult>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rules: Option<Vec<RuleAnswer>>,
}

impl Check {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let began = Instant::now();
        let mut progress = Progress::default();
        let mut results = Vec::new();
        if self.drill {
            // The server may still be starting.
            let mut verdict = self.repeat(began, &mut progress, |_| true)?;
            if !self.wait.is_zero() {
                // The drill is about to prove this link.
                verdict.links.retain(|link| link.id != "receivers");
                progress.report(&verdict);
            }
            eprintln!("Sending a test page. This opens a real incident, and then resolves it.");
            results = self.run_drill()?;
        }
        let is_delivered = results.iter().all(|result| result.delivered);
        if self.drill && !self.json {
            println!("{}", results.iter().map(render_result).collect::<String>());
        }
        let verdict =
            self.repeat(began, &mut progress, |verdict| verdict.protected || !is_delivered)?;
        if self.json {
            let rules = self.rules.then(|| self.read_rules()).transpose()?;
            let output = Output { verdict: &verdict, drill: self.drill.then_some(results), rules };
            super::exit_unless_written(rule_table::write_json(&output));
        } else {
            print!("{}", printable(&render(&verdict)));
            if self.rules {
                rule_table::print(&self.read_rules()?);
            }
        }
        Ok(if verdict.protected && is_delivered { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    /// Checks until the verdict `is_final`, or `--wait` has passed.
    fn repeat(
        &self,
        began: Instant,
        progress: &mut Progress,
        is_final: impl Fn(&Verdict) -> bool,
    ) -> anyhow::Result<Verdict> {
        loop {
            let response = self.connection.get("/api/v1/check", &[("refresh", "true".to_owned())]);
            let verdict = response.and_then(|response| self.decode(response, ""));
            let left = self.wait.saturating_sub(began.elapsed());
            if left.is_zero() || verdict.as_ref().is_ok_and(&is_final) {
                return verdict;
            }
            match verdict {
                Ok(verdict) => progress.report(&verdict),
                Err(error) => progress.print_once(format!("Waiting for tocsin to start: {error}")),
            }
            std::thread::sleep(RETRY_INTERVAL.min(left));
        }
    }

    fn read_rules(&self) -> anyhow::Result<Vec<RuleAnswer>> {
        let mut rules = Vec::new();
        let mut shared = HashSet::new();
        loop {
            let query =
                [("offset", rules.len().to_string()), ("limit", RULES_PER_REQUEST.to_string())];
            let (status, body) = self.connection.get("/api/v1/check/rules", &query)?;
            if let Some(reason) = body["unknown"].as_str() {
                bail!("the rules are unknown: {reason}");
            }
            let total = body["total"].as_u64().unwrap_or_default();
            let mut page: Vec<RuleAnswer> = self.decode((status, body), "/rules")?;
            for other in page.iter_mut().flat_map(|rule| &mut rule.other_receivers) {
                if let Some(same) = shared.get(other) {
                    *other = Arc::clone(same);
                } else {
                    shared.insert(Arc::clone(other));
                }
            }
            let is_last = page.is_empty() || (rules.len() + page.len()) as u64 >= total;
            rules.extend(page);
            if is_last {
                return Ok(rules);
            }
        }
    }

    fn run_drill(&self) -> anyhow::Result<Vec<DrillResult>> {
        let query = Vec::from_iter(self.receiver.clone().map(|name| ("receiver", name)));
        let connection = self.connection.with_min_timeout(DRILL_TIMEOUT);
        self.decode(connection.post("/api/v1/check/drill", &query, &json!({}))?, "/drill")
    }

    /// Decodes the part of a response at `pointer`.
    fn decode<T: DeserializeOwned>(
        &self,
        (status, body): (StatusCode, Value),
        pointer: &str,
    ) -> anyhow::Result<T> {
        let url = self.connection.display_url();
        if !status.is_success() {
            let error = body["error"].as_str().or_else(|| body.as_str()).unwrap_or_default();
            bail!("{url} returned {status}: {error}");
        }
        let part = body.pointer(pointer).unwrap_or(&Value::Null);
        T::deserialize(part).with_context(|| format!("{url} is not a tocsin of this version"))
    }
}

/// What `--wait` has said that it is waiting for.
#[derive(Default)]
struct Progress(HashSet<String>);

impl Progress {
    fn report(&mut self, verdict: &Verdict) {
        for link in verdict.links.iter().filter(|link| link.status > LinkStatus::Warning) {
            let Some(worst) = link.findings.first() else { continue };
            self.print_once(format!("Waiting. {}: {}", link.name, worst.message));
            if !worst.fix.is_empty() {
                self.print_once(format!("         {}", worst.fix));
            }
        }
    }

    fn print_once(&mut self, line: String) {
        if !self.0.contains(&line) {
            eprintln!("{}", printable_line(&line));
            self.0.insert(line);
        }
    }
}

fn render_result(result: &DrillResult) -> String {
    let DrillResult { integration, state, delivered, response } = result;
    let (mark, outcome) = if *delivered { ('✓', "delivered") } else { ('✗', "failed") };
    let colon = if response.is_empty() { "" } else { ": " };
    printable_line(&format!("{mark} {integration} {state} {outcome}{colon}{response}")) + "\n"
}

fn render(verdict: &Verdict) -> String {
    let mut lines = Vec::from_iter(verdict.forwarding.clone());
    // Who is being paged matters most. The links give the reason for a failed check.
    lines.push(match &verdict.lapse {
        Some(lapse) if !verdict.protected => {
            Verdict { summary: lapse.clone(), ..verdict.clone() }.headline()
        }
        _ => verdict.headline(),
    });
    lines.push(String::new());
    for link in &verdict.links {
        let mark = match link.status {
            LinkStatus::Ok => '✓',
            LinkStatus::Warning => '!',
            LinkStatus::Unknown => '?',
            LinkStatus::Failed => '✗',
        };
        let mut label = format!("{mark} {}", link.name);
        let texts = link.findings.iter().flat_map(|finding| [&finding.message, &finding.fix]);
        for text in texts.filter(|text| !text.is_empty()) {
            lines.push(format!("{:17}{text}", std::mem::take(&mut label)));
        }
    }
    lines.join("\n") + "\n"
}
