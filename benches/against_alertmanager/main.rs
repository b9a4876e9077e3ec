//! Compares the cost of the same workloads in tocsin and the real Alertmanager. The programs
//! alternate, and each figure is the median of five runs.
//!
//!     TOCSIN_PEERS=$(tests/peers.sh) \
//!         cargo bench --bench against_alertmanager [-- WORKLOAD… PROGRAM… --runs=N]
//!
//! [`WORKLOADS`] lists the workloads. The programs are `tocsin` (or the build in `TOCSIN_BINARY`),
//! `no-history` (the same with `--history.enabled=false`), `before` (the build in `TOCSIN_BEFORE`),
//! `floor` (see `floor.rs`) and `alertmanager`. By default, all that are available are measured.
//! CPU time and resident memory are the kernel's figures for the server process. The journal is in
//! the build directory, and every response waits for its sync.
//!
//! `--test` runs a hundredth of each workload once, to check that it works. `--gate` runs a fifth,
//! and fails if tocsin exceeds a limit or its allowed fraction of Alertmanager's figure; it needs
//! an idle machine. `instructions` counts instructions instead of time (see `instructions.rs`).

mod callgrind;
mod floor;
mod instructions;
mod mail;
mod mix;
mod notifying;
mod reading;
mod receiving;
#[path = "../support/mod.rs"]
mod support;
mod upstream;

use std::path::PathBuf;
use std::process::Command;

use support::{Server, Sink, real_alertmanager};

/// A root route that puts the alerts into a few large groups.
const ONE_ROUTE: &str = "group_by: [namespace]";

/// Runs a workload and returns its figures, or none if the program does not support it.
type Workload = fn(&Program, Size) -> Vec<Figure>;

const WORKLOADS: [(&str, Workload); 17] = [
    ("rest", receiving::rest),
    ("intake", receiving::intake),
    ("million", receiving::million),
    ("forwarding", receiving::forwarding),
    ("fallback", receiving::backup),
    ("page", notifying::page),
    ("groups", notifying::groups),
    ("few-groups", notifying::few_groups),
    ("routes", notifying::routes),
    ("slack", notifying::slack),
    ("email", notifying::email),
    ("silences", notifying::silences),
    ("slow-silences", notifying::slow_silences),
    ("inhibition", notifying::inhibition),
    ("list", reading::list),
    ("gzip", reading::gzip),
    ("refresh", reading::refresh),
];

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let has = |name: &str| arguments.iter().any(|argument| argument == name);
    if has("instructions") {
        return instructions::gate();
    }
    if let Some(address) =
        arguments.last().and_then(|last| last.strip_prefix("--web.listen-address="))
    {
        return floor::serve(address);
    }
    let size = if has("--test") {
        Size(100)
    } else if has("--gate") {
        Size(5)
    } else {
        Size(1)
    };
    let runs = arguments.iter().find_map(|argument| argument.strip_prefix("--runs=")?.parse().ok());
    let runs = runs.unwrap_or(if size.0 == 1 { 5 } else { 1 });
    let programs = selected(Program::all(), has);
    for (name, workload) in selected(WORKLOADS.to_vec(), has) {
        let mut results = vec![Vec::new(); programs.len()];
        for _run in 0..runs {
            for ((_, program), results) in programs.iter().zip(&mut results) {
                results.push(if program.supports(name) {
                    workload(program, size)
                } else {
                    Vec::new()
                });
            }
        }
        let medians: Vec<Vec<Figure>> = results.iter().map(|runs| medians(runs)).collect();
        print(name, &programs, &medians);
        if has("--gate") {
            assert!(
                matches!(programs[..], [("tocsin", _), .., ("alertmanager", _)]),
                "--gate needs both tocsin and alertmanager"
            );
            gate(&medians[0], &medians[medians.len() - 1]);
        }
    }
}

/// The entries that are named on the command line, or all if none is.
fn selected<T>(mut all: Vec<(&str, T)>, is_named: impl Fn(&str) -> bool) -> Vec<(&str, T)> {
    if all.iter().any(|(name, _)| is_named(name)) {
        all.retain(|(name, _)| is_named(name));
    }
    all
}

fn medians(runs: &[Vec<Figure>]) -> Vec<Figure> {
    let median = |index: usize| {
        let mut figures: Vec<Figure> = runs.iter().map(|run| run[index]).collect();
        figures.sort_by(|left, right| left.value.total_cmp(&right.value));
        figures[figures.len() / 2]
    };
    (0..runs[0].len()).map(median).collect()
}

