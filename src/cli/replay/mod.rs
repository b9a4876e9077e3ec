//! `tocsin replay`: the recorded past, lived through once more by another `alertmanager.yml`. What would have happened says
//! the engine that runs in earnest.

mod check;
mod differences;
mod life;
mod report;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::{Args, ValueEnum};

use self::check::Check;
use self::differences::{Difference, Kind, Side, differences};
use self::life::{BEFORE, Finder, Life};
use self::report::Comparison;
use super::day::{load, slowest};
use super::when::parse_ago;
use crate::history::{Recorded, Recording, Rules};
use crate::model::{LabelSet, printable};

/// Say what another alertmanager.yml would have changed in the recorded past.
///
/// Without --config.file it checks itself: the journal must bring what the history says. Exit code 1 if nobody would be
/// notified of an alert of which somebody was, or if the two differ.
#[derive(Debug, Args)]
pub(super) struct Replay {
    /// A copy of the history (tocsin history export), instead of that in --storage.path.
    #[arg(value_name = "FILE", requires = "new")]
    copy: Option<PathBuf>,
    /// The directory where tocsin keeps its data.
    #[arg(long = "storage.path", value_name = "DIR", default_value = "data/")]
    storage_path: PathBuf,
    /// The new alertmanager.yml.
    #[arg(long = "config.file", value_name = "FILE")]
    new: Option<PathBuf>,
    /// The alertmanager.yml of now, if it is not where the history says.
    #[arg(long = "old.file", value_name = "FILE")]
    old: Option<PathBuf>,
    /// For how long back, from the last that is recorded.
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = parse_ago, allow_hyphen_values = true)]
    since: Duration,
    /// Show every alert, and not one for each reason.
    #[arg(long)]
    all: bool,
    /// Print the result as JSON, with every alert.
    #[arg(long)]
    json: bool,
    /// Print the result as Markdown, for a comment on a pull request.
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
    /// What makes the exit code 1.
    #[arg(long, value_name = "WHAT", default_value = "lost")]
    fail_on: FailOn,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum FailOn {
    /// Nobody would be notified of an alert of which somebody was.
    Lost,
    /// Nothing does.
    None,
}

impl Replay {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let source = self.copy.as_ref().unwrap_or(&self.storage_path);
        let unreadable = || format!("no history in {}", source.display());
        let recording =
            Recording::open(self.copy.as_deref(), &self.storage_path).with_context(unreadable)?;
        let recorded = recording.last(self.since, BEFORE).with_context(unreadable)?;
        let found = match &self.new {
            Some(new) => compare(&recorded, &self.old(&recording, new)?, new)?,
            None => check(&recorded, source)?,
        };
        let shown = if self.json {
            format!("{}\n", found.json())
        } else {
            found.text(self.all, if self.markdown { report::markdown } else { report::plain })
        };
        print!("{}", printable(&shown));
        let fails = self.fail_on == FailOn::Lost
            && if self.new.is_some() { found.has(Kind::Lost) } else { !found.causes.is_empty() };
        Ok(if fails { ExitCode::FAILURE } else { ExitCode::SUCCESS })
    }

    /// The file of now.
    fn old(&self, recording: &Recording, new: &Path) -> anyhow::Result<PathBuf> {
        let (old, md5) = match &self.old {
            Some(file) => (file.clone(), None),
            None => recording.configuration()?.map(|(file, md5)| (file, Some(md5))).context(
                "the history names no alertmanager.yml: give the one of now with --old.file",
            )?,
        };
        if matches!((new.canonicalize(), old.canonicalize()), (Ok(new), Ok(old)) if new == old) {
            bail!(
                "{} is the file of now: give another one, or that of before with --old.file",
                old.display()
            );
        }
        md5.map_or(Ok(()), |md5| is_as_loaded(&old, &md5))?;
        Ok(old)
    }
}

/// A file that was edited and never loaded is not what decides now.
fn is_as_loaded(file: &Path, md5: &str) -> anyhow::Result<()> {
    let text = std::fs::read(file).with_context(|| file.display().to_string())?;
    if format!("{:x}", md5::compute(text)) != md5 {
        bail!(
            "{} has changed since tocsin loaded it: give the file of now with --old.file",
            file.display()
        );
    }
    Ok(())
}

/// What the new file would have changed.
fn compare<'a>(recorded: &'a Recorded, old: &Path, new: &Path) -> anyhow::Result<Comparison<'a>> {
    let finder = Finder::new(recorded);
    let files = [load(old)?, load(new)?];
    // Whoever waits at the end is notified: that it would be later is no reason to call an alert lost.
    let end =
        recorded.until + files.iter().map(|(_, plan)| slowest(plan)).max().unwrap_or_default();
    let sides = files.map(|(file, plan)| {
        let rules = Rules::new(&file);
        let life = Life::replayed(&finder, &plan, &rules, end);
        Side { plan, rules, life }
    });
    let causes = differences(recorded, &finder, sides.each_ref());
    Ok(comparison(recorded, &finder, sides.map(|side| side.life), causes, None))
}

/// What the replay brings otherwise than it was.
fn check<'a>(recorded: &'a Recorded, storage: &Path) -> anyhow::Result<Comparison<'a>> {
    static UNKNOWN: LazyLock<LabelSet> = LazyLock::new(LabelSet::default);
    let found = Check::of(recorded, storage)
        .with_context(|| format!("no journal in {}", storage.display()))?;
    let finder = Finder::new(recorded);
    let lives = [&found.recorded, &found.replayed].map(|sent| Life::of(&finder, sent));
    let unlike = found.unlike.iter().map(|(sent, is_recorded)| {
        let labels = sent.alerts.iter().find_map(|(alert, _)| finder.labels(*alert));
        Difference::unlike(sent, *is_recorded, labels.unwrap_or(&UNKNOWN))
    });
    let (lost, new): (Vec<_>, Vec<_>) =
        unlike.partition(|difference| difference.kind == Kind::Lost);
    let causes = [lost, new].into_iter().filter(|of_one| !of_one.is_empty()).collect();
    Ok(comparison(recorded, &finder, lives, causes, Some((found.same, found.unknown))))
}

fn comparison<'a>(
    recorded: &'a Recorded,
    finder: &Finder<'_>,
    lives: [Life; 2],
    causes: Vec<Vec<Difference<'a>>>,
    checked: Option<(usize, usize)>,
) -> Comparison<'a> {
    let counted = finder.counted(lives.each_ref());
    let nobody = lives
        .each_ref()
        .map(|life| counted.iter().filter(|place| life.fates[**place].notified.is_empty()).count());
    let is_same = causes.is_empty() && lives[0].digest == lives[1].digest;
    let notifications = lives.map(|life| life.notifications);
    Comparison { recorded, checked, is_same, alerts: counted.len(), nobody, notifications, causes }
}

#[cfg(test)]
mod tests;
