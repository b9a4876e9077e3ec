//! Decodes what tocsin needs from another server's `/api/v2/status`.
//!
//! Each field is decoded alone. So if a proxy or a later Alertmanager changes one of them, the
//! others still count, and forwarding still recognizes an Alertmanager by its start time.

use serde_json::Value;

use super::api_v2::PeerStatus;
use crate::model::Timestamp;

#[derive(Debug, Default)]
pub struct ReportedStatus {
    /// `uptime`. A server without one is not an Alertmanager.
    pub started_at: Option<Timestamp>,
    /// The configuration as YAML, with secrets redacted.
    pub config: Option<String>,
    /// The server's name in its cluster. `None` if clustering is off.
    pub cluster_name: Option<String>,
    /// The cluster's peers, including this server.
    pub peers: Vec<PeerStatus>,
    pub version: String,
    pub is_tocsin: bool,
    /// The field `tocsin`, which only a tocsin has.
    pub tocsin: Value,
}

/// The first two numbers of a program's version.
#[must_use]
pub fn parse_version(text: &str) -> Option<(u32, u32)> {
    let mut numbers = text.trim_start_matches('v').split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

impl ReportedStatus {
    /// Fails only if `body` is not JSON.
    pub fn decode(body: &[u8]) -> Result<Self, serde_json::Error> {
        let status: Value = serde_json::from_slice(body)?;
        let text = |value: &Value| value.as_str().map(str::to_owned);

        let peer = |peer: &Value| PeerStatus {
            name: text(&peer["name"]).unwrap_or_default(),
            address: text(&peer["address"]).unwrap_or_default(),
        };
        let peers = status["cluster"]["peers"].as_array().into_iter().flatten().map(peer).collect();

        Ok(Self {
            started_at: status["uptime"].as_str().and_then(|at| Timestamp::parse(at).ok()),
            config: text(&status["config"]["original"]),
            cluster_name: text(&status["cluster"]["name"]).filter(|name| !name.is_empty()),
            peers,
            version: text(&status["versionInfo"]["version"]).unwrap_or_default(),
            is_tocsin: status["versionInfo"]["branch"] == "tocsin",
            tocsin: status["tocsin"].clone(),
        })
    }
}
