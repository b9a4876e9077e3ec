//! The command line. `tocsin` without a command runs the server. Flags keep the names that
//! Prometheus and Alertmanager use.

/// Replaces the standard macro, which panics on a closed pipe, with one that exits quietly.
macro_rules! print {
    ($($text:tt)*) => { $crate::cli::print(format_args!($($text)*)) };
}

macro_rules! println {
    ($($text:tt)*) => { $crate::cli::print(format_args!("{}\n", format_args!($($text)*))) };
}

mod ack;
mod alert;
mod alert_on_failure;
mod amtool;
mod audit;
mod check;
mod check_config;
mod cluster;
mod compare;
mod completion;
mod config;
mod connection;
mod demo;
mod dry_run;
mod explain;
mod help;
mod hints;
mod history;
mod markdown;
mod notify_test;
mod queues;
mod rejected;
mod replay;
mod report;
mod rule_table;
mod selector;
mod silence;
mod template_render;
mod terminal;
mod test;
mod time;
mod unack;

use std::ffi::OsString;
use std::fmt;
use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;

use clap::error::{ContextKind, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use self::alert_on_failure::AlertOnFailure;
use crate::config::flags::Flags;
use crate::flags::{self, Options};
use crate::model::printable;
use crate::server;

/// A Prometheus-side notifier sidecar. It forwards alerts durably to every Alertmanager, and pages
/// a backup when Alertmanager does not. It can also notify receivers in Alertmanager's place.
#[derive(Debug, Parser)]
#[command(
    name = "tocsin",
    version,
    args_conflicts_with_subcommands = true,
    disable_help_subcommand = true
)]
#[command(after_help = help::RECIPES)]
pub struct CommandLine {
    #[command(flatten)]
    options: Options,
    #[command(subcommand)]
    command: Option<Command>,
}

// A command without a doc comment here takes its help from its argument struct.
#[derive(Debug, Subcommand)]
enum Command {
    /// Watch tocsin forward through an outage, and page a backup when a pager breaks.
    ///
    /// Everything runs in one process on loopback. A simulated day takes five minutes and repeats
    /// until Ctrl-C, and the demo deletes its files afterwards. If standard input is not a
    /// terminal, it exits 0 once the backup has been paged, or 1 after two minutes.
    #[command(after_help = help::examples(&["tocsin demo", "tocsin demo --write=my-setup"]))]
    Demo(demo::Demo),
    #[command(after_help = help::examples(&[
        "tocsin audit --prometheus.url=http://localhost:9090",
        "tocsin audit --delivery.pagers=pagerduty --delivery.must-page=severity=critical",
    ]))]
    Audit(audit::Audit),
    #[command(after_help = help::examples(&[
        "tocsin check --drill --wait=2m",
        "tocsin check --tocsin.url=unix:tocsin.sock",
    ]))]
    Check(check::Check),
    /// Validate configuration files and flags exactly as startup and reload do.
    ///
    /// It accepts every flag of the server, and follows the `flags` of a tocsin.yml to the other
    /// files. It binds no port, opens no storage and sends nothing.
    #[command(after_help = help::examples(&[
        "tocsin check-config /etc/tocsin/tocsin.yml",
        "tocsin check-config prometheus.yml fallback.yml --delivery.pagers=pagerduty",
        "tocsin check-config --lint fallback.yml",
    ]))]
    CheckConfig(Box<check_config::CheckConfig>),
    /// List, add and resolve alerts (amtool-compatible).
    #[command(subcommand)]
    Alert(alert::Alert),
    #[command(after_help = help::examples(&[
        "tocsin alert-on-failure ExportFailed severity=critical -- timeout -v -k 1m 1h export-orders",
        "tocsin alert-on-failure DumpFailed -- PGHOST=db-1 bash -o pipefail -c 'pg_dump | gzip >dump.gz'",
    ]))]
    AlertOnFailure(AlertOnFailure),
    #[command(after_help = help::examples(&["tocsin ack DiskFull instance=db1 --for=2h"]))]
    Ack(ack::Ack),
    Unack(unack::Unack),
    /// List, add, update and expire silences (amtool-compatible).
    #[command(subcommand)]
    #[command(after_help = help::examples(&[
        "tocsin silence add DiskFull instance=db1 --duration=2h --comment=Resizing",
        "tocsin silence query DiskFull",
    ]))]
    Silence(silence::Silence),
    /// Show the running configuration and test its routes (amtool-compatible).
    #[command(subcommand)]
    Config(config::Config),
    /// Show the cluster's status (amtool-compatible).
    #[command(subcommand)]
    Cluster(cluster::Cluster),
    /// Show each Alertmanager's queue, last response and rejected alerts.
    Queues(queues::Queues),
    Rejected(rejected::Rejected),
    #[command(after_help = help::examples(&["tocsin explain DiskFull instance=db1 --at=03:12"]))]
    Explain(explain::Explain),
    #[command(after_help = help::examples(&[
        "tocsin history --failed",
        "tocsin history DiskFull --since=7d",
    ]))]
    History(history::History),
    #[command(after_help = help::examples(&["tocsin report --since=14d --markdown"]))]
    Report(report::Report),
    Compare(compare::Compare),
    /// Send test notifications.
    #[command(subcommand)]
    Notify(notify_test::Notify),
    Test(test::Test),
    Replay(replay::Replay),
    /// Render notification templates.
    #[command(subcommand)]
    Template(template_render::Template),
    Completion(completion::Completion),
}

