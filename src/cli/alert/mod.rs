//! `tocsin alert`: amtool's subcommands, and `expire`.

mod add;
mod expire;
mod query;

use std::process::ExitCode;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(super) enum Alert {
    /// Show alerts, by default those that are notified.
    Query(query::Query),
    /// Add an alert.
    Add(add::Add),
    /// Resolve alerts, as their rule engine would. One that still fires there is back with its next
    /// repeat.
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
