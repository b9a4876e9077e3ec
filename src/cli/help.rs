//! `tocsin -h` and `tocsin help`: one screen. clap's own help, `--help`, has every flag and command.

use std::ffi::OsString;
use std::path::Path;

use crate::daemon::Options;

pub(super) const SHORT: &str = "\
tocsin forwards and routes alerts, and pages you when Alertmanager does not.
Start with `tocsin audit`. It only reads, and needs no configuration.

Protect a Prometheus. fallback.yml names a backup, in Alertmanager's format:
  tocsin --prometheus.url=http://localhost:9090 --config.file=fallback.yml \\
    --delivery.pagers=pagerduty
Add 127.0.0.1:9095 to Prometheus's alerting.alertmanagers, reload it, and run:
  tocsin check --drill --wait=2m
Forward from a socket to discovered Alertmanagers (see prometheus.yml.example):
  tocsin --config.file=prometheus.yml --web.listen-address=unix:tocsin.sock

Commands:
  demo          Watch a pager break and tocsin page instead
  audit         Show whom each rule would notify, and which reach no one
  check         Check that a page would arrive, and show what to change
  explain       Find out why an alert did or did not page
  ack           Stop the repeat notifications of firing alerts
  silence       List, add and expire silences
  history       List past notifications
  report        Summarize the pages for an on-call review
  check-config  Validate configuration files

Web UI: http://localhost:9095/. More: `tocsin help COMMAND`, `tocsin --help`.
";

pub(super) const NO_CONFIGURATION: &str =
    "prometheus.yml: No such file or directory. Pass --config.file, or try `tocsin audit`.";

/// Returns true if the server would fail for lack of the file that it reads by default.
pub(super) fn lacks_default_file(options: &Options) -> bool {
    let default = Path::new("prometheus.yml");
    options.config_files == [default] && matches!(default.try_exists(), Ok(false))
}

/// Returns true if the arguments, which start with the program's name, ask for [`SHORT`].
pub(super) fn is_short(arguments: &[OsString]) -> bool {
    matches!(arguments, [_, word] if word == "-h" || word == "help")
}

/// Rewrites `tocsin help COMMAND` to `tocsin COMMAND --help`.
pub(super) fn expand(mut arguments: Vec<OsString>) -> Vec<OsString> {
    if arguments.get(1).is_some_and(|word| word == "help") {
        arguments.remove(1);
        arguments.push("--help".into());
    }
    arguments
}
