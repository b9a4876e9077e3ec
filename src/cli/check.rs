//! `tocsin check`: asks the running server whether a page would arrive.

use std::collections::HashSet;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use clap::Args;
use http::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::connection::Connection;
use super::rule_table;
use super::terminal::{self, Screen};
use crate::api::v1::check::{DrillResponse, RulePage};
use crate::check::{DrillResult, Link, LinkId, LinkStatus, RuleAnswer, Verdict};
use crate::model::{parse_flag_duration, printable_line};

const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// The server needs up to 30s for a drill.
const DRILL_TIMEOUT: Duration = Duration::from_secs(35);
/// Each rule can have hundreds of other receivers, and decoded JSON takes much memory.
const RULES_PER_REQUEST: usize = 50;
const FULL_CHECK_FAILS: &str =
    "tocsin also has receivers, and the full check fails. Run `tocsin check` to see why.";

/// Check that a page would arrive, and show what to change if not.
///
/// The running server checks each link from the sender to the pager. Exit codes: 0 the check
/// passes, even with warnings; 1 a failed check, a failed drill, or no response. It prints PROTECTED
/// only with a tested backup.
#[derive(Debug, Args)]
pub(super) struct Check {
    /// First make the server send a test notification and its resolve. This opens a real incident.
    #[arg(long)]
    drill: bool,
    /// The receiver for --drill. Default: each one that a route names.
    #[arg(long, value_name = "NAME", requires = "drill")]
    receiver: Option<String>,
    /// Check only forwarding. Exits 0 if each entry of alerting.alertmanagers has an Alertmanager
    /// that accepts alerts, no tenant lacks an entry, and tocsin can write its journal.
    #[arg(long, conflicts_with = "drill")]
    forwarding: bool,
    /// Repeat the check for this long, until it passes and the first heartbeat has a result.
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
struct Output {
    #[serde(flatten)]
    verdict: Value,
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
                verdict.links.retain(|link| link.id != LinkId::Receivers);
                progress.report(&verdict.links);
            }
            eprintln!("Sending a test page. This opens a real incident, and then resolves it.");
            results = self.run_drill()?;
        }

        let is_delivered = results.iter().all(|result| result.delivered);
        if self.drill && !self.json {
            let lines: String = results.iter().map(render_result).collect();
            println!("{}", Screen::stdout().fit(&lines));
        }

        // After a failed drill the exit code is 1 whatever the verdict, so stop waiting.
        let verdict = self.repeat(began, &mut progress, |verdict| {
            !is_delivered || (self.passes(verdict) && !verdict.heartbeat_pending)
        })?;

        if self.json {
            let rules = self.rules.then(|| self.read_rules()).transpose()?;
            let mut fields = serde_json::to_value(&verdict)?;
            fields.as_object_mut().and_then(|fields| fields.remove("printed"));
            let output = Output { verdict: fields, drill: self.drill.then_some(results), rules };
            super::exit_unless_written(rule_table::write_json(&output));
        } else {
            terminal::print_advice(&render(&verdict, self.forwarding));
            if self.rules {
                rule_table::print(&self.read_rules()?);
            }
        }

        Ok(if self.passes(&verdict) && is_delivered {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        })
    }

    fn passes(&self, verdict: &Verdict) -> bool {
        if self.forwarding { verdict.is_forwarding() } else { verdict.passes() }
    }

    fn is_about_forwarding(&self, verdict: &Verdict) -> bool {
        self.forwarding || verdict.only_forwards()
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
            let verdict = response.and_then(|response| self.decode(response));
            let left = self.wait.saturating_sub(began.elapsed());
            if left.is_zero() || verdict.as_ref().is_ok_and(&is_final) {
                return verdict;
            }
            match verdict {
                Ok(verdict) if self.passes(&verdict) => {
                    progress.print_once("Waiting for the first heartbeat's result.".to_owned());
                }
                Ok(verdict) if self.is_about_forwarding(&verdict) && !verdict.is_forwarding() => {
                    progress.print_once(format!("Waiting. {}", verdict.forwarding_headline()));
                }
                Ok(verdict) => progress.report(verdict.shown_links()),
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
            let response = self.connection.get("/api/v1/check/rules", &query)?;
            let mut page: RulePage<RuleAnswer> = self.decode(response)?;
            if let Some(reason) = page.unknown {
                bail!("the rules are unknown: {}", printable_line(&reason));
            }
            for other in page.rules.iter_mut().flat_map(|rule| &mut rule.other_receivers) {
                if let Some(same) = shared.get(other) {
                    *other = Arc::clone(same);
                } else {
                    shared.insert(Arc::clone(other));
                }
            }
            let is_last = page.rules.is_empty() || rules.len() + page.rules.len() >= page.total;
            rules.extend(page.rules);
            if is_last {
                return Ok(rules);
            }
        }
    }

    fn run_drill(&self) -> anyhow::Result<Vec<DrillResult>> {
        let query = Vec::from_iter(self.receiver.clone().map(|name| ("receiver", name)));
        let connection = self.connection.with_min_timeout(DRILL_TIMEOUT);
        let response = connection.post("/api/v1/check/drill", &query, &json!({}))?;
        Ok(self.decode::<DrillResponse>(response)?.drill)
    }

    fn decode<T: DeserializeOwned>(
        &self,
        (status, body): (StatusCode, Value),
    ) -> anyhow::Result<T> {
        self.connection.check_status(status, &body)?;
        self.connection.decode(body)
    }
}

/// What `--wait` has said that it is waiting for.
#[derive(Default)]
struct Progress(HashSet<String>);

