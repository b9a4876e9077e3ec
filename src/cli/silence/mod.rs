//! `tocsin silence`, compatible with amtool.

mod add;
mod expire;
mod import;
mod query;
mod show;
mod update;

use std::process::ExitCode;

use anyhow::bail;
use clap::Subcommand;

pub(super) use add::user;

use crate::model::{ApiTime, parse_flag_duration};

#[derive(Debug, Subcommand)]
pub(super) enum Silence {
    /// List silences. Shows only unexpired ones by default.
    Query(query::Query),
    /// Create a silence.
    Add(add::Add),
    /// Expire silences.
    Expire(expire::Expire),
    /// Update silences.
    Update(update::Update),
    /// Import silences from JSON.
    Import(import::Import),
}

impl Silence {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        match self {
            Self::Query(query) => query.run(),
            Self::Add(add) => add.run(),
            Self::Expire(expire) => expire.run(),
            Self::Update(update) => update.run(),
            Self::Import(import) => import.run(),
        }
    }
}

/// The end of a silence that lasts for `duration`.
pub(super) fn end_after(start: ApiTime, duration: &str) -> anyhow::Result<ApiTime> {
    let duration = parse_flag_duration(duration)?;
    if duration.is_zero() {
        bail!("silence duration must be greater than 0");
    }
    Ok(ApiTime { at: start.at + duration, offset: start.offset })
}
