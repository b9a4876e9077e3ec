//! `tocsin notify test`: sends a test notification through each integration of a receiver and
//! prints the responses. It needs no running server.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::bail;
use clap::{Args, Subcommand, ValueEnum};
use jiff::tz::TimeZone;
use tokio::task::JoinSet;

use super::amtool::pairs;
use crate::config::Config;
use crate::config::alertmanager::ReceiverConfig;
use crate::daemon::clock::now;
use crate::daemon::load_templates;
use crate::flags::matcher_mode;
use crate::model::{LabelSet, MatcherMode, PathFlag, complete_url, printable};
use crate::notify::{
    Delivered, Failure, Integration, Metrics, NotifyContext, Sample, SeriesLabels, WarningKind,
    build_receiver_integrations,
};
use crate::template::Zone;

#[derive(Debug, Subcommand)]
pub(super) enum Notify {
    /// Send a test notification to a receiver and print the responses.
    ///
    /// A firing test leaves an open incident at services such as PagerDuty. Close it with
    /// --state=resolved and the same labels. For an extra receiver, also pass the tocsin.yml.
    Test(Test),
}

#[derive(Debug, Args)]
pub(super) struct Test {
    /// Receiver to test. It does not need a route.
    #[arg(long, value_name = "NAME")]
    receiver: String,

    /// The alertmanager.yml. As with the server, a prometheus.yml may be passed too.
    #[arg(long = "config.file", value_name = "FILE", default_value = "alertmanager.yml",
        value_parser = PathFlag::NonEmpty)]
    config_file: Vec<PathBuf>,

    /// Replace `${NAME}` in configuration values with that environment variable.
    #[arg(long = "config.expand-env")]
    expand_env: bool,

    /// State of the test alert. mixed sends one firing and one resolved alert.
    #[arg(long, value_name = "STATE", default_value = "firing")]
    state: State,

    /// Label to add to the test alert, such as severity=critical. Repeatable.
    #[arg(long = "label", value_name = "NAME=VALUE")]
    labels: Vec<String>,

    /// Base URL of links in the notification.
    #[arg(long = "web.external-url", value_name = "URL", default_value = "http://localhost:9093",
        value_parser = complete_url)]
    external_url: String,

    /// Allow `exec_configs` to run programs.
    #[arg(long = "notify.allow-exec")]
    allow_exec: bool,

    /// Syntax of matchers and label names: classic-mode or utf8-strict-mode.
    #[arg(long = "enable-feature", value_name = "FEATURES", default_value = "",
        value_parser = matcher_mode)]
    mode: MatcherMode,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum State {
    Firing,
    Resolved,
    Mixed,
}

impl State {
    /// The sample to send, or `None` if the integration would skip it.
    const fn sample(self, send_resolved: bool) -> Option<Sample> {
        match (self, send_resolved) {
            (Self::Firing, _) | (Self::Mixed, false) => Some(Sample::Firing),
            (Self::Mixed, true) => Some(Sample::Mixed),
            (Self::Resolved, true) => Some(Sample::Resolved),
            (Self::Resolved, false) => None,
        }
    }
}

impl Notify {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let Self::Test(test) = self;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let report = runtime.block_on(test.send())?;
        print!("{}", printable(&report.output));
        Ok(if report.failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
    }
}

#[derive(Debug)]
struct TestReport {
    output: String,
    failed: bool,
}

impl Test {
    async fn send(&self) -> anyhow::Result<TestReport> {
        let environment = |name: &str| std::env::var(name).ok();
        let config = Config::load(&self.config_file, &environment, self.mode, self.expand_env)?;
        let Some(file) = &config.alertmanager else {
            bail!("no receivers to test: pass an alertmanager.yml with --config.file");
        };
        let receiver = self.find(&config)?;
        let context = Arc::new(NotifyContext {
            templates: load_templates(&file.templates)?,
            external_url: self.external_url.trim_end_matches('/').into(),
            zone: Zone::local("Local", TimeZone::system),
            clock: now,
            allow_exec: self.allow_exec,
        });
        let integrations = build_receiver_integrations(receiver, &context)?;
        if integrations.is_empty() {
            bail!("receiver {:?} has no integrations to test", receiver.name);
        }
        let mut report = TestReport { output: String::new(), failed: false };
        for (integration, result) in integrations.iter().zip(self.attempts(&integrations).await?) {
            report.add(integration, result);
        }
        Ok(report)
    }

