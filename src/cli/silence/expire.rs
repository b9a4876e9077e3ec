//! `tocsin silence expire`.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;

use crate::cli::amtool::Amtool;
use crate::model::printable_line;

#[derive(Debug, Args)]
pub(in crate::cli) struct Expire {
    #[command(flatten)]
    amtool: Amtool,
    /// IDs of the silences to expire.
    #[arg(value_name = "ID")]
    ids: Vec<String>,
}

impl Expire {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        if self.ids.is_empty() {
            bail!("no silence IDs specified");
        }
        self.amtool.run(async |client| {
            for id in &self.ids {
                if let Some(warning) = client.delete_silence(id).await? {
                    eprintln!("{}", printable_line(&warning));
                }
            }
            Ok(ExitCode::SUCCESS)
        })
    }
}
