//! `tocsin replay`: runs the recorded history through the real engine with another
//! `alertmanager.yml`, and reports the differences.

mod differences;
mod files;
mod layout;
mod receivers;
mod report;
mod self_check;
mod simulation;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::LazyLock;

use anyhow::Context as _;
use clap::{Args, ValueEnum};

use self::differences::{Difference, Kind, Side, differences};
use self::files::ConfigFiles;
use self::receivers::changed_integrations;
use self::report::Comparison;
use self::self_check::SelfCheck;
use self::simulation::{FiringIndex, Simulation, WARM_UP};
use super::dry_run::{load, max_notify_delay};
use super::time::{Since, parse_since};
use crate::history::{HistoryReader, RecordedPeriod, Rules};
use crate::model::{EscalateWhen, LabelSet, PathFlag, Timestamp, printable};

/// Show how another alertmanager.yml would have changed past notifications.
///
/// Exits 1 if the new config drops an alert that the old one delivered.
///
/// Without --config.file, runs a self-check instead: it replays the journal and exits 1 unless that
/// reproduces exactly the notifications in the history.
#[derive(Debug, Args)]
pub(super) struct Replay {
    /// A file from `tocsin history export`, to use instead of the history in --storage.path.
    #[arg(value_name = "FILE", requires = "new", value_parser = PathFlag::NonEmpty)]
    copy: Option<PathBuf>,
    /// tocsin's data directory.
    #[arg(long = "storage.path", value_name = "DIR", default_value = "data/",
        value_parser = PathFlag::NonEmpty)]
    storage_path: PathBuf,
    /// The new alertmanager.yml or tocsin.yml. Repeat it for both. The other one is the baseline's.
    #[arg(long = "config.file", value_name = "FILE", value_parser = PathFlag::NonEmpty)]
    new: Vec<PathBuf>,
    /// The baseline alertmanager.yml. Repeat it to add a tocsin.yml. Default: the running config,
    /// at the paths recorded in the history.
    #[arg(long = "old.file", value_name = "FILE", value_parser = PathFlag::NonEmpty)]
    old: Vec<PathBuf>,
    /// Replace `${NAME}` in configuration values with that environment variable.
    #[arg(long = "config.expand-env")]
    expand_env: bool,
    /// Where to start: a time, or a duration before the last recorded event.
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = parse_since,
        allow_hyphen_values = true)]
    since: Since,
    /// List every affected alert, not just one per cause.
    #[arg(long)]
    all: bool,
    /// Print JSON, with every affected alert.
    #[arg(long)]
    json: bool,
    /// Print Markdown, for a pull request comment.
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
    /// When to exit 1.
    #[arg(long, value_name = "WHAT", default_value = "lost")]
    fail_on: FailOn,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum FailOn {
    /// When an alert would no longer be notified, or the self-check fails.
    Lost,
    /// Also when an alert would go to other receivers or integrations.
    Moved,
    /// On any difference, including timing and a receiver's settings.
    Changed,
    /// Never.
    None,
}

impl FailOn {
    fn applies_to(self, found: &Comparison<'_>) -> bool {
        match self {
            Self::None => false,
            _ if found.checked.is_some() => !found.causes.is_empty(),
            Self::Lost => found.has(Kind::Lost),
            Self::Moved => found.has(Kind::Lost) || found.has(Kind::Moved),
            Self::Changed => !found.is_same || !found.changed_integrations.is_empty(),
        }
    }
}

impl Replay {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let source = self.copy.as_ref().unwrap_or(&self.storage_path);
        let unreadable = || format!("no history in {}", source.display());
        let recording = HistoryReader::open(self.copy.as_deref(), &self.storage_path)
            .with_context(unreadable)?;

        let length = match self.since {
            Since::Ago(length) => length,
            Since::At(at) => {
                let until = recording.until().with_context(unreadable)?;
                until.since(Timestamp::from_unix_millis(at.as_millisecond()))
            }
        };
        let recorded = recording.last(length, WARM_UP).with_context(unreadable)?;

