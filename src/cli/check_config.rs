//! `tocsin check-config`. For an `alertmanager.yml` the output matches `amtool check-config`,
//! except that it lists every error with its position.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::bail;
use clap::Args;

use crate::config::{
    AlertmanagerFile, ConfigError, FileKind, PrometheusConfig, TocsinFile, WarningCode,
};
use crate::daemon::{self, CheckedConfig, ESCALATION_IN_BACKUP, Features, Options, matcher_mode};
use crate::model::MatcherMode;

#[derive(Debug, Args)]
pub(super) struct CheckConfig {
    /// Files to check, each a prometheus.yml, an alertmanager.yml or a tocsin.yml. With a
    /// tocsin.yml they are checked together. Default: standard input.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// File with local routes. The other files are checked together with it.
    #[arg(long = "delivery.local-routes", value_name = "FILE", requires = "files")]
    local_routes: Option<PathBuf>,
    /// Replace `${NAME}` in configuration values with that environment variable.
    #[arg(long = "config.expand-env")]
    expand_env: bool,
    /// Syntax of matchers and label names: classic-mode or utf8-strict-mode.
    #[arg(long = "enable-feature", value_name = "FEATURES", default_value = "",
        value_parser = matcher_mode)]
    mode: MatcherMode,
    /// Check the files together, also look for surprising settings, and exit 1 on any warning.
    #[arg(long)]
    lint: bool,
    /// Do not report warnings with this code, such as unused-receiver. Repeatable.
    #[arg(long = "lint-ignore", value_name = "CODE", value_delimiter = ',')]
    ignored: Vec<WarningCode>,
}

/// What follows the names of the checked files in the output.
struct Report {
    text: String,
    is_valid: bool,
    warnings: usize,
}

impl CheckConfig {
    pub(super) fn run(mut self) -> anyhow::Result<ExitCode> {
        let mut files = std::mem::take(&mut self.files);
        if files.is_empty() {
            if std::io::stdin().is_terminal() {
                bail!("no configuration to check: pass a file, or pipe one to standard input");
            }
            files.push(PathBuf::from("/dev/stdin"));
        }
        if let Some(file) = files.iter().find(|file| !file.exists()) {
            bail!("path '{}' does not exist", file.display());
        }

        let (mut failed, mut warnings) = (0, 0);
        // A `tocsin.yml` extends the other files.
        let is_tocsin = |file: &PathBuf| FileKind::of_file(file) == Some(FileKind::Tocsin);
        let is_one_config = self.lint || self.local_routes.is_some() || files.iter().any(is_tocsin);
        for files in files.chunks(if is_one_config { files.len() } else { 1 }) {
            let names: Vec<_> = files
                .iter()
                .chain(&self.local_routes)
                .map(|file| format!("'{}'", file.display()))
                .collect();
            print!("Checking {}", names.join(", "));
            let report = self.check(files);
            println!("{}", report.text);
            failed += if report.is_valid { 0 } else { files.len() };
            warnings += report.warnings;
        }

        if failed > 0 {
            bail!("failed to validate {failed} file(s)");
        }
        if self.lint && warnings > 0 {
            bail!("{warnings} warning(s): fix them, or pass --lint-ignore=CODE");
        }
        Ok(ExitCode::SUCCESS)
    }

    fn check(&self, files: &[PathBuf]) -> Report {
        let features = Features { matcher_mode: self.mode, ..Features::default() };
        let options = Options {
            config_files: files.to_vec(),
            local_routes: self.local_routes.clone(),
            features,
            expand_env: self.expand_env,
            skips_service_account: self.ignored.contains(&WarningCode::MissingFile),
            ..Options::default()
        };

        let CheckedConfig { config, mut warnings } = match daemon::check(&options) {
            Ok(checked) => checked,
            Err(error) => {
                let text = format!("  FAILED: {}\n", render_error(&error));
                return Report { text, is_valid: false, warnings: 0 };
            }
        };

        if self.lint {
            warnings.extend(config.lint(daemon::clock::now()));
        }
        if config.alertmanager.is_none() && config.prometheus.is_none() {
            // The files that deliver were not passed.
            warnings.retain(|warning| warning.code != WarningCode::NoDelivery);
        }
        warnings.retain(|warning| !self.ignored.contains(&warning.code));

        let mut text = "  SUCCESS\nFound:\n".to_owned();
        text.extend(config.prometheus.as_deref().map(prometheus_summary));
        text.extend(config.roots().map(alertmanager_summary));
        text.extend(
            config
                .tocsin
                .as_deref()
                .map(|file| tocsin_summary(file, config.forwards() && self.local_routes.is_none())),
        );
        text.extend(warnings.iter().map(|warning| format!(" - warning: {warning}\n")));
        if config.alertmanager.as_ref().is_some_and(|file| !file.templates.is_empty()) {
            text.push_str("  SUCCESS\n");
        }
        Report { text, is_valid: true, warnings: warnings.len() }
    }
}

/// Formats one error per line, or with source excerpts on a terminal.
fn render_error(error: &anyhow::Error) -> String {
    match error.downcast_ref::<ConfigError>() {
        Some(error) if std::io::stdout().is_terminal() => format!("\n{}", error.render(true)),
        _ => error.to_string(),
    }
}