/// The full command definition, for the man pages and the tests.
#[cfg(feature = "internals")]
pub fn command() -> clap::Command {
    CommandLine::command()
}

/// Runs the program and returns its exit code. The first of `arguments` is the program name.
///
/// As in Prometheus, a usage error exits with 2 and any other failure with 1. The amtool-compatible
/// commands use 1 for both, and `explain` and `compare` use 2 for both. `audit` fails with 3.
pub fn run(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let arguments = Vec::from_iter(arguments);
    if let Some(command) = AlertOnFailure::recognize(&arguments) {
        return command.run();
    }

    let arguments: Vec<OsString> = expand_negations(arguments).collect();
    if let Some(help) = help::requested(&arguments, CommandLine::command) {
        print!("{help}");
        return ExitCode::SUCCESS;
    }

    let arguments = match amtool::normalise(help::expand(arguments), CommandLine::command) {
        Ok(arguments) => arguments,
        Err(error) => {
            eprintln!("tocsin: {error}");
            return ExitCode::FAILURE;
        }
    };

    let is_bare = arguments.len() == 1;
    let usage_exit_code = if amtool::is_command(&arguments) { 1 } else { 2 };
    let command_line = match parse(arguments) {
        Ok(command_line) => command_line,
        Err(error) => {
            // Fails only if the output is closed.
            drop(error.print());
            return ExitCode::from(if error.use_stderr() { usage_exit_code } else { 0 });
        }
    };

    // These reserve 1 for a verdict.
    let failure = match command_line.command {
        Some(Command::Explain(_) | Command::Compare(_)) => 2,
        Some(Command::Audit(_)) => 3,
        _ => 1,
    };
    match dispatch(command_line, is_bare) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("tocsin: {}", printable(&with_causes(&error)));
            ExitCode::from(failure)
        }
    }
}

/// `is_bare` means that there were no arguments.
fn dispatch(command_line: CommandLine, is_bare: bool) -> anyhow::Result<ExitCode> {
    match command_line.command {
        None if is_bare && help::lacks_default_file(&command_line.options) => {
            eprintln!("{}", help::short());
            Err(anyhow::anyhow!(help::NO_CONFIGURATION))
        }
        None => server::run(command_line.options.sources.command_line),
        Some(Command::Demo(command)) => command.run(),
        Some(Command::Audit(command)) => command.run(),
        Some(Command::Check(command)) => command.run(),
        Some(Command::CheckConfig(command)) => {
            command.run(&command_line.options.sources.command_line)
        }
        Some(Command::Alert(command)) => command.run(),
        Some(Command::AlertOnFailure(command)) => Ok(command.run()),
        Some(Command::Ack(command)) => command.run(),
        Some(Command::Unack(command)) => command.run(),
        Some(Command::Silence(command)) => command.run(),
        Some(Command::Config(command)) => command.run(),
        Some(Command::Cluster(command)) => command.run(),
        Some(Command::Queues(command)) => command.run(),
        Some(Command::Rejected(command)) => command.run(),
        Some(Command::Explain(command)) => command.run(),
        Some(Command::History(command)) => command.run(),
        Some(Command::Report(command)) => command.run(),
        Some(Command::Compare(command)) => command.run(),
        Some(Command::Notify(command)) => command.run(),
        Some(Command::Test(command)) => command.run(),
        Some(Command::Replay(command)) => command.run(),
        Some(Command::Template(command)) => command.run(),
        Some(Command::Completion(command)) => command.run(CommandLine::command()),
    }
}

/// The exit code that shells report for a process killed by SIGPIPE.
const SIGPIPE_EXIT_CODE: i32 = 141;

/// Writes to standard output.
fn print(text: fmt::Arguments<'_>) {
    exit_unless_written(std::io::stdout().write_fmt(text));
}

#[expect(clippy::exit, reason = "a command cannot continue without its output")]
fn exit_unless_written(result: std::io::Result<()>) {
    match result {
        Ok(()) => {}
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => {
            std::process::exit(SIGPIPE_EXIT_CODE)
        }
        Err(error) => {
            eprintln!("tocsin: cannot write to standard output: {error}");
            std::process::exit(1);
        }
    }
}