fn print(workload: &str, programs: &[(&str, Program)], figures: &[Vec<Figure>]) {
    print!("\n{workload:<48}");
    programs.iter().for_each(|(name, _)| print!("{name:>14}"));
    for (index, figure) in figures[0].iter().enumerate() {
        print!("\n  {:<46}", figure.name);
        for figures in figures {
            print!(
                "{:>14}",
                figures.get(index).map(|figure| format!("{:.3}", figure.value)).unwrap_or_default()
            );
        }
    }
    println!();
}

fn gate(ours: &[Figure], theirs: &[Figure]) {
    for figure in ours {
        assert!(figure.value <= figure.limit, "{}: more than {}", figure.name, figure.limit);
    }
    for (ours, theirs) in ours.iter().zip(theirs) {
        let Some(share) = ours.share else { continue };
        assert!(
            ours.value <= share * theirs.value,
            "{}: more than {share} of Alertmanager's",
            ours.name
        );
    }
}

/// One measured value.
#[derive(Clone, Copy)]
struct Figure {
    name: &'static str,
    value: f64,
    /// The highest fraction of Alertmanager's figure that `--gate` accepts, even in a barely
    /// optimized build.
    share: Option<f64>,
    /// The highest value that `--gate` accepts.
    limit: f64,
}

impl Figure {
    fn new(name: &'static str, value: f64) -> Self {
        Self { name, value, share: None, limit: f64::INFINITY }
    }

    fn limited_to(self, limit: f64) -> Self {
        Self { limit, ..self }
    }

    fn at_most(self, share: f64) -> Self {
        Self { share: Some(share), ..self }
    }
}

/// The divisor that scales a workload down.
#[derive(Clone, Copy)]
struct Size(usize);

impl Size {
    fn of(self, full: usize) -> usize {
        (full / self.0).max(1)
    }

    fn seconds(self, full: usize) -> u64 {
        self.of(full) as u64
    }
}

enum Program {
    /// A binary and its flags.
    Tocsin(String, &'static [&'static str]),
    Floor,
    Alertmanager(PathBuf),
}

impl Program {
    fn all() -> Vec<(&'static str, Self)> {
        let mut all = vec![
            ("tocsin", Self::Tocsin(support::program(), &[])),
            ("no-history", Self::Tocsin(support::program(), &["--history.enabled=false"])),
        ];
        all.extend(
            std::env::var("TOCSIN_BEFORE").map(|program| ("before", Self::Tocsin(program, &[]))),
        );
        all.push(("floor", Self::Floor));
        all.extend(
            real_alertmanager().map(|program| ("alertmanager", Self::Alertmanager(program))),
        );
        all
    }

    fn supports(&self, workload: &str) -> bool {
        !matches!(self, Self::Floor) || floor::WORKLOADS.contains(&workload)
    }

    fn is_tocsin(&self) -> bool {
        matches!(self, Self::Tocsin(..))
    }

    fn start(&self, configuration: &str) -> Server {
        match self {
            Self::Tocsin(program, flags) => {
                Server::start(Command::new(program), configuration, flags)
            }
            Self::Floor => Server::start(
                Command::new(std::env::current_exe().expect("this bench")),
                configuration,
                &[],
            ),
            Self::Alertmanager(program) => Server::alertmanager(program, configuration),
        }
    }

    /// Starts with `route` in the root route and `more` at the top level. No group ever flushes.
    fn start_quiet(&self, route: &str, more: &str) -> Server {
        self.start(&configuration(
            &Sink::start(|_request| {}),
            &format!("group_wait: 10h, {route}"),
            more,
        ))
    }
}

/// A config whose only receiver is a webhook to the sink.
fn configuration(sink: &Sink, route: &str, more: &str) -> String {
    configuration_with(&webhook_to(sink), route, more)
}

fn webhook_to(sink: &Sink) -> String {
    format!("webhook_configs: [{{url: 'http://127.0.0.1:{}/', max_alerts: 1}}]", sink.port)
}

/// A config whose only receiver has this integration.
fn configuration_with(integration: &str, route: &str, more: &str) -> String {
    format!(
        "route: {{receiver: sink, repeat_interval: 12h, {route}}}\n{more}receivers:\n  - name: sink\n    \
         {integration}\n"
    )
}
