use std::path::{Path, PathBuf};

use url::Url;

use super::http_config::{bearer, proxy_from_environment};
use super::kubeconfig;
use crate::config::{
    HttpClientConfig, KubernetesAccess, KubernetesSdConfig, Position, Source, TlsConfig,
};
use crate::discovery::target_group::join_host_port;
use crate::net::{ClientOptions, HttpClient, NetError};

/// The credentials that Kubernetes provides to a pod.
#[derive(Debug, Clone)]
pub(in crate::discovery) struct ServiceAccount {
    /// `host:port` of the API server, from the environment. `None` outside a cluster.
    pub(in crate::discovery) server: Option<String>,
    /// Contains the files `token`, `ca.crt` and `namespace`.
    pub(in crate::discovery) directory: PathBuf,
}

impl Default for ServiceAccount {
    fn default() -> Self {
        let variable = |name| std::env::var(name).ok().filter(|value: &String| !value.is_empty());
        let server = variable("KUBERNETES_SERVICE_HOST").zip(variable("KUBERNETES_SERVICE_PORT"));
        let server = server.map(|(host, port)| join_host_port(&host, port));
        Self { server, directory: PathBuf::from("/var/run/secrets/kubernetes.io/serviceaccount") }
    }
}

/// An API server's URL, and a client that authenticates to it.
#[derive(Debug, Clone)]
pub(super) struct Access {
    pub(super) server: Url,
    pub(super) client: HttpClient,
}

impl Access {
    pub(super) fn new(
        config: &KubernetesSdConfig,
        account: &ServiceAccount,
    ) -> Result<Self, NetError> {
        let (server, http_client) = match &config.access {
            KubernetesAccess::InCluster => in_cluster(account, &config.position)?,
            KubernetesAccess::Kubeconfig(path) => kubeconfig::read(path, &config.position)?,
            KubernetesAccess::Server { api_server, http_client } => {
                (api_server.parsed().clone(), (**http_client).clone())
            }
        };
        Ok(Self { server, client: HttpClient::new(&http_client, ClientOptions::default())? })
    }
}

/// The namespaces to watch. `None` means all.
pub(super) fn namespaces(
    config: &KubernetesSdConfig,
    account: &ServiceAccount,
) -> Result<Vec<Option<String>>, NetError> {
    let mut namespaces: Vec<_> = config.namespaces.iter().cloned().map(Some).collect();
    if config.own_namespace {
        let path = account.directory.join("namespace");
        let own = std::fs::read_to_string(&path)
            .map_err(|source| unreadable("the pod's namespace", &path, source, &config.position))?;
        let own = Some(own.trim().to_owned());
        if !namespaces.contains(&own) {
            namespaces.push(own);
        }
    }
    Ok(if namespaces.is_empty() { vec![None] } else { namespaces })
}

fn in_cluster(
    account: &ServiceAccount,
    position: &Position,
) -> Result<(Url, HttpClientConfig), NetError> {
    let setup = |message: String| NetError::Setup { position: position.clone(), message };
    let server = account.server.as_ref().ok_or_else(|| {
        setup(
            "not in a Kubernetes cluster: KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set; \
             set api_server or kubeconfig_file, or pass check-config --lint-ignore=missing-file"
                .to_owned(),
        )
    })?;
    let server = Url::parse(&format!("https://{server}"))
        .map_err(|error| setup(format!("{server}: {error}")))?;

    let token = account.directory.join("token");
    // The client rereads the token for each request. Fail early if it is missing.
    std::fs::File::open(&token)
        .map_err(|source| unreadable("the pod's token", &token, source, position))?;

    let http_client = HttpClientConfig {
        authentication: Some(bearer(Source::File(token), position)),
        tls_config: TlsConfig {
            ca: Some(Source::File(account.directory.join("ca.crt"))),
            position: position.clone(),
            ..TlsConfig::default()
        },
        proxy: Some(proxy_from_environment()),
        position: position.clone(),
        ..HttpClientConfig::default()
    };
    Ok((server, http_client))
}

fn unreadable(
    what: &'static str,
    path: &Path,
    source: std::io::Error,
    position: &Position,
) -> NetError {
    NetError::File { position: position.clone(), what, path: path.to_owned(), source }
}
