//! `tocsin silence query`.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use super::show::render;
use crate::cli::amtool::{Amtool, Output};
use crate::cli::hints;
use crate::cli::selector::{filters, selector_in};
use crate::model::{
    GettableSilence, Matchers, Timestamp, format_duration, parse_flag_duration, printable,
};
use crate::net::clock::now;

#[derive(Debug, Args)]
pub(in crate::cli) struct Query {
    #[command(flatten)]
    amtool: Amtool,
    /// Matchers that a silence must contain. A bare first value is an alert name.
    #[arg(value_name = "MATCHER")]
    matchers: Vec<String>,
    /// Show expired silences instead.
    #[arg(long)]
    expired: bool,
    /// Print only IDs.
    #[arg(short, long)]
    quiet: bool,
    /// Only silences by this creator.
    #[arg(long = "created-by", value_name = "NAME", default_value = "")]
    created_by: String,
    /// Only the silence with this ID.
    #[arg(long, value_name = "ID", default_value = "")]
    id: String,
    /// Only silences that end within this duration or, with --expired, ended within it. 0s means no
    /// limit.
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = parse_flag_duration)]
    within: Duration,
}

impl Query {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let matchers = selector_in(self.amtool.mode, &self.matchers)
            .map_err(|error| hints::selector_error("silence", &self.matchers, error))?;
        self.amtool.run(async |client| {
            let now = now();
            let mut silences = client.silences(&filters(&matchers)).await?;
            silences.retain(|silence| self.wants(silence, now));

            if silences.is_empty() && !self.quiet && self.amtool.output != Output::Json {
                self.note_no_match(&matchers);
            }
            if self.quiet {
                silences.iter().for_each(|silence| println!("{}", printable(&silence.id)));
            } else {
                print!("{}", printable(&render(silences, &self.amtool)?));
            }
            Ok(ExitCode::SUCCESS)
        })
    }

    fn note_no_match(&self, matchers: &Matchers) {
        let what = if self.expired { "expired silence" } else { "active or pending silence" };
        let within =
            if self.within.is_zero() { String::new() } else { format_duration(self.within) };
        let flags = [("created-by", &*self.created_by), ("id", &*self.id), ("within", &*within)];
        hints::note_no_match(what, matchers, &flags);
        hints::note_subcommand("silence", &self.matchers);
    }

    fn wants(&self, silence: &GettableSilence, now: Timestamp) -> bool {
        let ends_at = silence.ends_at.at;
        let in_time = if self.expired {
            ends_at <= now && (self.within.is_zero() || ends_at >= now - self.within)
        } else {
            ends_at >= now && (self.within.is_zero() || ends_at <= now + self.within)
        };
        in_time
            && (self.created_by.is_empty() || silence.created_by == self.created_by)
            && (self.id.is_empty() || silence.id == self.id)
    }
}
