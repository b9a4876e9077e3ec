//! The `alerting` section of a `prometheus.yml`.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;

use super::discovery::{SdConfig, StaticConfig};
use super::hash::ConfigHash;
use super::http::{HeaderValue, HttpClientConfig, SigV4Config};
use super::position::Position;
use super::relabel::RelabelConfigs;
use super::tenant;
use super::warning::{Warning, WarningCode};
use super::yaml::Fields;
use crate::model::NameValidation;

/// `alerting`: alert relabeling and the Alertmanagers to send to.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AlertingConfig {
    /// `alert_relabel_configs`: run once over every alert, after the external labels are added.
    pub alert_relabel_configs: RelabelConfigs,
    /// `alertmanagers`: one entry for each set of Alertmanagers.
    pub alertmanagers: Vec<AlertmanagerConfig>,
}

/// An entry of `alerting.alertmanagers`: discovery and HTTP settings for a set of Alertmanagers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AlertmanagerConfig {
    /// `scheme`, `http` by default; becomes `__scheme__` of each target.
    pub scheme: String,
    /// `path_prefix` as written, empty by default; goes into `__alerts_path__` of each target.
    pub path_prefix: String,
    /// `timeout` for one request, including the response. Defaults to 10s.
    #[serde(serialize_with = "super::duration::serialize_duration")]
    pub timeout: Duration,
    /// `relabel_configs`: run over each discovered target.
    pub relabel_configs: RelabelConfigs,
    /// `alert_relabel_configs`: run over the alerts for this set only.
    pub alert_relabel_configs: RelabelConfigs,
    /// The discovery mechanisms, grouped by kind and then in file order.
    pub service_discovery: Vec<SdConfig>,
    /// The HTTP client keys of the entry.
    pub http_client: HttpClientConfig,
    /// `sigv4`; excludes any other authentication.
    pub sigv4: Option<SigV4Config>,
    #[serde(skip)]
    pub position: Position,
    /// Why its tenant is unknown. The tenant's name is empty then.
    #[serde(skip)]
    pub tenant_error: Option<String>,
}

impl AlertmanagerConfig {
    /// Returns true if its requests may do what an anonymous client's may not. Any header but the
    /// tenant's can be an API key.
    pub(crate) fn has_credentials(&self) -> bool {
        let mut headers = self.http_client.http_headers.iter();
        self.http_client.has_credentials()
            || self.sigv4.is_some()
            || headers.any(|header| !header.name.eq_ignore_ascii_case(tenant::TENANT_HEADER))
    }

    /// Identifies the entry. Entries with the same hash form one set.
    #[must_use]
    pub fn hash(&self) -> ConfigHash {
        // A reload keeps a set whose hash is unchanged. The implicit rules can change with a
        // tenant's file or with another entry, although this entry's text does not.
        let rules = &self.alert_relabel_configs;
        match tenant::header(&self.http_client) {
            Some(HeaderValue::File(_) | HeaderValue::Loaded { .. }) => {
                ConfigHash::of(&(self, rules.tenant()))
            }
            None if rules.has_implicit() => ConfigHash::of(&(self, tenant::TENANT_LABEL)),
            _ => ConfigHash::of(self),
        }
    }

    /// Reads the tenant's file again, if it could not be read.
    #[must_use]
    pub fn has_readable_tenant(&self) -> bool {
        tenant::sent_by(&self.http_client).is_ok()
    }

    /// The lint findings for static targets on Alertmanager's gossip port.
    pub(super) fn cluster_ports(&self) -> impl Iterator<Item = Warning> {
        let groups = self.service_discovery.iter().flat_map(|source| match source {
            SdConfig::Static(groups) if self.relabel_configs.rules().is_empty() => &groups[..],
            _ => &[],
        });
        groups.filter_map(|group| {
            let target = group.targets.iter().find(|target| target.ends_with(":9094"))?;
            let message = format!(
                "{target}: 9094 is usually Alertmanager's cluster port, which accepts no alerts; \
                 write 9093"
            );
            Some(Warning::at(WarningCode::ClusterPort, &group.position, message))
        })
    }
}

