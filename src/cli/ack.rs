//! `tocsin ack`: acknowledges firing alerts.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use http::StatusCode;

use super::connection::Connection;
use super::selector::selector;
use super::silence::{end_after, postable, user};
use super::time::format_local;
use crate::client::{ApiTime, PostableSilence};
use crate::model::{ACKNOWLEDGEMENT, printable};
use crate::net::now;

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
    /// Maximum duration. Repeats resume afterwards if the alerts still fire.
    #[arg(long = "for", value_name = "DURATION", default_value = "8h")]
    duration: String,
}

impl Ack {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let wanted = selector(&self.matchers)?;
        let matchers = wanted.iter().map(postable).collect();
        let starts_at = ApiTime::utc(now());
        let ends_at = end_after(starts_at, &self.duration)?;

        let filter = [("filter", wanted.to_string())];
        let (status, firing) = self.connection.get("/api/v1/groups", &filter)?;
        if status != StatusCode::OK {
            bail!("{} returned {status}: {}", self.connection.display_url(), firing["error"]);
        }
        if firing["notifies"] == "shadow" {
            bail!(
                "this tocsin sends no notifications (--delivery.local=shadow): acknowledge the \
                 alerts on the instance that does"
            )
        }
        if firing["notifies"] != "tocsin" {
            bail!(
                "the Alertmanagers send the notifications and do not support acknowledgements: \
                 create a silence there instead (tocsin silence add)"
            );
        }
        let counts = firing["counts"].as_object().into_iter().flatten();
        let count: u64 = counts.filter_map(|(_, count)| count.as_u64()).sum();
        if count == 0 {
            bail!("no firing alert matches {}", self.matchers.join(" "));
        }
        let acknowledgement = PostableSilence {
            annotations: Some(
                [(ACKNOWLEDGEMENT.to_owned(), "true".to_owned())].into_iter().collect(),
            ),
            comment: Some(self.comment),
            created_by: Some(self.author.unwrap_or_else(user)),
            ends_at: Some(ends_at),
            matchers: Some(matchers),
            starts_at: Some(starts_at),
            ..PostableSilence::default()
        };
        let (status, created) = self.connection.post("/api/v2/silences", &[], &acknowledgement)?;
        let Some(id) = created["silenceID"].as_str() else {
            bail!("{} returned {status}: {created}", self.connection.display_url());
        };
        // With --web.user-from, the server chooses the author.
        let (_, stored) = self.connection.get(&format!("/api/v2/silence/{id}"), &[])?;
        let author = stored["createdBy"].as_str().filter(|author| !author.is_empty());
        let by = author.map(|author| format!(" by {author}")).unwrap_or_default();
        let (alerts, they) =
            if count == 1 { ("alert", "it resolves") } else { ("alerts", "they resolve") };
        let latest = format_local(&ends_at.at.to_rfc3339_millis());
        let text = format!(
            "{count} {alerts} acknowledged{by} until {they}, {latest} at the latest.\n\
             Groups with no other firing alerts send no repeats until then. To undo, use \
             tocsin unack, or:\n  tocsin silence expire --alertmanager.url={} {id}",
            self.connection.display_url()
        );
        println!("{}", printable(&text));
        Ok(ExitCode::SUCCESS)
    }
}
