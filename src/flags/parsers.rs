//! Parses the values of the server's flags that need more than `FromStr`.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use http::Method;
use url::Url;

use crate::config::SecretUrl;
use crate::model::{
    AddressError, MatcherMode, Matchers, parse_flag_duration as parse_duration, parse_http_url,
    parse_positive_duration as parse_positive, parse_selector,
};

/// Wraps the parser of a limit for which Alertmanager reads a negative value as 0.
pub(super) fn negative_is_zero<T: Default, E>(
    parse: fn(&str) -> Result<T, E>,
) -> impl Fn(&str) -> Result<T, E> + Clone {
    move |text| match text.strip_prefix('-') {
        Some(magnitude) => parse(magnitude).map(|_| T::default()),
        None => parse(text),
    }
}

/// Parses the URL of a server. The usual error would repeat a password in the value.
#[derive(Clone)]
pub(crate) struct ServerUrl {
    form: &'static str,
    /// The flag for its credentials.
    http_config: &'static str,
}

impl ServerUrl {
    pub(crate) const PROMETHEUS: Self = Self {
        form: "--prometheus.url must be like http://localhost:9090",
        http_config: "--prometheus.http.config.file",
    };
    pub(crate) const ALERTMANAGER: Self = Self {
        form: "--alertmanager.url must be like http://localhost:9093",
        http_config: "--http.config.file",
    };
}

impl TypedValueParser for ServerUrl {
    type Value = Url;

    /// Drops the query and the fragment of a browser's URL.
    fn parse_ref(
        &self,
        _command: &clap::Command,
        _flag: Option<&clap::Arg>,
        value: &std::ffi::OsStr,
    ) -> Result<Url, clap::Error> {
        let mut url =
            parse_http_url(&value.to_string_lossy()).map_err(|cause| invalid(self.form, cause))?;
        if (url.username(), url.password()) != ("", None) {
            return Err(invalid(self.form, format!("credentials go in {}", self.http_config)));
        }
        url.set_query(None);
        url.set_fragment(None);
        Ok(url)
    }
}

fn invalid(form: &str, cause: impl Display) -> clap::Error {
    clap::Error::raw(ErrorKind::ValueValidation, format!("{form}: {cause}\n"))
}

/// Parses `--heartbeat.url`. The usual error would repeat the secret.
#[derive(Clone)]
pub(super) struct HeartbeatUrl;

impl TypedValueParser for HeartbeatUrl {
    type Value = SecretUrl;

    fn parse_ref(
        &self,
        _command: &clap::Command,
        _flag: Option<&clap::Arg>,
        value: &std::ffi::OsStr,
    ) -> Result<SecretUrl, clap::Error> {
        let form = "--heartbeat.url must be an HTTP or HTTPS URL";
        let url = parse_http_url(&value.to_string_lossy()).map_err(|cause| invalid(form, cause))?;
        SecretUrl::new(url.as_str()).map_err(|_invalid| invalid(form, AddressError::Host))
    }
}

pub(super) fn parse_method(text: &str) -> Result<Method, String> {
    match text.to_ascii_uppercase().as_str() {
        "GET" => Ok(Method::GET),
        "POST" => Ok(Method::POST),
        _ => Err("expected GET or POST".to_owned()),
    }
}

pub(super) fn parse_poll_interval(text: &str) -> Result<Duration, String> {
    let interval = parse_positive(text)?;
    if interval > Duration::from_mins(1) {
        Err("the maximum is 1m".to_owned())
    } else {
        Ok(interval)
    }
}

pub(super) fn parse_grace(text: &str) -> Result<Duration, String> {
    let grace = parse_duration(text).map_err(|error| error.to_string())?;
    if grace > Duration::from_hours(24) {
        return Err("the maximum is 1d; 15m suits Prometheus's defaults".to_owned());
    }
    Ok(grace)
}

const SELECTOR_HINT: &str = "write AlertName, label=value or 'AlertName{label=\"value\"}'";

pub(crate) fn parse_one_selector(text: &str) -> Result<Matchers, String> {
    let matchers = parse_selector(text.trim(), true, MatcherMode::default())
        .map_err(|error| format!("{error}; {}", selector_advice(text)))?;
    if text.contains(',') && !text.contains('{') {
        return Err(format!(
            "a comma does not separate selectors; repeat the flag, or {SELECTOR_HINT}"
        ));
    }
    Ok(Matchers::from(matchers))
}

fn selector_advice(text: &str) -> String {
    if text.starts_with(['\'', '"']) || !text.matches('"').count().is_multiple_of(2) {
        format!("the value has a stray quote; {SELECTOR_HINT}")
    } else {
        SELECTOR_HINT.to_owned()
    }
}

pub(crate) fn parse_alert_name(text: &str) -> Result<String, String> {
    let name = text.trim();
    if name.is_empty() || name.contains(['=', '{', '"', '\'', '“', '‘']) {
        return Err("write only the alert's name, without quotes or matchers".to_owned());
    }
    Ok(name.to_owned())
}

/// An empty value exempts no further alert.
pub(super) fn parse_exception(text: &str) -> Result<Matchers, String> {
    if text.is_empty() { Ok(Matchers::default()) } else { parse_one_selector(text) }
}

pub(super) fn parse_trigger(text: &str) -> Result<Matchers, String> {
    let matchers = parse_one_selector(text)?;
    if matchers.iter().all(|matcher| matcher.matches_value("")) {
        return Err(format!(
            "it matches alerts without any of its labels, so the backup might stay active; \
             {SELECTOR_HINT}"
        ));
    }
    Ok(matchers)
}

pub(crate) const MAX_NAME_BYTES: usize = 128;

/// Validates `--delivery.fallback-name`.
pub(crate) fn parse_fallback_name(text: &str) -> Result<Arc<str>, String> {
    if text.is_empty() || text.len() > MAX_NAME_BYTES || text.chars().any(char::is_control) {
        return Err(format!(
            "expected a name of 1 to {MAX_NAME_BYTES} bytes without control characters"
        ));
    }
    Ok(Arc::from(text))
}

pub(super) fn parse_mode(text: &str) -> Result<u32, String> {
    u32::from_str_radix(text, 8)
        .ok()
        .filter(|mode| *mode <= 0o777)
        .ok_or_else(|| format!("{text:?} is not a file mode: expected octal digits such as 0660"))
}