impl AlertingConfig {
    pub(super) fn decode(fields: &mut Fields<'_>, names: NameValidation) -> Self {
        let alert_relabel_configs = RelabelConfigs::decode_at(
            fields,
            "alert_relabel_configs",
            "empty or null alert relabeling rule",
            names,
        );
        let entries = fields
            .non_null_items("alertmanagers", "empty or null alertmanager entry")
            .filter_map(|entry| entry.fields(|fields| AlertmanagerConfig::decode(fields, names)));
        let mut config = Self { alert_relabel_configs, alertmanagers: entries.collect() };

        let tenants = config.tenants();
        let sole = tenants.first().filter(|_| tenants.len() == 1).map(|name| (*name).to_owned());
        for entry in &mut config.alertmanagers {
            if entry.alert_relabel_configs.select_tenant(sole.as_deref(), &entry.position).is_err()
            {
                let message = format!("the {} of an entry is too long", tenant::TENANT_HEADER);
                fields.error_at_keys(&["alertmanagers"], &message);
            }
        }
        config
    }

    /// The tenants that the entries send.
    #[must_use]
    pub fn tenants(&self) -> BTreeSet<&str> {
        self.alertmanagers.iter().filter_map(|entry| entry.alert_relabel_configs.tenant()).collect()
    }
}

impl AlertmanagerConfig {
    fn decode(fields: &mut Fields<'_>, names: NameValidation) -> Self {
        check_api_version(fields);
        fields.reject(
            &["http_config"],
            "field http_config not found",
            "that is Thanos's format: move the keys of http_config into the entry",
        );

        let mut config = Self {
            scheme: fields.get_or("scheme", "http".to_owned()),
            path_prefix: fields.get_or_default("path_prefix"),
            timeout: fields.get_or("timeout", Duration::from_secs(10)),
            relabel_configs: RelabelConfigs::decode_at(
                fields,
                "relabel_configs",
                "empty or null Alertmanager target relabeling rule",
                names,
            ),
            alert_relabel_configs: RelabelConfigs::decode_at(
                fields,
                "alert_relabel_configs",
                "empty or null Alertmanager alert relabeling rule",
                names,
            ),
            service_discovery: SdConfig::decode_all(fields),
            http_client: HttpClientConfig::decode(fields),
            sigv4: fields.block("sigv4", |fields| SigV4Config::decode(fields, "aps")),
            position: fields.position(),
            tenant_error: None,
        };
        let tenant = tenant::load(&mut config.http_client).unwrap_or_else(|error| {
            config.tenant_error = Some(error);
            Some(String::new())
        });
        config.alert_relabel_configs.set_tenant(tenant);

        if config.sigv4.is_some() && config.http_client.authentication.is_some() {
            let message = "set only one of basic_auth, authorization, oauth2 and sigv4";
            fields.error_at_keys(&["sigv4"], message);
        }
        // Relabeling can rewrite an address, so only a final address is checked.
        if fields.items("relabel_configs").is_empty() {
            StaticConfig::check_addresses(fields);
        }

        let is_empty = |source: &SdConfig| matches!(source, SdConfig::Static(groups) if groups.iter().all(|it| it.targets.is_empty()));
        if config.service_discovery.iter().all(is_empty) {
            let message = "this entry has no targets; add some, or if it continues in the next \
                           entry, remove the dash between them";
            fields.value().warn(WarningCode::NoTargets, message);
        }
        config
    }
}

/// Accepts only `api_version: v2`.
fn check_api_version(fields: &mut Fields<'_>) {
    let Some(version) = fields.non_null("api_version") else {
        return;
    };
    match version.scalar().map_or("", |scalar| scalar.text.as_str()) {
        "v2" => {}
        "v1" => version.error_with_help(
            "api_version must be v2, not v1",
            "Alertmanager removed API v1 in 0.27: set `api_version: v2` or remove the key",
        ),
        other => version.error(format!("api_version must be v2, not {other:.40}")),
    }
}