        let found = if self.new.is_empty() {
            check(&recorded, source)?
        } else {
            compare(&recorded, &files::select(&recording, &self.old, &self.new)?, self.expand_env)?
        };

        let shown = if self.json {
            format!("{}\n", found.json())
        } else if self.markdown {
            found.report(self.all).markdown()
        } else {
            found.report(self.all).plain()
        };
        print!("{}", printable(&shown));

        let fails = self.fail_on.applies_to(&found);
        Ok(if fails { ExitCode::FAILURE } else { ExitCode::SUCCESS })
    }
}

/// Simulates both configurations and compares the results.
fn compare<'a>(
    recorded: &'a RecordedPeriod,
    [old, new]: &[ConfigFiles; 2],
    expand_env: bool,
) -> anyhow::Result<Comparison<'a>> {
    let firings = FiringIndex::new(recorded);
    let load = |files: &ConfigFiles| load(&files.alertmanager, &files.tocsin, expand_env);
    let files = [load(old)?, load(new)?].map(|(file, plan, _)| (file, plan));
    let mut escalations = files.iter().flat_map(|(_, plan)| &plan.definition().escalations);
    let has_undelivered_rules = escalations.any(|rule| rule.when == EscalateWhen::Undelivered);
    // Run past the recorded period, so that an alert still in `group_wait` does not count as lost.
    let end = recorded.until
        + files.iter().map(|(_, plan)| max_notify_delay(plan)).max().unwrap_or_default();
    let changed_integrations = changed_integrations(&files[0].0, &files[1].0);
    let sides = files.map(|(file, plan)| {
        let rules = Rules::new(&file);
        let simulation = Simulation::replayed(&firings, &plan, &rules, end);
        Side { plan, rules, simulation }
    });
    let causes = differences(recorded, &firings, sides.each_ref());
    let found = comparison(recorded, &firings, sides.map(|side| side.simulation), causes, None);
    Ok(Comparison { changed_integrations, has_undelivered_rules, ..found })
}

/// Compares a replay of the journal with the history.
fn check<'a>(recorded: &'a RecordedPeriod, storage: &Path) -> anyhow::Result<Comparison<'a>> {
    static UNKNOWN: LazyLock<LabelSet> = LazyLock::new(LabelSet::default);
    let found = SelfCheck::of(recorded, storage)
        .with_context(|| format!("no journal in {}", storage.display()))?;
    let firings = FiringIndex::new(recorded);
    let simulations = [&found.recorded, &found.replayed].map(|sent| Simulation::of(&firings, sent));
    let mismatch = found.mismatch.iter().map(|(sent, is_recorded)| {
        let labels = sent.alerts.iter().find_map(|(alert, _)| firings.labels(*alert));
        Difference::mismatch(sent, *is_recorded, labels.unwrap_or(&UNKNOWN))
    });
    let (lost, new): (Vec<_>, Vec<_>) =
        mismatch.partition(|difference| difference.kind == Kind::Lost);
    let causes = [lost, new].into_iter().filter(|group| !group.is_empty()).collect();
    Ok(comparison(recorded, &firings, simulations, causes, Some((found.same, found.unknown))))
}

fn comparison<'a>(
    recorded: &'a RecordedPeriod,
    firings: &FiringIndex<'_>,
    simulations: [Simulation; 2],
    causes: Vec<Vec<Difference<'a>>>,
    checked: Option<(usize, usize)>,
) -> Comparison<'a> {
    let counted = firings.counted(simulations.each_ref());
    let unnotified = simulations.each_ref().map(|simulation| {
        counted.iter().filter(|index| simulation.outcomes[**index].notified.is_empty()).count()
    });
    let is_same = causes.is_empty() && simulations[0].digest == simulations[1].digest;
    let notifications = simulations.map(|simulation| simulation.notifications);
    Comparison {
        recorded,
        checked,
        is_same,
        alerts: counted.len(),
        unnotified,
        notifications,
        causes,
        changed_integrations: Vec::new(),
        has_undelivered_rules: false,
    }
}

#[cfg(test)]
mod tests;
