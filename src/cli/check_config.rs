//! `tocsin check-config`. For an `alertmanager.yml` the output matches `amtool check-config`,
//! except that it lists every error with its position.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::bail;
use clap::{Arg, Args};

use super::with_causes;
use crate::config::flags::Flags;
use crate::config::{
    AlertmanagerFile, ConfigError, FileKind, LoneFile, PrometheusConfig, TocsinFile, WarningCode,
};
use crate::daemon::{self, CheckedConfig, ESCALATION_IN_BACKUP};
use crate::flags::Options;
use crate::model::PathFlag;

/// These flags only say how to read a file, so they do not make several files one configuration.
const SYNTAX_FLAGS: [&str; 2] = ["config.expand-env", "enable-feature"];

#[derive(Debug, Args)]
#[command(mut_args = hide_server_flag)]
pub(super) struct CheckConfig {
    /// Files to check, as if each were a --config.file. With a tocsin.yml or a flag of the server,
    /// they are checked together. A discovery file or a web configuration is checked alone.
    /// Default: standard input.
    #[arg(value_name = "FILE", value_parser = PathFlag::NonEmpty)]
    files: Vec<PathBuf>,
    /// Check the files together, also look for surprising settings, and exit 1 on any warning.
    #[arg(long)]
    lint: bool,
    /// Do not report warnings with this code, such as unused-receiver. Repeatable.
    #[arg(long = "lint-ignore", value_name = "CODE", value_delimiter = ',')]
    ignored: Vec<WarningCode>,
    #[command(flatten)]
    _server: Options,
}

/// `tocsin --help` lists the server's flags. Only they have a heading.
fn hide_server_flag(flag: Arg) -> Arg {
    let is_server_flag = flag.get_help_heading().is_some();
    flag.hide(is_server_flag)
}

/// What follows the names of the checked files in the output.
struct Report {
    text: String,
    is_valid: bool,
    warnings: usize,
}

impl Report {
    fn failed(error: &anyhow::Error) -> Self {
        Self { text: format!("  FAILED: {}\n", render_error(error)), is_valid: false, warnings: 0 }
    }
}

impl CheckConfig {
    /// `flags` are the server's flags on the command line.
    pub(super) fn run(&self, flags: &Flags) -> anyhow::Result<ExitCode> {
        let has_setup = flags.names().any(|name| !SYNTAX_FLAGS.contains(&name));
        let mut files = self.files.clone();
        if files.is_empty() && !has_setup {
            if std::io::stdin().is_terminal() {
                bail!("no configuration to check: pass a file, or pipe one to standard input");
            }
            files.push(PathBuf::from("/dev/stdin"));
        }
        if let Some(file) = files.iter().find(|file| !file.exists()) {
            bail!("path '{}' does not exist", file.display());
        }

        let (mut failed, mut warnings) = (0, 0);
        let mut show = |files: &[PathBuf], report: Report| {
            let names = Vec::from_iter(files.iter().map(|file| format!(" '{}'", file.display())));
            println!("Checking{}{}", names.join(","), report.text);
            failed += if report.is_valid { 0 } else { files.len().max(1) };
            warnings += report.warnings;
        };

        files.retain(|file| {
            let Some(kind) = LoneFile::of_file(file) else { return true };
            show(std::slice::from_ref(file), check_alone(file, kind));
            false
        });

        // A `tocsin.yml` extends the other files.
        let is_tocsin = |file: &PathBuf| FileKind::of_file(file) == Some(FileKind::Tocsin);
        let is_one_config =
            has_setup || (self.lint && !files.is_empty()) || files.iter().any(is_tocsin);
        let configs = if is_one_config { vec![&files[..]] } else { files.chunks(1).collect() };
        for files in configs {
            let command_line = flags.clone().with_config_files(files);
            let given = command_line.config_files();
            match Options::from_command_line(command_line) {
                Ok(options) => {
                    let all = options.config.files.iter().chain(&options.config.local_routes);
                    show(&Vec::from_iter(all.cloned()), self.check(options));
                }
                Err(error) => show(&given, Report::failed(&error)),
            }
        }

        if failed > 0 {
            bail!("failed to validate {failed} file(s)");
        }
        if self.lint && warnings > 0 {
            bail!("{warnings} warning(s): fix them, or pass --lint-ignore=CODE");
        }
        Ok(ExitCode::SUCCESS)
    }

    fn check(&self, mut options: Options) -> Report {
        options.skips_service_account = self.ignored.contains(&WarningCode::MissingFile);
        let CheckedConfig { config, mut warnings } = match daemon::check(&options) {
            Ok(checked) => checked,
            Err(error) => return Report::failed(&error),
        };

        if self.lint {
            warnings.extend(config.lint(daemon::clock::now()));
        }
        if config.leading_root().is_none() && config.prometheus.is_none() {
            // The files that deliver were not passed.
            warnings.retain(|warning| warning.code != WarningCode::NoDelivery);
        }
        warnings.retain(|warning| !self.ignored.contains(&warning.code));

        let mut text = "  SUCCESS\nFound:\n".to_owned();
        text.extend(config.prometheus.as_deref().map(prometheus_summary));
        text.extend(config.roots().map(alertmanager_summary));
        text.extend(config.tocsin.as_deref().map(|file| {
            tocsin_summary(file, config.forwards() && options.config.local_routes.is_none())
        }));
        text.extend(warnings.iter().map(|warning| format!(" - warning: {warning}\n")));
        if config.leading_root().is_some_and(|file| !file.templates.is_empty()) {
            text.push_str("  SUCCESS\n");
        }
        Report { text, is_valid: true, warnings: warnings.len() }
    }
}

fn check_alone(file: &Path, kind: LoneFile) -> Report {
    match daemon::check_alone(file, kind) {
        Ok(()) => Report { text: "  SUCCESS\n".to_owned(), is_valid: true, warnings: 0 },
        Err(error) => Report::failed(&error),
    }
}

/// Formats one error per line, or with source excerpts on a terminal.
fn render_error(error: &anyhow::Error) -> String {
    match error.downcast_ref::<ConfigError>() {
        Some(error) if std::io::stdout().is_terminal() => format!("\n{}", error.render(true)),
        _ => with_causes(error),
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
        let command = CheckConfig {
            files: Vec::new(),
            lint: false,
            ignored: Vec::new(),
            _server: Options::default(),
        };
        let mut options = Options::default();
        options.config.files = vec![file];
        let Report { text, is_valid, .. } = command.check(options);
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