fn alertmanager_summary(file: &AlertmanagerFile) -> String {
    format!(
        " - global config\n - route\n - {} inhibit rules\n - {} receivers\n - {} templates\n",
        file.inhibit_rules.len(),
        file.receivers.len(),
        file.templates.len()
    )
}

fn tocsin_summary(file: &TocsinFile, forwards: bool) -> String {
    let mut counts = format!(
        " - {} extra receivers\n - {} escalation rules\n - {} expected alerts\n",
        file.extra_receivers.len(),
        file.escalations.len(),
        file.expected_alerts.len()
    );
    if !file.receiver_tests.is_empty() {
        counts = format!("{counts} - {} receiver tests\n", file.receiver_tests.len());
    }
    if forwards && !file.escalations.is_empty() {
        format!("{counts} - note: {ESCALATION_IN_BACKUP}\n")
    } else {
        counts
    }
}

fn prometheus_summary(config: &PrometheusConfig) -> String {
    format!(
        " - {} external labels\n - {} alert relabelling rules\n - {} Alertmanager entries\n",
        config.external_labels.len(),
        config.alerting.alert_relabel_configs.rules().len(),
        config.alerting.alertmanagers.len()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(text: &str) -> (String, bool) {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("a.yml");
        std::fs::write(&file, text).unwrap();
        std::fs::write(directory.path().join("good.tmpl"), "{{ define \"mine\" }}x{{ end }}")
            .unwrap();
        std::fs::write(directory.path().join("bad.tmpl"), "{{ if }}").unwrap();
        let mode = MatcherMode::Fallback;
        let command = CheckConfig {
            files: Vec::new(),
            local_routes: None,
            expand_env: false,
            mode,
            lint: false,
            ignored: Vec::new(),
        };
        let Report { text, is_valid, .. } = command.check(&[file]);
        (text.replace(&format!("{}/", directory.path().display()), ""), is_valid)
    }

    #[test]
    fn prints_what_amtool_prints() {
        let receivers = "receivers: [{name: a, webhook_configs: [{url: 'http://x/'}]}, {name: b}]";
        let (output, is_valid) = report(&format!(
            "route: {{receiver: a}}\n{receivers}\ninhibit_rules: [null]\ntemplates: ['g*.tmpl', \
             none*]\n"
        ));
        let expected = "  SUCCESS\nFound:\n - global config\n - route\n - 1 inhibit rules\n - 2 receivers\n \
                        - 2 templates\n  SUCCESS\n";
        assert_eq!((output.as_str(), is_valid), (expected, true));
        let (output, is_valid) = report("route: {receiver: b}\nreceivers: [{name: a}]\n");
        let expected =
            "  FAILED: a.yml:1:19: route.receiver: undefined receiver \"b\" used in route\n";
        assert_eq!((output.as_str(), is_valid), (expected, false));
        let (output, is_valid) =
            report("route: {receiver: a}\nreceivers: [{name: a}]\ntemplates: ['*.tmpl']\n");
        let expected = "  FAILED: failed to parse templates: bad.tmpl: template: bad.tmpl:1: \
                        missing value for if\n";
        assert_eq!((output.as_str(), is_valid), (expected, false));
    }

    #[test]
    fn invalid_templates_cause_warnings_without_secrets() {
        let webhook = "{url: 'http://x/{{ hunter2', headers: {X-A: '{{ hunter2'}, payload: {a: \
                       ['{{ .B.. }}']}}";
        let others = "discord_configs: [{webhook_url: 'http://x/', username: '{{', title: '{{ \
                      template \"mine\" . }}'}], hipchat_configs: [{room_id: '{{ x }}', \
                      auth_token: x, from: '{{ template \"none\" }}'}], email_configs: [{to: a@x, \
                      from: b@x, smarthost: 'c:1', html: '{{ template \"none\" }}'}]";
        let (output, is_valid) = report(&format!(
            "route: {{receiver: a, labels: {{x: '{{{{ end }}}}'}}}}\nreceivers: [{{name: a, webhook_configs: [{webhook}], {others}}}]\n\
             templates: [good.tmpl]\n"
        ));
        assert!(is_valid && !output.contains("hunter2"), "{output}");
        let warnings: Vec<&str> = output.lines().filter(|line| line.contains("warning")).collect();
        insta::assert_snapshot!(warnings.join("\n"), @r#"
        - warning: a.yml:1:8: labels.x: template: :1: unexpected {{end}} [invalid-template]
        - warning: a.yml:2:41: receiver a/webhook[0]: headers.X-A: line 1 is not a template [invalid-template]
        - warning: a.yml:2:41: receiver a/webhook[0]: url: line 1 is not a template [invalid-template]
        - warning: a.yml:2:41: receiver a/webhook[0]: payload.a[0]: template: :1: unexpected <.> in operand [invalid-template]
        - warning: a.yml:2:332: receiver a/email[0]: html: html/template::1:12: no such template "none" [invalid-template]
        - warning: a.yml:2:247: receiver a/hipchat[0]: room_id: template: :1: function "x" not defined [invalid-template]
        - warning: a.yml:2:247: receiver a/hipchat[0]: from: template: :1:12: executing "" at <{{template "none"}}>: template "none" not defined [invalid-template]
        "#);
    }
}
