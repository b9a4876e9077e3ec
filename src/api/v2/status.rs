//! `GET /api/v2/status`.

use http::StatusCode;
use serde::Serialize;
use serde_json::{Value, json};

use crate::api::http::response::{self, Response};
use crate::daemon::{ALERTMANAGER_VERSION, Handle};
use crate::gossip::ClusterView;

/// Returns the cluster status, configuration, start time and version, and when tocsin notifies.
pub(crate) fn show(daemon: &Handle) -> Response {
    respond(daemon, &daemon.configuration(), daemon.delivery_status())
}

/// What a forwarder needs to notice a restart. `tocsin.configHidden` says why the rest is missing.
pub(crate) fn without_config(daemon: &Handle, why: &str) -> Response {
    let mut delivery = daemon.delivery_status();
    delivery.integrations.clear();
    let (mut delivery, why) = (json!(delivery), format!("The configuration is hidden. {why}"));
    delivery["configHidden"] = why.as_str().into();
    respond(daemon, &format!("# {why}\n"), delivery)
}

fn respond(daemon: &Handle, config: &str, delivery: impl Serialize) -> Response {
    let body = json!({
        "cluster": cluster(daemon.cluster()),
        "config": { "original": config },
        "tocsin": delivery,
        "uptime": daemon.started().to_rfc3339_millis(),
        "versionInfo": {
            "branch": "tocsin",
            "buildDate": "",
            "buildUser": "",
            "goVersion": "",
            "revision": concat!("tocsin-", env!("CARGO_PKG_VERSION")),
            "version": ALERTMANAGER_VERSION,
        },
    });
    response::json(StatusCode::OK, format!("{body}\n"))
}

fn cluster(view: Option<ClusterView>) -> Value {
    let Some(view) = view else { return json!({ "peers": [], "status": "disabled" }) };
    let peers = view
        .members
        .iter()
        .map(|(name, addr)| json!({ "address": addr.to_string(), "name": name }));
    json!({ "name": view.name, "peers": peers.collect::<Vec<_>>(), "status": view.status.as_str() })
}