fn parse(arguments: Vec<OsString>) -> Result<CommandLine, clap::Error> {
    let program = arguments.first().and_then(|path| Path::new(path).file_name()?.to_str());
    let mut command = command_named(program.unwrap_or_default());
    let parsed = command.try_get_matches_from_mut(&arguments);
    let mut matches = parsed.map_err(|error| match hints::unknown_flag(&arguments, &error) {
        Some(message) => clap::Error::raw(ErrorKind::UnknownArgument, message),
        None => name_stray_word(&mut command, error),
    })?;
    reject_ignored_flags(&mut command, &matches)?;

    // The server and `check-config` parse their flags again, together with those of a `tocsin.yml`.
    let with_flags = matches.subcommand_matches("check-config").unwrap_or(&matches);
    let given = Flags::given(&flags::definition(), with_flags);
    let mut command_line = CommandLine::from_arg_matches_mut(&mut matches)
        .map_err(|error| error.format(&mut command))?;
    let options = &mut command_line.options;
    let is_server = command_line.command.is_none();
    // The default file depends on the program's name.
    options.sources.command_line = if is_server && given.config_files().is_empty() {
        given.with_config_files(&options.config.files)
    } else {
        given
    };
    Ok(command_line)
}

/// After a flag, clap calls any word a subcommand, such as the `#` of a comment inside `ARGS`.
fn name_stray_word(command: &mut clap::Command, error: clap::Error) -> clap::Error {
    match error.get(ContextKind::InvalidSubcommand).map(ToString::to_string) {
        Some(word)
            if error.kind() == ErrorKind::ArgumentConflict
                && command.find_subcommand(&word).is_none() =>
        {
            command.error(ErrorKind::UnknownArgument, format!("unexpected argument '{word}' found"))
        }
        _ => error,
    }
}

/// The command definition for a program name. Under Alertmanager's names, tocsin has their
/// defaults, and `amtool` never starts a server.
fn command_named(program: &str) -> clap::Command {
    let command = CommandLine::command();
    match program {
        "alertmanager" => {
            command.mut_arg("config_files", |flag| flag.default_value("alertmanager.yml"))
        }
        "amtool" => command.subcommand_required(true).arg_required_else_help(true),
        _ => command,
    }
}

/// Rejects a flag that precedes a subcommand which would ignore it.
fn reject_ignored_flags(
    command: &mut clap::Command,
    matches: &ArgMatches,
) -> Result<(), clap::Error> {
    let Some((name, sub_matches)) = matches.subcommand() else { return Ok(()) };
    let is_given = |id: &str| matches.value_source(id) == Some(ValueSource::CommandLine);
    let is_ignored =
        |argument: &&Arg| !argument.is_global_set() && is_given(argument.get_id().as_str());
    let ignored = command.get_arguments().find(is_ignored).map(ToString::to_string);
    if let Some(ignored) = ignored {
        let message = format!("'{ignored}' cannot be used with the subcommand '{name}'");
        return Err(command.error(ErrorKind::ArgumentConflict, message));
    }
    command
        .find_subcommand_mut(name)
        .map_or(Ok(()), |command| reject_ignored_flags(command, sub_matches))
}

/// Formats an error with its causes, skipping those that the message already ends with.
fn with_causes(error: &anyhow::Error) -> String {
    let mut message = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        if !message.ends_with(&cause) {
            message.push_str(": ");
            message.push_str(&cause);
        }
    }
    message
}

