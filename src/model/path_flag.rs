//! Parses the value of every flag that names a file or a directory.

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::{Arg, Command};

/// Rejects a URL without quoting it. The error about a missing file would show the URL's token.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PathFlag {
    NonEmpty,
    /// For a flag that Alertmanager or amtool treats as unset if it is empty.
    MayBeEmpty,
}

impl TypedValueParser for PathFlag {
    type Value = PathBuf;

    fn parse_ref(
        &self,
        command: &Command,
        flag: Option<&Arg>,
        value: &OsStr,
    ) -> Result<PathBuf, clap::Error> {
        if value.to_string_lossy().contains("://") {
            let name =
                flag.and_then(Arg::get_long).map_or_else(|| "FILE".into(), |it| format!("--{it}"));
            let message = format!("{name} must be a path, not a URL\n");
            return Err(clap::Error::raw(ErrorKind::ValueValidation, message));
        }

        match self {
            Self::NonEmpty => PathBufValueParser::new().parse_ref(command, flag, value),
            Self::MayBeEmpty => Ok(value.into()),
        }
    }
}
