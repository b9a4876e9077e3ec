//! Builds the options from the command line and the key `flags`, with one definition for both.

mod ignored;
#[cfg(test)]
mod tests;

use anyhow::Context as _;
use clap::{Args as _, Command, FromArgMatches as _};

pub(super) use self::ignored::ConnectFlags;
use super::Options;
use crate::config::flags::{FlagSources, Flags, reason};

/// The server's flags, without the commands.
pub(crate) fn definition() -> Command {
    Options::augment_args(Command::new("tocsin").no_binary_name(true).disable_help_flag(true))
}

impl Options {
    /// The options that a startup with this command line would have now. This blocks.
    pub(crate) fn from_command_line(command_line: Flags) -> anyhow::Result<Self> {
        let definition = definition();
        let sources = FlagSources::read(&definition, command_line)?;

        // Each value is valid, but two flags may conflict.
        let parsed = definition.try_get_matches_from(sources.arguments());
        let parsed = parsed.and_then(|matches| Self::from_arg_matches(&matches));
        let options = parsed.map_err(|error| anyhow::anyhow!(reason(&error)));
        let options = options.and_then(Self::normalized);
        let options = match &sources.file {
            Some(file) => options.with_context(|| format!("{}: flags", file.display()))?,
            None => options?,
        };
        Ok(Self { sources, ..options })
    }
}
