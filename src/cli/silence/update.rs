//! `tocsin silence update`.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;

use super::end_after;
use super::show::render;
use crate::cli::amtool::Amtool;
use crate::cli::time::parse_api_time;
use crate::model::{ApiTime, GettableSilence, PostableSilence, printable, printable_line};

#[derive(Debug, Args)]
pub(in crate::cli) struct Update {
    #[command(flatten)]
    amtool: Amtool,
    /// IDs of the silences to update.
    #[arg(value_name = "ID")]
    ids: Vec<String>,
    /// Print only IDs.
    #[arg(short, long)]
    quiet: bool,
    /// New duration, counted from the silence's start.
    #[arg(short, long, value_name = "DURATION", default_value = "")]
    duration: String,
    /// New start time: 22:00, +2h or 2026-12-17T22:00:00Z.
    #[arg(long, value_name = "TIME", value_parser = parse_api_time, allow_hyphen_values = true)]
    start: Option<ApiTime>,
    /// New end time, written like --start. Overrides --duration.
    #[arg(long, value_name = "TIME", value_parser = parse_api_time, allow_hyphen_values = true)]
    end: Option<ApiTime>,
    /// New comment.
    #[arg(short, long, value_name = "TEXT", default_value = "")]
    comment: String,
}

impl Update {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        if self.ids.is_empty() {
            bail!("no silence IDs specified");
        }
        self.amtool.run(async |client| {
            let mut updated = Vec::with_capacity(self.ids.len());
            for id in &self.ids {
                let mut silence = client.silence(id).await?;
                self.change(&mut silence)?;
                let (id, warning) = client.set_silence(&PostableSilence::from(&silence)).await?;
                if let Some(warning) = warning {
                    eprintln!("{}", printable_line(&warning));
                }
                updated.push(GettableSilence { id, note: None, ..silence });
            }
            if self.quiet {
                updated.iter().for_each(|silence| println!("{}", printable(&silence.id)));
            } else {
                print!("{}", printable(&render(updated, &self.amtool)?));
            }
            Ok(ExitCode::SUCCESS)
        })
    }

    fn change(&self, silence: &mut GettableSilence) -> anyhow::Result<()> {
        if let Some(start) = self.start {
            silence.starts_at = start;
        }
        if let Some(end) = self.end {
            silence.ends_at = end;
        } else if !self.duration.is_empty() {
            silence.ends_at = end_after(silence.starts_at, &self.duration)?;
        }
        if silence.starts_at.at > silence.ends_at.at {
            bail!("silence cannot start after it ends");
        }
        if !self.comment.is_empty() {
            silence.comment.clone_from(&self.comment);
        }
        Ok(())
    }
}
