//! Obtains credentials and signs requests with them.

use ::http::{HeaderMap, Method};
use url::Url;

use super::chain::{self, CredentialSource};
use super::env::Env;
use super::sts::Sts;
use super::{Credentials, sign};
use crate::config::{SigV4Config, TlsConfig};
use crate::net::client::{ConnectOptions, Transport};
use crate::net::token_cache::TokenCache;
use crate::net::{NetError, SendError, clock};

/// The session duration requested for an assumed role (the AWS SDK's default).
const ROLE_SECONDS: &str = "900";

/// Signs the requests of one client.
#[derive(Debug)]
pub(in crate::net) struct Signer {
    region: String,
    service: String,
    endpoint: Url,
    source: CredentialSource,
    role: Option<Role>,
    /// Set if a role or web identity is used.
    sts: Option<Sts>,
    /// Set if credentials come from a metadata service.
    metadata: Option<(Transport, TokenCache<Credentials>)>,
}

#[derive(Debug)]
struct Role {
    /// The form fields of the `AssumeRole` request.
    fields: Vec<(String, String)>,
}

impl Role {
    /// Returns `None` without a `role_arn`.
    fn of(config: &SigV4Config) -> Option<Self> {
        let fixed = [
            ("Action", "AssumeRole"),
            ("DurationSeconds", ROLE_SECONDS),
            ("RoleArn", config.role_arn.as_deref()?),
            ("RoleSessionName", config.session_name.as_deref().unwrap_or("tocsin")),
        ];
        let external_id = config.external_id.as_deref().map(|id| ("ExternalId", id));
        let named = fixed.into_iter().chain(external_id);
        let mut fields = Vec::from_iter(named.map(|(name, value)| (name.into(), value.into())));
        for (number, (key, value)) in (1..).zip(&config.tags) {
            fields.push((format!("Tags.member.{number}.Key"), key.clone()));
            fields.push((format!("Tags.member.{number}.Value"), value.clone()));
        }
        Some(Self { fields })
    }
}

impl Signer {
    /// Determines the region and the credential source.
    pub(in crate::net) fn new(config: &SigV4Config) -> Result<Self, NetError> {
        Self::with_env(config, &|name| std::env::var(name).ok())
    }

    pub(super) fn with_env(config: &SigV4Config, env: Env<'_>) -> Result<Self, NetError> {
        let setup = |message: String| NetError::Aws {
            position: config.position.clone(),
            message: format!("sigv4: {message}"),
        };
        let (region, source) = chain::resolve(config, env).map_err(setup)?;
        let role = Role::of(config);
        let needs_sts = role.is_some() || matches!(source, CredentialSource::WebIdentity { .. });
        let sts = if needs_sts {
            let url = endpoint("sts", &region, config.use_fips_sts_endpoint, env).map_err(setup)?;
            Some(Sts::new(url, config).map_err(setup)?)
        } else {
            None
        };
        let service = config.service_name.clone();
        let endpoint = endpoint(&service, &region, false, env).map_err(setup)?;
        let metadata = if matches!(source, CredentialSource::Metadata(_)) {
            // The metadata service is link-local, so it is never reached through a proxy.
            let transport = Transport::new(&TlsConfig::default(), None, ConnectOptions::default())?;
            Some((transport, TokenCache::new()))
        } else {
            None
        };
        Ok(Self { region, service, endpoint, source, role, sts, metadata })
    }

    /// The service's regional endpoint, or its override from the environment.
    pub(in crate::net) fn endpoint(&self) -> &Url {
        &self.endpoint
    }

    /// Adds the signature headers and normalizes the path of `url`, which the signature covers.
    pub(in crate::net) async fn sign(
        &self,
        method: &Method,
        url: &mut Url,
        headers: &mut HeaderMap,
        body: &[u8],
    ) -> Result<(), SendError> {
        let credentials = self.credentials().await.map_err(SendError::Sign)?;
        url.set_path(&sign::clean_path(url.path()));
        let scope = sign::Scope {
            credentials: &credentials,
            region: &self.region,
            service: &self.service,
            now: clock::now(),
        };
        sign::sign_headers(scope, method, url, headers, body).map_err(SendError::Sign)
    }

    async fn credentials(&self) -> Result<Credentials, String> {
        let own = match (&self.source, &self.sts, &self.metadata) {
            (CredentialSource::Fixed(credentials), ..) => credentials.clone(),
            (CredentialSource::Metadata(metadata), _, Some((transport, keys))) => {
                keys.get(|_| true, metadata.fetch(transport, clock::now())).await?
            }
            (CredentialSource::WebIdentity { token_file, role_arn, session }, Some(sts), _) => {
                let fetch = async {
                    let token = crate::config::text_file::read_async(token_file).await;
                    let token = token.map_err(|error| {
                        format!("unable to read {}: {error}", token_file.display())
                    })?;
                    let fields = [
                        ("Action", "AssumeRoleWithWebIdentity"),
                        ("RoleArn", role_arn.as_str()),
                        ("RoleSessionName", session.as_str()),
                        ("WebIdentityToken", token.trim()),
                    ];
                    sts.fetch(&self.region, &fields, None).await
                };
                sts.identity.get(|_| true, fetch).await?
            }
            (CredentialSource::WebIdentity { .. } | CredentialSource::Metadata(_), ..) => {
                return Err("no credential provider is configured".to_owned());
            }
        };

        match (&self.role, &self.sts) {
            (Some(role), Some(sts)) => {
                let fields = role.fields.iter().map(|(name, value)| (&**name, &**value));
                let fields = Vec::from_iter(fields);
                sts.role.get(|_| true, sts.fetch(&self.region, &fields, Some(&own))).await
            }
            _ => Ok(own),
        }
    }
}

/// The endpoint of an AWS service: `AWS_ENDPOINT_URL_<SERVICE>`, `AWS_ENDPOINT_URL` or the regional
/// default.
fn endpoint(service: &str, region: &str, fips: bool, env: Env<'_>) -> Result<Url, String> {
    let set = |name: &str| env(name).filter(|value| !value.is_empty());
    let own = format!("AWS_ENDPOINT_URL_{}", service.to_ascii_uppercase());
    let endpoint = set(&own).or_else(|| set("AWS_ENDPOINT_URL")).unwrap_or_else(|| {
        let fips = if fips { "-fips" } else { "" };
        let suffix = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
        format!("https://{service}{fips}.{region}.{suffix}/")
    });
    Url::parse(&endpoint).map_err(|error| format!("{service} endpoint {endpoint:?}: {error}"))
}
