//! Shared by the amtool-compatible commands: flags, configuration file, label parsing and tables.

mod api_v2;
mod arguments;
mod labels;
mod print;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::{Args, ValueEnum};
use tokio::time::Instant;

pub(super) use api_v2::{AlertQuery, ApiError, ApiV2};
pub(super) use arguments::{
    ALERTMANAGER_URL, HTTP_CONFIG, from_environment, is_command, merge, normalise,
};
pub(super) use labels::{annotations, equalities, pairs};
pub(super) use print::{Table, json_line};

use super::connection::Connection;
use crate::config::{Authentication, BasicAuth, HttpClientConfig, Position, Secret, Source};
use crate::daemon::COMMAND_USER_AGENT;
use crate::flags::matcher_mode;
use crate::model::{
    ApiTime, Endpoint, MatcherMode, PathFlag, parse_flag_duration, parse_http_url, printable,
};
use crate::net::{ClientOptions, HttpClient};
use crate::template::{Time, Zone};

/// Boolean flags, which can be negated as `--no-FLAG`.
pub(super) const BOOLEAN_FLAGS: [&str; 3] = ["verbose", "version-check", "require-comment"];

/// The first Alertmanager version that supports negative matchers in silences.
const NEGATIVE_MATCHERS_VERSION: [u32; 2] = [0, 22];

/// `--output`
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Output {
    /// A table of the main fields.
    Simple,
    /// A table of all fields.
    Extended,
    /// The API's JSON.
    Json,
}

/// In the help, these flags follow those of the command.
const HEADING: &str = "Connection and output";

/// The flags of every amtool-compatible command.
#[derive(Debug, Args)]
pub(super) struct Amtool {
    /// Time format, as a Go layout.
    #[arg(long = "date.format", value_name = "LAYOUT", default_value = "2006-01-02 15:04:05 MST",
        help_heading = HEADING)]
    date_format: String,
    /// Print the server's URL first.
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
        default_value_t = false, action = clap::ArgAction::Set, value_name = "BOOL",
        help_heading = HEADING)]
    verbose: bool,
    /// URL of tocsin or Alertmanager: http://HOST:PORT, optionally with USER:PASSWORD@ before the
    /// host, or unix:PATH. Also read from TOCSIN_URL. `tocsin alert`
    /// and `tocsin silence` default to the local sidecar, 127.0.0.1:9095.
    #[arg(long = "alertmanager.url", alias = "tocsin.url", value_name = "URL",
        help_heading = HEADING)]
    pub(super) url: Option<String>,
    /// Output format.
    #[arg(short, long, value_enum, default_value = "simple", help_heading = HEADING)]
    pub(super) output: Output,
    /// Timeout for the whole command.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = parse_flag_duration,
        help_heading = HEADING)]
    pub(super) timeout: Duration,
    /// File with the CA, client certificate and credentials, in http_config format. Also read from
    /// TOCSIN_HTTP_CONFIG_FILE.
    #[arg(long = "http.config.file", value_name = "FILE", help_heading = HEADING,
        value_parser = PathFlag::MayBeEmpty)]
    http_config: Option<PathBuf>,
    /// Warn if the Alertmanager is too old for negative matchers.
    #[arg(long = "version-check", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", default_value_t = true, action = clap::ArgAction::Set,
        value_name = "BOOL", help_heading = HEADING)]
    version_check: bool,
    /// Syntax of matchers and label names: classic-mode or utf8-strict-mode.
    #[arg(long = "enable-feature", value_name = "FEATURES", default_value = "",
        value_parser = matcher_mode, help_heading = HEADING)]
    pub(super) mode: MatcherMode,
}

impl Amtool {
    /// Runs `command` with a client for the server.
    pub(super) fn run<F>(&self, command: impl FnOnce(ApiV2) -> F) -> anyhow::Result<ExitCode>
    where
        F: Future<Output = anyhow::Result<ExitCode>>,
    {
        self.run_as(COMMAND_USER_AGENT, command)
    }

