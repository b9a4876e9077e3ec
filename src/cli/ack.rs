//! `tocsin ack`: acknowledges firing alerts.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::Args;
use serde::Deserialize;
use serde_json::Value;

use super::connection::Connection;
use super::selector::selector;
use super::silence::{end_after, user};
use super::time::format_local;
use crate::model::{
    ACKNOWLEDGEMENT, ApiTime, PostableMatcher, PostableSilence, format_label_set, printable,
};
use crate::net::clock::now;

const USE_A_SILENCE: &str = "the Alertmanagers send the notifications and do not support \
    acknowledgements: create a silence there instead (tocsin silence add --alertmanager.url=THEIR-URL)";
const ONLY_THE_BACKUP: &str = "This stops only the backup, and any local routes. To stop Alertmanager's \
    own pages too, use tocsin silence add.";
const ONLY_LOCAL_ROUTES: &str = "This stops only tocsin's local routes. Alertmanager still repeats \
    until you add a silence there (tocsin silence add --alertmanager.url=THEIR-URL).";

/// Acknowledge firing alerts: stop repeat notifications until they resolve.
///
/// Resolves and alerts that fire later are still notified. The acknowledgement is stored as a
/// silence with an annotation, so amtool and cluster peers see it. An Alertmanager in the cluster
/// lists it as a silence that matches nothing, and keeps repeating.
#[derive(Debug, Args)]
pub(super) struct Ack {
    #[command(flatten)]
    connection: Connection,
    /// Alerts to acknowledge: a name, label matchers, or both as in PromQL.
    #[arg(value_name = "ALERT", required = true)]
    matchers: Vec<String>,
    /// Who is handling the alerts. Default: the current user. The server's --web.user-from takes
    /// precedence.
    #[arg(short, long, value_name = "NAME")]
    author: Option<String>,
    /// A note for other responders.
    #[arg(short, long, value_name = "TEXT", default_value = "")]
    comment: String,
    /// Maximum duration. Alerts that still fire afterwards are notified again.
    #[arg(long = "for", value_name = "DURATION", default_value = "8h")]
    duration: String,
}

/// The response of `GET /api/v1/acknowledgements`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Selected {
    alerts: Vec<Listed>,
    /// How many are left to the Alertmanagers.
    #[serde(default)]
    covered: usize,
    #[serde(default)]
    also_forwarded: bool,
    to_acknowledge: Cover,
}

#[derive(Deserialize)]
struct Listed {
    labels: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Cover {
    matcher_sets: Vec<Vec<PostableMatcher>>,
    /// How many alerts the matcher sets cover.
    alerts: usize,
    /// How many unacknowledged alerts did not fit.
    left: usize,
}

impl Ack {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let filter = selector(&self.matchers)?.to_string();
        let ends_at = end_after(ApiTime::utc(now()), &self.duration)?;
        let wanted = self.matchers.join(" ");
        let firing = self.connection.get_ok("/api/v1/groups", &[("filter", filter.clone())])?;
        let muted = Self::count_muted(&firing)?;
        let query = [("filter", filter), ("state", "firing,acknowledged".to_owned())];
        let Selected { alerts, covered: upstream, also_forwarded, to_acknowledge: cover } =
            serde_json::from_value(self.connection.get_ok("/api/v1/acknowledgements", &query)?)
                .context("the server is older than this command: use the server's own binary")?;
        let ids = cover.matcher_sets.into_iter().map(|matchers| self.create(matchers, ends_at));
        let ids = ids.collect::<anyhow::Result<Vec<String>>>()?;
        let Some(id) = ids.first() else {
            if muted > 0 {
                bail!("every alert that matches {wanted} is silenced, inhibited or muted");
            }
            bail!("no firing alert matches {wanted}");
        };

        // With --web.user-from, the server chooses the author.
        let (_, stored) = self.connection.get(&format!("/api/v2/silence/{id}"), &[])?;
        let author = stored["createdBy"].as_str().filter(|author| !author.is_empty());
        let by = author.map(|author| format!(" by {author}")).unwrap_or_default();
        let they = if cover.alerts == 1 { "it resolves" } else { "they resolve" };
        let latest = format_local(&ends_at.at.to_rfc3339_millis());
        let covered = count(cover.alerts);
        let mut lines =
            vec![format!("{covered} acknowledged{by} until {they}, {latest} at the latest.")];
        let labels = |alert: &Listed| format_label_set(&alert.labels.iter().collect());
        lines.extend(alerts.iter().take(cover.alerts).map(|alert| format!("  {}", labels(alert))));
        if cover.alerts > alerts.len() {
            lines.push(format!("  and {} more", cover.alerts - alerts.len()));
        }
        if muted > 0 {
            lines.push(format!("Left out: {} (silenced, inhibited or muted).", count(muted)));
        }
        lines.push(format!(
            "Groups with no other firing alerts send no repeats until then. To undo, use \
             tocsin unack, or:\n  tocsin silence expire --alertmanager.url={} {}",
            self.connection.display_url(),
            ids.join(" ")
        ));
        if upstream > 0 || firing["stranded"].as_u64() > Some(0) {
            lines.insert(1, ONLY_THE_BACKUP.to_owned());
        } else if also_forwarded {
            lines.insert(1, ONLY_LOCAL_ROUTES.to_owned());
        }
        println!("{}", printable(&lines.join("\n")));
        if cover.left > 0 {
            bail!("{} left unacknowledged: run the command again", count(cover.left));
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Counts the matching alerts that are silenced, inhibited or muted. Fails if this tocsin never
    /// sends notifications.
    fn count_muted(firing: &Value) -> anyhow::Result<usize> {
        if firing["notifies"] == "shadow" {
            bail!(
                "this tocsin sends no notifications (--delivery.local=shadow): acknowledge the \
                 alerts on the instance that does"
            )
        }
        if firing["notifies"] == "alertmanagers" {
            bail!(USE_A_SILENCE);
        }
        let counts = ["silenced", "inhibited", "muted"].map(|state| &firing["counts"][state]);
        Ok(counts.into_iter().flat_map(usize::deserialize).sum())
    }

    /// Creates one acknowledgement, and returns its ID.
    fn create(&self, matchers: Vec<PostableMatcher>, ends_at: ApiTime) -> anyhow::Result<String> {
        let acknowledgement = PostableSilence {
            annotations: Some(
                [(ACKNOWLEDGEMENT.to_owned(), "true".to_owned())].into_iter().collect(),
            ),
            comment: Some(self.comment.clone()),
            created_by: Some(self.author.clone().unwrap_or_else(user)),
            ends_at: Some(ends_at),
            matchers: Some(matchers),
            starts_at: Some(ApiTime::utc(now())),
            ..PostableSilence::default()
        };
        let (status, created) = self.connection.post("/api/v2/silences", &[], &acknowledgement)?;
        let id = created["silenceID"].as_str().map(str::to_owned);
        id.with_context(|| {
            format!("{} returned {status}: {created}", self.connection.display_url())
        })
    }
}

pub(super) fn count(alerts: usize) -> String {
    format!("{alerts} {}", if alerts == 1 { "alert" } else { "alerts" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_web_ui_has_the_same_default_duration() {
        let command = Ack::augment_args(clap::Command::new("ack"));
        let matches = command.get_matches_from(["ack", "Disk"]);
        let hours = matches.get_one::<String>("duration").unwrap().strip_suffix('h').unwrap();
        let declaration = format!("export const LONGEST = {hours} * HOUR;");
        assert!(include_str!("../api/ui/actions.js").contains(&declaration), "{declaration}");
    }
}