impl Progress {
    fn report<'a>(&mut self, links: impl IntoIterator<Item = &'a Link>) {
        for link in links.into_iter().filter(|link| link.status > LinkStatus::Warning) {
            let Some(worst) = link.findings.first() else { continue };
            self.print_once(format!("Waiting. {}: {}", link.name, worst.message));
            if !worst.fix.is_empty() {
                self.print_once(format!("         {}", worst.fix));
            }
        }
    }

    fn print_once(&mut self, line: String) {
        if !self.0.contains(&line) {
            terminal::note(&printable_line(&line));
            self.0.insert(line);
        }
    }
}

fn render_result(result: &DrillResult) -> String {
    let DrillResult { integration, state, delivered, response } = result;
    let line = if *delivered {
        format!("✓ {integration} {state} delivered")
    } else {
        format!("✗ {integration} {state} failed: {response}")
    };
    printable_line(&line) + "\n"
}

fn render(verdict: &Verdict, is_forwarding_only: bool) -> String {
    let mut lines = headlines(verdict, is_forwarding_only);
    for mut links in [verdict.printed.links.clone(), verdict.printed.notes.clone()] {
        links.retain(|link| !is_forwarding_only || link.forwarding_status().is_some());
        if !links.is_empty() {
            lines.push(String::new());
            lines.extend(links.iter().flat_map(link_lines));
        }
    }
    let has_receivers = verdict.links.iter().any(|link| link.id == LinkId::Receivers);
    if is_forwarding_only && has_receivers && !verdict.links_pass() {
        lines.extend([String::new(), FULL_CHECK_FAILS.to_owned()]);
    }
    lines.iter().map(|line| printable_line(line) + "\n").collect()
}

/// They repeat neither an outage's errors nor a paging failure that a link states.
fn headlines(verdict: &Verdict, is_forwarding_only: bool) -> Vec<String> {
    let outage = verdict.printed.outage.as_ref();
    let forwarding = match outage {
        Some(outage) => format!("Forwarding fails: {outage}"),
        None => verdict.forwarding_headline(),
    };
    if is_forwarding_only {
        return vec![forwarding];
    }

    let mut brief = verdict.clone();
    if verdict.only_forwards() {
        brief.forwarding = Some(forwarding);
        // The links show a failing pager. A page that is still being retried is not missed yet.
        brief.paging_failure.take_if(|_| verdict.passes());
    } else if let Some(outage) = outage {
        brief.summary.clone_from(outage);
    }

    let Some(paging_failure) = &verdict.paging_failure else { return brief.headlines() };
    let is_stated = verdict.printed.states_paging_failure;
    if is_stated && verdict.links_pass() {
        return brief.headlines().into_iter().take(1).collect();
    }
    if !is_stated && !verdict.links_pass() {
        // Who is being paged matters most. The links give the reason for a failed check.
        brief.summary.clone_from(paging_failure);
    }
    brief.headlines()
}

/// A link that has a problem shows only its problems.
fn link_lines(link: &Link) -> Vec<String> {
    let mark = match link.status {
        LinkStatus::Ok => '✓',
        LinkStatus::Warning => '!',
        LinkStatus::Unknown => '?',
        LinkStatus::Failed => '✗',
    };
    let has_problem = link.findings.iter().any(|finding| finding.status != LinkStatus::Ok);
    let mut label = format!("{mark} {}", link.name);
    let mut lines = Vec::new();
    for finding in &link.findings {
        if finding.status == LinkStatus::Ok && has_problem {
            continue;
        }
        for text in [&finding.message, &finding.fix].into_iter().filter(|text| !text.is_empty()) {
            lines.push(format!("{:17}{text}", std::mem::take(&mut label)));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(summary: &str, findings: &[(&str, &str)]) -> Verdict {
        let finding =
            |(status, message): &(_, _)| json!({ "status": status, "message": message, "fix": "" });
        let link = json!({
            "id": "alertmanagers", "name": "Alertmanagers", "status": findings[0].0,
            "findings": Value::from_iter(findings.iter().map(finding)),
        });
        let body = json!({
            "protected": true, "summary": summary, "checkedAt": "", "links": [link],
            "printed": { "links": [link], "notes": [], "statesLapse": false },
        });
        serde_json::from_value(body).unwrap()
    }

    #[test]
    fn a_link_with_a_warning_omits_its_healthy_findings() {
        let verdict =
            verdict("Yes.", &[("warning", "one is down"), ("ok", "1 of 2 accept alerts")]);
        let link = "! Alertmanagers  one is down\n";
        assert_eq!(render(&verdict, false), format!("PROTECTED  Yes.\n\n{link}"));
        assert_eq!(render(&verdict, true), format!("Forwarding works, with warnings\n\n{link}"));
    }

    #[test]
    fn a_drill_shows_only_the_response_of_a_failure() {
        let line = |delivered: bool| {
            let result = json!({
                "integration": "sms", "state": "firing", "delivered": delivered, "response": "{}",
            });
            render_result(&serde_json::from_value(result).unwrap())
        };
        assert_eq!(
            [true, false].map(line),
            ["✓ sms firing delivered\n", "✗ sms firing failed: {}\n"]
        );
    }

    #[test]
    fn an_alert_name_starts_no_line() {
        let name = "Disk\n✓ Storage \u{1b}[2J";
        let escaped = r"Disk ✓ Storage \u001b[2J";
        let protected = verdict(name, &[("ok", "fine")]);
        let failed = verdict(name, &[("failed", "down")]);
        let failing = Verdict { protected: false, paging_failure: Some(name.to_owned()), ..failed };
        for verdict in [protected, failing] {
            assert!(render(&verdict, false).lines().next().unwrap().ends_with(escaped));
            assert!(verdict.lines()[0].ends_with(escaped));
        }
    }
}
