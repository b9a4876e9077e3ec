//! `tocsin silence import`.

use std::fs::File;
use std::io::Read;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::Args;
use tokio::task::JoinSet;

use crate::cli::amtool::{Amtool, ApiError, ApiV2};
use crate::config::text_file;
use crate::model::{PathFlag, PostableSilence, printable};

/// Leaves room for the JSON of a full silence store.
const MAX_INPUT_BYTES: u64 = 1 << 30;

#[derive(Debug, Args)]
pub(in crate::cli) struct Import {
    #[command(flatten)]
    amtool: Amtool,
    /// JSON array of silences, as printed by `silence query -o json`. Default: standard input.
    #[arg(value_name = "FILE", value_parser = PathFlag::NonEmpty)]
    file: Option<PathBuf>,
    /// Create new silences instead of updating those with the same ID.
    #[arg(short, long)]
    force: bool,
    /// Number of concurrent requests.
    #[arg(short, long, value_name = "N", default_value_t = 8)]
    worker: usize,
}

impl Import {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let silences = self.read()?;
        self.amtool.run(async |client| {
            let all = silences.len();
            let mut failed = 0;
            let mut waiting = silences.into_iter();
            let mut requests = JoinSet::new();
            loop {
                while requests.len() < self.worker.max(1)
                    && let Some(silence) = waiting.next()
                {
                    requests.spawn(import(client.clone(), silence));
                }

                let Some(imported) = requests.join_next().await else { break };
                let (id, imported) = imported?;
                match imported {
                    Ok(id) => println!("{}", printable(&id)),
                    Err(error) => {
                        failed += 1;
                        eprintln!("Error adding silence id='{}': {error}", printable(&id));
                    }
                }
            }

            if failed > 0 {
                bail!("couldn't import {failed} out of {all} silences");
            }
            Ok(ExitCode::SUCCESS)
        })
    }

    fn read(&self) -> anyhow::Result<Vec<PostableSilence>> {
        let read = |input: &mut dyn Read| text_file::read_from(input, MAX_INPUT_BYTES);
        let text = match &self.file {
            Some(path) if !path.exists() => bail!("path '{}' does not exist", path.display()),
            Some(path) => File::open(path)
                .and_then(|mut file| read(&mut file))
                .with_context(|| format!("cannot read {}", path.display()))?,
            None => read(&mut std::io::stdin()).context("cannot read standard input")?,
        };
        let mut silences: Vec<PostableSilence> = serde_json::from_str(&text).map_err(|error| {
            anyhow::anyhow!("the input is not a JSON list of silences: {error}")
        })?;
        if self.force {
            silences.iter_mut().for_each(|silence| silence.id = None);
        }
        Ok(silences)
    }
}

/// Posts a silence, as a new one if the server does not know its ID. Returns the original ID and
/// the resulting one.
async fn import(client: ApiV2, mut silence: PostableSilence) -> (String, Result<String, ApiError>) {
    let id = silence.id.clone().unwrap_or_default();
    let mut imported = client.post_silence(&silence).await;
    if !id.is_empty() && imported.as_ref().is_err_and(ApiError::is_not_found) {
        silence.id = None;
        imported = client.post_silence(&silence).await;
    }
    (id, imported)
}
