//! A paging or chat service, as a path of the sink.

use serde_json::{Value, json};

use super::ago;

/// A receiver with one integration.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Service {
    pub(crate) name: &'static str,
    pub(crate) kind: &'static str,
}

impl Service {
    pub(crate) fn receiver(self, address: impl std::fmt::Display) -> Value {
        let url = format!("http://{address}/{}/", self.name);
        let mut settings = match self.kind {
            "pagerduty" => json!({ "url": url, "routing_key": "key" }),
            "opsgenie" => json!({ "api_url": url, "api_key": "key" }),
            "victorops" => json!({ "api_url": url, "api_key": "key", "routing_key": "team" }),
            "slack" => json!({ "api_url": format!("{url}slack-webhook") }),
            "discord" => json!({ "webhook_url": url }),
            _ => json!({ "url": url }),
        };
        settings["send_resolved"] = (self.kind != "webhook").into();
        json!({ "name": self.name, format!("{}_configs", self.kind): [settings] })
    }

    pub(crate) fn path(self) -> String {
        let suffix = match self.kind {
            "opsgenie" => "v2/alerts",
            "victorops" => "key/team",
            "slack" => "slack-webhook",
            _ => "",
        };
        format!("/{}/{suffix}", self.name)
    }

    /// An alert that is routed here. All such alerts form one group.
    pub(crate) fn alert(self, name: &str) -> Value {
        json!({
            "labels": { "alertname": name, "to": self.name },
            "startsAt": jiff::Timestamp::now().to_string(),
            "endsAt": ago(-3600),
        })
    }
}
