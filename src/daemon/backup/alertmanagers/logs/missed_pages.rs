//! Imports the pagers that had missed a page under 0.5.0, which recorded them in `check.json`. The
//! check removes those records once a round has ended.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;

use crate::daemon::storage::json_file::JsonFile;
use crate::model::{IntegrationId, Timestamp};

#[derive(Default, Deserialize)]
#[serde(default)]
struct File {
    pagers: Pagers,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Pagers {
    results: BTreeMap<String, Results>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Results {
    missed_at: Option<i64>,
}

pub(super) async fn load(storage: &Path) -> Vec<(IntegrationId, Timestamp)> {
    let file = JsonFile::new(storage.join("check.json"), "confirmation", "0.5.0's missed pages");
    let file: File =
        file.load("a pager counts as working until it fails").await.unwrap_or_default();
    let missed = file.pagers.results.iter().filter_map(|(name, results)| {
        Some((integration(name)?, Timestamp::from_unix_millis(results.missed_at?)))
    });
    missed.collect()
}

/// Parses a name such as `team/webhook[0]`. The receiver's name may contain slashes.
fn integration(name: &str) -> Option<IntegrationId> {
    let (receiver, rest) = name.rsplit_once('/')?;
    let (kind, index) = rest.strip_suffix(']')?.split_once('[')?;
    Some(IntegrationId { receiver: receiver.into(), kind: kind.into(), index: index.parse().ok()? })
}
