//! `tocsin alert`: amtool's subcommands, and `expire`.

mod add;
mod expire;
mod query;

use std::process::ExitCode;

use clap::Subcommand;

pub(super) use add::post_until;

use super::help;

#[derive(Debug, Subcommand)]
pub(super) enum Alert {
    /// List alerts. Shows only active ones by default.
    Query(query::Query),
    /// Add an alert.
    #[command(after_help = help::examples(&[
        "tocsin alert add ExportFailed severity=critical --end=+2h",
        "tocsin alert add ExportFailed severity=critical --end=-1m    # Resolve it",
    ]))]
    Add(add::Add),
    /// Resolve alerts by hand. An alert returns if its sender pushes it again.
    Expire(expire::Expire),
}

impl Alert {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        match self {
            Self::Query(query) => query.run(),
            Self::Add(add) => add.run(),
            Self::Expire(expire) => expire.run(),
        }
    }
}
