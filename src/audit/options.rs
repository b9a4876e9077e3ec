//! The flags that say what to audit. Those that the server has too mean the same.

use std::path::PathBuf;

use clap::Args;
use url::Url;

use crate::config::PagerList;
use crate::engine::PagingFlags;
use crate::flags::Options;
use crate::flags::parsers::{ServerUrl, parse_alert_name, parse_one_selector};
use crate::model::{Matchers, PathFlag};

#[derive(Debug, Args)]
pub(crate) struct AuditOptions {
    /// URL of the Prometheus to audit.
    #[arg(long = "prometheus.url", value_name = "URL", default_value = "http://localhost:9090",
        value_parser = ServerUrl::PROMETHEUS)]
    pub(super) prometheus_url: Url,
    /// File with the CA and the credentials for Prometheus, in http_config format.
    #[arg(long = "prometheus.http.config.file", value_name = "FILE",
        value_parser = PathFlag::NonEmpty)]
    pub(super) prometheus_http_config: Option<PathBuf>,
    /// URL of an Alertmanager to read instead of those that Prometheus lists, for a port-forward or
    /// vmalert. Repeatable.
    #[arg(long = "alertmanager.url", value_name = "URL", value_parser = ServerUrl::ALERTMANAGER)]
    pub(super) alertmanager_urls: Vec<Url>,
    /// File with the CA and the credentials for the Alertmanagers, in http_config format.
    #[arg(long = "http.config.file", value_name = "FILE", value_parser = PathFlag::NonEmpty)]
    pub(super) http_config: Option<PathBuf>,
    /// The integrations that wake a person, separated by commas, such as pagerduty,oncall/slack.
    #[arg(long = "delivery.pagers", value_name = "LIST")]
    pub(super) pagers: Option<PagerList>,
    /// Alerts that must reach a pager, such as severity=critical. Repeatable.
    #[arg(long = "delivery.must-page", value_name = "MATCHERS", value_parser = parse_one_selector)]
    pub(super) must_page: Vec<Matchers>,
    /// Name of an alert that is a dead man's switch, besides Watchdog and DeadMansSwitch. Repeatable.
    #[arg(long = "alerts.dead-mans-switch", value_name = "NAME", value_delimiter = ',',
        value_parser = parse_alert_name)]
    pub(super) dead_mans_switches: Vec<String>,
}

impl AuditOptions {
    pub(super) fn paging_flags(&self, pagers: Option<&PagerList>) -> PagingFlags {
        let mut server = Options::default();
        server.backup.pagers = pagers.cloned();
        server.backup.must_page = self.must_page.clone();
        server.alerts.dead_mans_switches = self.dead_mans_switches.clone();
        server.paging_flags()
    }
}
