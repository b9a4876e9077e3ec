//! Reads kubeconfig files.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use url::Url;

use super::http_config::{bearer, proxy_from_environment};
use crate::config::yaml::{self, Decode, Fields};
use crate::config::{
    Authentication, BasicAuth, ClientCertificate, HttpClientConfig, Position, ProxyAddress, Secret,
    Source, TlsConfig, text_file,
};
use crate::net::NetError;

const MAX_FILE_BYTES: u64 = 4 << 20;

/// Returns the API server and the client settings of the current context.
pub(super) fn read(path: &Path, position: &Position) -> Result<(Url, HttpClientConfig), NetError> {
    let setup = |message: String| NetError::Setup { position: position.clone(), message };
    let unreadable = |source| NetError::File {
        position: position.clone(),
        what: "kubeconfig",
        path: path.to_owned(),
        source,
    };
    let file = text_file::open(path).map_err(unreadable)?;
    let text = text_file::read_from(file, MAX_FILE_BYTES).map_err(unreadable)?;
    let decoded =
        yaml::read(path, &text, |root| root.fields(|fields| current(fields, position))?);
    decoded.map_err(|error| setup(format!("kubeconfig: {error}")))
}

fn current(fields: &mut Fields<'_>, position: &Position) -> Option<(Url, HttpClientConfig)> {
    let name = fields.text("current-context");
    if name.is_none() {
        fields.value().error("no current-context is set");
    }
    let context = entry(fields, "contexts", "context", &name?, |fields| {
        let names = (fields.text("cluster"), fields.text("user"));
        fields.rest();
        names
    });
    let (cluster, user) = context?;

    let authentication = user.and_then(|user| {
        entry(fields, "users", "user", &user, |fields| credentials(fields, position))
    });
    let (authentication, certificate) = authentication.unwrap_or_default();

    let cluster = entry(fields, "clusters", "cluster", &cluster.unwrap_or_default(), |fields| {
        let server: Option<crate::config::Url> = fields.get_if_set("server");
        if server.is_none() {
            fields.value().error("no server is set");
        }
        let tls_config = TlsConfig {
            ca: data_or_file(fields, "certificate-authority-data", "certificate-authority"),
            certificate,
            server_name: fields.text("tls-server-name"),
            insecure_skip_verify: fields.get_or_default("insecure-skip-tls-verify"),
            position: position.clone(),
            ..TlsConfig::default()
        };

        let mut proxy = proxy_from_environment();
        if let Some(proxy_url) = fields.get_if_set("proxy-url") {
            proxy.address = ProxyAddress::Url { proxy_url, no_proxy: String::new() };
        }

        fields.rest();
        Some((server?.parsed().clone(), tls_config, proxy))
    });
    fields.rest();

    let (server, tls_config, proxy) = cluster??;
    let http_client = HttpClientConfig {
        authentication,
        tls_config,
        proxy: Some(proxy),
        position: position.clone(),
        ..HttpClientConfig::default()
    };
    Some((server, http_client))
}

/// Decodes the field `key` of the element of `list` that is called `name`.
fn entry<T>(
    fields: &mut Fields<'_>,
    list: &'static str,
    key: &'static str,
    name: &str,
    decode: impl FnOnce(&mut Fields<'_>) -> T,
) -> Option<T> {
    let is_named = |(key, value): &(&str, yaml::Value<'_>)| {
        *key == "name" && value.scalar().is_some_and(|scalar| scalar.text == name)
    };
    let found = fields.items(list).into_iter().find(|item| item.entries().iter().any(is_named));
    let found = found.and_then(|item| item.entries().into_iter().find(|(name, _)| *name == key));
    if found.is_none() {
        fields.value().error(format!("{name:?} is not in {list}"));
    }
    found?.1.fields(decode)
}

/// Decodes a user's `Authorization` header and client certificate. Both are optional.
fn credentials(
    fields: &mut Fields<'_>,
    position: &Position,
) -> (Option<Authentication>, Option<ClientCertificate>) {
    let programs = ["exec", "auth-provider", "as", "as-uid", "as-groups", "as-user-extra"];
    let help = "use a token, a username and password, or a client certificate";
    fields.reject(&programs, "not supported by tocsin", help);

    let token_file: Option<PathBuf> = fields.get_if_set("tokenFile");
    let token: Option<Secret> = fields.get_if_set("token");
    let (username, password) = (fields.text("username"), fields.get_if_set("password"));
    let token = token_file.map(Source::File).or_else(|| token.map(Source::Inline));
    let basic = username.map(|username| {
        Authentication::BasicAuth(BasicAuth {
            username: Source::Inline(username),
            password: Source::Inline(password.unwrap_or_default()),
            position: position.clone(),
        })
    });

    let cert = data_or_file(fields, "client-certificate-data", "client-certificate");
    let key: Option<Source<String>> = data_or_file(fields, "client-key-data", "client-key");
    let key = key.map(|key| match key {
        Source::Inline(text) => Source::Inline(Secret::new(&text)),
        Source::File(path) => Source::File(path),
    });
    fields.rest();

    let certificate = cert.zip(key).map(|(cert, key)| ClientCertificate { cert, key });
    (token.map(|token| bearer(token, position)).or(basic), certificate)
}

/// Reads a setting that is either inline in base64 (`data`) or a path (`file`).
fn data_or_file(
    fields: &mut Fields<'_>,
    data: &'static str,
    file: &'static str,
) -> Option<Source<String>> {
    let path: Option<PathBuf> = fields.get_if_set(file);
    let value = fields.present(&[data]).into_iter().next();
    fields.ignore(&[data]);
    let Some(value) = value else { return path.map(Source::File) };
    let text = Secret::decode(&value)?;
    let decoded =
        STANDARD.decode(text.expose().trim()).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    if decoded.is_none() {
        value.secret_error("must be base64-encoded text");
    }
    decoded.map(Source::Inline)
}