    pub(super) fn run_as<F>(
        &self,
        user_agent: &str,
        command: impl FnOnce(ApiV2) -> F,
    ) -> anyhow::Result<ExitCode>
    where
        F: Future<Output = anyhow::Result<ExitCode>>,
    {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let client = self.client(user_agent)?;
            self.check_version(&client).await;
            command(client).await.map_err(|error| self.name_socket(error))
        })
    }

    /// A client for tocsin's own API at the same server.
    pub(super) fn connection(&self) -> Option<Connection> {
        Some(Connection::new(self.url.clone()?, self.http_config.clone(), self.timeout))
    }

    /// A request over a Unix socket has the URL `http://localhost`, which misleads in an error.
    fn name_socket(&self, error: anyhow::Error) -> anyhow::Error {
        if let Some(ApiError::Send { .. }) = error.downcast_ref::<ApiError>()
            && let Some(url) = &self.url
            && let Ok(endpoint) = Endpoint::parse(url)
            && let Some(path) = endpoint.unix_socket()
        {
            return error.context(format!("no response from unix:{}", path.display()));
        }
        error
    }

    fn client(&self, user_agent: &str) -> anyhow::Result<ApiV2> {
        let Some(text) = &self.url else { bail!("required flag --alertmanager.url not provided") };
        // An empty URL means `localhost:9093`, as in amtool.
        let text = if text.is_empty() { "http://localhost:9093" } else { text.as_str() };
        let file = self.http_config.as_deref().filter(|file| !file.as_os_str().is_empty());
        let (text, login) = split_credentials(text);
        if login.is_some() && file.is_some() {
            bail!("the URL has credentials, and http.config.file is set too; remove one of them");
        }
        let endpoint = Endpoint::parse(&text).context("--alertmanager.url")?;
        if self.verbose {
            println!("using Alertmanager at {text}");
        }
        let http = http_client_as(user_agent, &endpoint, login, file)?;
        Ok(ApiV2::new(http, endpoint, Instant::now() + self.timeout))
    }

    /// Warns about a server that would misread negative matchers. Connection errors are left for
    /// the command to report.
    async fn check_version(&self, client: &ApiV2) {
        if !self.version_check {
            return;
        }
        let Ok(status) = client.status().await else { return };
        let version = status.version_info.version;
        if is_older(&version, NEGATIVE_MATCHERS_VERSION) {
            eprintln!(
                "Warning: this is Alertmanager {}. Versions before 0.22 treat the silence \
                 matchers != and !~ as = and =~.",
                printable(&version)
            );
        }
    }

    /// Formats a time in the zone that the server sent it in.
    pub(super) fn date(&self, time: ApiTime) -> String {
        let zone = match time.offset {
            None | Some(0) => Zone::Utc,
            Some(offset) => Zone::Fixed { name: "".into(), offset },
        };
        let time = Time::new(time.at.unix_seconds(), time.at.subsec_nanos(), zone);
        String::from_utf8_lossy(&time.format(self.date_format.as_bytes())).into_owned()
    }
}

/// Whether a version such as `0.21.0` comes before `than`.
fn is_older(version: &str, than: [u32; 2]) -> bool {
    let numbers: Result<Vec<u32>, _> = version.split('.').take(2).map(str::parse).collect();
    numbers.is_ok_and(|numbers| numbers[..] < than[..])
}

/// The client of every command. `file` is `--http.config.file`, and `login` replaces its
/// credentials.
pub(super) fn http_client(
    endpoint: &Endpoint,
    login: Option<BasicAuth>,
    file: Option<&Path>,
) -> anyhow::Result<HttpClient> {
    http_client_as(COMMAND_USER_AGENT, endpoint, login, file)
}

pub(super) fn http_client_as(
    user_agent: &str,
    endpoint: &Endpoint,
    login: Option<BasicAuth>,
    file: Option<&Path>,
) -> anyhow::Result<HttpClient> {
    let mut config = match file.filter(|file| !file.as_os_str().is_empty()) {
        Some(file) => HttpClientConfig::load(file)?,
        None => HttpClientConfig::default(),
    };
    if let Some(login) = login {
        config.authentication = Some(Authentication::BasicAuth(login));
    }
    let options = ClientOptions {
        user_agent: user_agent.to_owned(),
        unix_socket: endpoint.unix_socket().map(Into::into),
        ..ClientOptions::default()
    };
    Ok(HttpClient::new(&config, options)?)
}

/// Splits the credentials off a URL.
pub(super) fn split_credentials(text: &str) -> (String, Option<BasicAuth>) {
    let Ok(mut url) = parse_http_url(text) else { return (text.to_owned(), None) };
    let user = percent_decode(url.username());
    if user.is_empty() && url.password().is_none() {
        return (text.to_owned(), None);
    }
    let password = Secret::new(&percent_decode(url.password().unwrap_or_default()));
    let login = BasicAuth {
        username: Source::Inline(user),
        password: Source::Inline(password),
        position: Position::default(),
    };
    // These fail only for URLs without a host, which have no credentials.
    let _ = url.set_username("").and_then(|()| url.set_password(None));
    (url.to_string(), Some(login))
}

/// Percent-decodes a part of a URL.
fn percent_decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        let is_old = |version| is_older(version, NEGATIVE_MATCHERS_VERSION);
        assert!(is_old("0.21.0") && is_old("0.9.1"));
        assert!(
            !is_old("0.22.0-rc.1")
                && !is_old("0.34.0")
                && !is_old("1.0.0")
                && !is_old("")
                && !is_old("(devel)")
        );
    }

    #[test]
    fn a_login_in_the_url_becomes_basic_authentication() {
        let (url, login) = split_credentials("http://me:p%40ss@am:9093/x");
        assert_eq!(url, "http://am:9093/x");
        let login = login.unwrap();
        assert_eq!(login.username, Source::Inline("me".to_owned()));
        assert!(matches!(login.password, Source::Inline(secret) if secret.expose() == "p@ss"));
        assert_eq!(split_credentials("me:pass@am:9093").0, "http://am:9093/");
        assert_eq!(split_credentials("http://am").0, "http://am");
        assert_eq!(split_credentials("unix:/x").0, "unix:/x");
    }
}