    fn find<'a>(&self, config: &'a Config) -> anyhow::Result<&'a ReceiverConfig> {
        let wanted = config.receivers().find(|receiver| receiver.name == self.receiver);
        let Some(receiver) = wanted else {
            let names: Vec<_> = config.receivers().map(|receiver| receiver.name.as_str()).collect();
            bail!(
                "unknown receiver {:?}; available receivers: {}",
                self.receiver,
                names.join(", ")
            );
        };
        Ok(receiver)
    }

    /// Makes one concurrent attempt per integration. Skipped integrations yield `None`.
    async fn attempts(
        &self,
        integrations: &[Arc<Integration>],
    ) -> anyhow::Result<Vec<Option<Result<Delivered, Failure>>>> {
        let labels: LabelSet = pairs(&self.labels, "labels", self.mode)?.iter().collect();
        if labels.get("alertname").is_some() {
            bail!("--label cannot set alertname, because it marks the alert as a test; remove it");
        }
        let metrics = Arc::new(Metrics::new(SeriesLabels::default())?);
        let mut results: Vec<_> = integrations.iter().map(|_| None).collect();
        let mut running = JoinSet::new();
        for (index, integration) in integrations.iter().enumerate() {
            let Some(sample) = self.state.sample(integration.send_resolved()) else { continue };
            let notification = sample.with_labels(&labels, integration.id().clone(), now());
            let integration = Arc::clone(integration);
            let metrics = Arc::clone(&metrics);
            running
                .spawn(async move { (index, integration.attempt(notification, &metrics).await) });
        }
        while let Some(ended) = running.join_next().await {
            let (index, result) = ended?;
            if let Some(slot) = results.get_mut(index) {
                *slot = Some(result);
            }
        }
        Ok(results)
    }
}

impl TestReport {
    fn add(&mut self, integration: &Integration, result: Option<Result<Delivered, Failure>>) {
        let outcome = match &result {
            None => "skipped: send_resolved is false".to_owned(),
            Some(Ok(delivered)) => match delivered.response_text() {
                response if response.is_empty() => "delivered".to_owned(),
                response => format!("delivered: {response}"),
            },
            Some(Err(Failure { retry, error, .. })) => {
                self.failed = true;
                let retryability = if *retry { "retryable" } else { "permanent" };
                format!("FAILED ({retryability}): {error}")
            }
        };
        self.line(&format!("{}: {outcome}", integration.id().name()));
        for failed in integration.failing_templates() {
            self.line(&format!("  template error in {}: {}", failed.field, failed.error));
        }
        let warnings =
            result.and_then(Result::ok).map(|delivered| delivered.warnings).unwrap_or_default();
        for warning in warnings.iter().filter(|warning| warning.kind != WarningKind::TemplateFailed)
        {
            self.line(&format!("  warning: {}", warning.text));
        }
    }

    /// Adds a line, escaping control characters so that a response cannot control the terminal.
    fn line(&mut self, text: &str) {
        let indented = text.trim_end().replace("\r\n", "\n").replace('\n', "\n  ");
        for character in indented.chars() {
            if character.is_control() && character != '\n' {
                // Writing to a string cannot fail.
                write!(self.output, "{}", character.escape_default()).ok();
            } else {
                self.output.push(character);
            }
        }
        self.output.push('\n');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn send_resolved_false_skips_resolved_samples() {
        assert_eq!(State::Resolved.sample(false), None);
        assert_eq!(State::Resolved.sample(true), Some(Sample::Resolved));
        assert_eq!(State::Mixed.sample(false), Some(Sample::Firing));
        assert_eq!(State::Mixed.sample(true), Some(Sample::Mixed));
    }

    #[test]
    fn control_characters_in_responses_are_escaped() {
        let mut report = TestReport { output: String::new(), failed: false };
        report.line("a: 200 OK: one\r\ntwo\u{1b}[2J\n");
        assert_eq!(report.output, "a: 200 OK: one\n  two\\u{1b}[2J\n");
    }
}