/// Rewrites `--no-FLAG` to `--FLAG=false`, as Kingpin (Prometheus's flag parser) does.
fn expand_negations(
    arguments: impl IntoIterator<Item = OsString>,
) -> impl Iterator<Item = OsString> {
    arguments.into_iter().map(|argument| {
        match argument.to_str().and_then(|text| text.strip_prefix("--no-")) {
            Some(switch)
                if flags::BOOLEAN_FLAGS.contains(&switch)
                    || amtool::BOOLEAN_FLAGS.contains(&switch) =>
            {
                format!("--{switch}=false").into()
            }
            _ => argument,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::flags::is_path;
    use crate::daemon::TemplateFileError;

    fn parse(arguments: &[&str]) -> Result<CommandLine, clap::Error> {
        let all = std::iter::once("tocsin").chain(arguments.iter().copied()).map(OsString::from);
        super::parse(expand_negations(all).collect())
    }

    #[test]
    fn a_flag_before_a_subcommand_is_used_or_rejected() {
        let retry = parse(&["rejected", "--tocsin.url=http://a", "retry", "Disk"]).unwrap();
        assert!(
            format!("{retry:?}")
                .contains(r#"Retry(Selection { connection: Connection { url: "http://a""#),
            "{retry:?}"
        );
        let show =
            format!("{:?}", parse(&["history", "--tocsin.url=http://a", "show", "57"]).unwrap());
        assert!(show.contains(r#"Show { connection: Connection { url: "http://a""#), "{show}");
        for ignored in
            [["rejected", "--json", "retry", "Disk"], ["history", "--since=1h", "show", "57"]]
        {
            let error = parse(&ignored).unwrap_err().to_string();
            assert!(
                error.contains("cannot be used with the subcommand")
                    && error.contains(ignored[1].split('=').next().unwrap()),
                "{error}"
            );
        }
        assert!(parse(&["history", "--since=1h", "Disk"]).is_ok());
    }

    #[test]
    fn a_cause_is_named_once() {
        let missing = || std::io::Error::other("no such file");
        let message = TemplateFileError::Read { path: "a.tmpl".into(), source: missing() };
        assert_eq!(with_causes(&message.into()), "a.tmpl: no such file");
        assert_eq!(
            with_causes(&anyhow::Error::new(missing()).context("b.tmpl")),
            "b.tmpl: no such file"
        );
    }

    #[test]
    fn every_flag_is_consistent() {
        CommandLine::command().debug_assert();
        for switch in flags::BOOLEAN_FLAGS {
            assert!(
                CommandLine::command()
                    .get_arguments()
                    .any(|argument| argument.get_long() == Some(switch)),
                "{switch} is not a flag"
            );
        }
    }

    #[test]
    fn every_path_flag_rejects_a_url_without_quoting_it() {
        let (mut commands, mut tried) = (vec![CommandLine::command()], 0);
        while let Some(command) = commands.pop() {
            for flag in command.get_arguments().filter(|flag| is_path(flag)) {
                let prefix = flag.get_long().map(|name| format!("--{name}=")).unwrap_or_default();
                let arguments = ["tocsin".to_owned(), format!("{prefix}https://a/hunter2")];
                let error =
                    command.clone().try_get_matches_from(arguments).unwrap_err().to_string();

                assert!(error.contains("must be a path, not a URL"), "{command} {prefix}: {error}");
                assert!(!error.contains("hunter2"), "{error}");
                tried += 1;
            }
            commands.extend(command.get_subcommands().cloned());
        }
        assert!(tried > 20, "{tried}");
    }

    #[test]
    fn the_long_help_lists_each_command_once() {
        let arguments = ["tocsin", "--help"].map(OsString::from);
        let help = help::requested(&arguments, CommandLine::command).unwrap();
        for command in CommandLine::command().get_subcommands() {
            assert_eq!(help.matches(&format!("\n  {command} ")).count(), 1, "{command}");
        }
    }

    #[test]
    fn each_main_command_has_valid_examples_and_its_own_flags_first() {
        let short = help::short();
        let listed = short.split_once("Commands:\n").unwrap().1.lines();
        let commands = listed.map_while(|line| line.split_whitespace().next());
        for command in commands.chain(["alert add"]) {
            let arguments = Vec::from_iter(command.split(' ').chain(["--help"]));
            let help = parse(&arguments).unwrap_err().to_string();
            let (own_flags, _) = help.split_once("--help").unwrap();
            assert!(!own_flags.contains("--timeout <"), "{help}");

            let (_, examples) = help.split_once("Examples:\n").expect(command);
            for example in examples.split("  tocsin ").skip(1) {
                let words = example.split_whitespace().take_while(|word| *word != "#");
                assert!(example.starts_with(command), "{example}");
                parse(&Vec::from_iter(words)).expect(example);
            }
        }
    }

    #[test]
    fn switches_are_negated_as_kingpin_does() {
        let drains = |arguments: &[&str]| parse(arguments).unwrap().options.forwarding.drain;
        assert!(drains(&[]));
        assert!(!drains(&["--no-alertmanager.drain-notification-queue-on-shutdown"]));
        assert!(!drains(&["--alertmanager.drain-notification-queue-on-shutdown=false"]));
        assert!(drains(&["--alertmanager.drain-notification-queue-on-shutdown"]));
    }

    #[test]
    fn lists_add_up_and_the_last_single_value_wins() {
        let lists = parse(&["--web.listen-address=:1", "--web.listen-address", "unix:/tmp/s"]);
        assert_eq!(lists.unwrap().options.web.listen_addresses.len(), 2);
        assert_eq!(parse(&["--alerts.max=1", "--alerts.max=2"]).unwrap().options.alerts.max, 2);
        assert!(parse(&["--log.level=loud"]).is_err());
        assert!(parse(&["--no-such"]).is_err());
    }
}
