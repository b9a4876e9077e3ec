//! The help. `tocsin -h` and `tocsin help` fit one screen, and `--help` has every flag and command.

use std::ffi::OsString;
use std::path::Path;

use clap::Command;

use super::terminal::Screen;
use crate::flags::Options;

const INTRODUCTION: &str = "\
tocsin forwards alerts durably, and pages a backup when Alertmanager does not.
Start with `tocsin demo`. It needs no configuration, and pages no one.";

pub(super) const RECIPES: &str = "\
Forward alerts to discovered Alertmanagers (see prometheus.yml.example):
  tocsin --config.file=prometheus.yml --web.listen-address=unix:tocsin.sock
Page a backup, which fallback.yml names in Alertmanager's format:
  tocsin --prometheus.url=http://localhost:9090 --config.file=fallback.yml \\
    --delivery.pagers=pagerduty
Add 127.0.0.1:9095 to Prometheus's alerting.alertmanagers, reload it, and run:
  tocsin check --drill --wait=2m";

/// The short help has no room for this.
const CRON_RECIPE: &str = "\
Page when a cron job fails, through the tocsin at 127.0.0.1:9095 or TOCSIN_URL:
  tocsin alert-on-failure ExportFailed severity=critical -- export-orders";

const USAGE: &str = "Usage: tocsin [OPTIONS]\n       tocsin <COMMAND>";

const MAIN_COMMANDS: &str = "\
Commands:
  demo          Watch tocsin bridge an outage, and page a backup
  audit         Show whom each rule would notify, and which reach no one
  check         Check that a page would arrive, and show what to change
  explain       Find out why an alert did or did not page
  ack           Stop the repeat notifications of firing alerts
  silence       List, add and expire silences
  history       List past notifications
  report        Summarize the pages for an on-call review
  check-config  Validate configuration files and flags

Web UI: http://localhost:9095/. More: `tocsin help COMMAND`, `tocsin --help`.
";

/// The commands of `--help`, by job.
const GROUPS: [(&str, &[&str]); 4] = [
    (
        "Commands for setting up",
        &["demo", "audit", "check", "check-config", "notify", "completion"],
    ),
    ("Commands for forwarding", &["alert", "alert-on-failure", "queues", "rejected"]),
    ("Commands for being on call", &["explain", "ack", "unack", "silence", "history", "report"]),
    (
        "Commands for replacing Alertmanager (--config.file=alertmanager.yml)",
        &["config", "cluster", "template", "test", "replay", "compare"],
    ),
];

pub(super) const NO_CONFIGURATION: &str =
    "prometheus.yml: No such file or directory. Pass --config.file, or try `tocsin demo`.";

pub(super) fn short() -> String {
    format!("{INTRODUCTION}\n\n{RECIPES}\n\n{MAIN_COMMANDS}")
}

/// Lays out `tocsin --help`. clap cannot group commands, so this hides its list.
fn long(program: Command) -> String {
    let mut lines = Vec::new();
    for (heading, names) in GROUPS {
        lines.push(format!("\n{heading}:"));
        for command in names.iter().filter_map(|name| program.find_subcommand(name)) {
            let about = command.get_about().unwrap_or_default();
            lines.push(format!("  {:18}{about}", command.get_name()));
        }
    }

    let mut flags =
        program.mut_subcommands(|command| command.hide(true)).help_template("{all-args}");
    let commands = Screen::stdout().fit(&lines.join("\n"));
    let flags = flags.render_help();
    format!("{INTRODUCTION}\n\n{RECIPES}\n{CRON_RECIPE}\n\n{USAGE}\n{commands}\n{flags}")
}

/// The end of a command's help.
pub(super) fn examples(lines: &[&str]) -> String {
    format!("Examples:\n  {}", lines.join("\n  "))
}

/// Returns true if the server would fail for lack of the file that it reads by default.
pub(super) fn lacks_default_file(options: &Options) -> bool {
    let default = Path::new("prometheus.yml");
    options.config.files == [default] && matches!(default.try_exists(), Ok(false))
}

/// Returns the program's help if the arguments, which start with its name, ask for that.
pub(super) fn requested(arguments: &[OsString], program: fn() -> Command) -> Option<String> {
    match arguments {
        [_, word] if word == "-h" || word == "help" => Some(short()),
        [_, word] if word == "--help" => Some(long(program())),
        _ => None,
    }
}

/// Rewrites `tocsin help COMMAND` to `tocsin COMMAND --help`.
pub(super) fn expand(mut arguments: Vec<OsString>) -> Vec<OsString> {
    if arguments.get(1).is_some_and(|word| word == "help") {
        arguments.remove(1);
        arguments.push("--help".into());
    }
    arguments
}
