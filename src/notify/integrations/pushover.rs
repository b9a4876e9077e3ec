//! Pushover: sends a push message, with all parameters in the query string.

use std::collections::BTreeMap;
use std::time::Duration;

use ::http::{HeaderValue, Method, header};
use tokio::sync::Semaphore;

use crate::config::alertmanager::PushoverConfig;
use crate::model::query_escape;
use crate::notify::attempt::Attempt;
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::{Service, request};
use crate::notify::warning::WarningKind;

const URL: &str = "https://api.pushover.net/1/messages.json";
const TITLE_LIMIT: Limit = Limit::Chars(250);
const MESSAGE_LIMIT: Limit = Limit::Chars(1024);
const URL_LIMIT: Limit = Limit::Chars(512);
const URL_TITLE_LIMIT: Limit = Limit::Chars(100);
/// The priority for which Pushover checks `retry` and `expire`.
const EMERGENCY: &str = "2";
const MIN_RETRY_SECONDS: u64 = 30;
const MAX_EXPIRE_SECONDS: u64 = 10_800;
/// Pushover rejects an empty message.
const NO_TEXT: &str = "(no details)";
/// Pushover may block a client's address if it runs more requests at once, or retries sooner.
const MAX_REQUESTS: usize = 2;
const MIN_RETRY_DELAY: Duration = Duration::from_secs(5);

/// The requests of all receivers count toward the limit.
static ALL_REQUESTS: Semaphore = Semaphore::const_new(MAX_REQUESTS);

#[derive(Debug)]
pub(super) struct Pushover {
    service: Service,
    /// A storm waits here, so that another receiver's page does not queue behind all of it.
    requests: Semaphore,
    url: String,
    user_key: SecretField,
    token: SecretField,
    title: Field,
    message: Field,
    link: Field,
    link_title: Field,
    device: Field,
    sound: Field,
    priority: Field,
    retry_seconds: u64,
    expire_seconds: u64,
    /// Parameters that do not depend on the notification.
    fixed: Vec<(&'static str, String)>,
}

impl Pushover {
    pub(super) fn new(config: &PushoverConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        let mut fixed = Vec::new();
        if config.ttl.as_secs() > 0 {
            fixed.push(("ttl", config.ttl.as_secs().to_string()));
        }
        for (name, _) in
            [("html", config.html), ("monospace", config.monospace)].iter().filter(|(_, set)| *set)
        {
            fixed.push((name, "1".to_owned()));
        }

        let message = if config.html {
            build.html("message", &config.message)
        } else {
            build.text("message", &config.message)
        };

        Ok(Self {
            service: build.service(ResponsePolicy::default())?,
            requests: Semaphore::new(MAX_REQUESTS),
            url: URL.to_owned(),
            user_key: build.secret_template("user_key", &config.user_key),
            token: build.secret_template("token", &config.token),
            title: build.text("title", &config.title),
            message,
            link: build.text("url", &config.url),
            link_title: build.text("url_title", &config.url_title),
            device: build.text("device", &config.device),
            sound: build.text("sound", &config.sound),
            priority: build.text("priority", &config.priority),
            retry_seconds: config.retry.as_secs(),
            expire_seconds: config.expire.as_secs(),
            fixed,
        })
    }

    /// Replaces the API's fixed URL.
    #[cfg(test)]
    pub(super) fn with_url(self, url: String) -> Self {
        Self { url, ..self }
    }

    /// `retry` and `expire`, within the range that Pushover accepts for `priority`.
    fn repetition(&self, attempt: &mut Attempt, priority: &str) -> (u64, u64) {
        let configured = (self.retry_seconds, self.expire_seconds);
        let valid @ (retry, expire) =
            (configured.0.max(MIN_RETRY_SECONDS), configured.1.min(MAX_EXPIRE_SECONDS));
        if priority != EMERGENCY || valid == configured {
            return configured;
        }
        let warning = format!("retry or expire is out of range; sent {retry}s and {expire}s");
        attempt.warn(WarningKind::Repaired, warning);
        valid
    }

    /// Every parameter except the credentials.
    fn parameters(&self, attempt: &mut Attempt) -> BTreeMap<&'static str, String> {
        let trim = |text: &str| text.trim().to_owned();
        let priority = attempt.render_choice(&self.priority, trim, PushoverConfig::PRIORITIES, "");
        let (retry, expire) = self.repetition(attempt, priority);

        let title = attempt.render_title_within(&self.title, TITLE_LIMIT);
        let [link, link_title] = [(&self.link, URL_LIMIT), (&self.link_title, URL_TITLE_LIMIT)]
            .map(|(field, limit)| {
                let text = attempt.render_optional(field);
                attempt.truncate(field, text, limit)
            });
        let device = attempt.render_routing(&self.device);
        let sound = attempt.render_routing(&self.sound);

        let message = attempt.render_body_beside(&self.message, MESSAGE_LIMIT, &[&title]);
        let message = Some(message.trim()).filter(|text| !text.is_empty()).unwrap_or(NO_TEXT);

        let rendered = [
            ("title", title),
            ("message", message.to_owned()),
            ("url", link),
            ("url_title", link_title),
            ("device", device),
            ("sound", sound),
            ("priority", priority.to_owned()),
            ("retry", retry.to_string()),
            ("expire", expire.to_string()),
        ];
        self.fixed.iter().cloned().chain(rendered).collect()
    }
}

impl Notifier for Pushover {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let token = attempt.secret(&self.token).await?;
        let user = attempt.secret(&self.user_key).await?;
        let mut parameters = attempt.fit(|attempt| Ok(self.parameters(attempt)))?;
        parameters.insert("token", token.expose().to_owned());
        parameters.insert("user", user.expose().to_owned());
        let query =
            parameters.iter().map(|(name, value)| format!("{name}={}", query_escape(value)));
        let url = format!("{}?{}", self.url, query.collect::<Vec<_>>().join("&"));
        let mut post = request(Method::POST, &url, Vec::new())?;
        post.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain"));

        let _permits = (self.requests.acquire().await, ALL_REQUESTS.acquire().await);
        let response = self.service.send(attempt, post).await.map_err(|failure| {
            let retry_after = failure.retry_after.max(failure.retry.then_some(MIN_RETRY_DELAY));
            Failure { retry_after, ..failure }
        })?;
        Ok(response.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::alertmanager::Integration as Settings;
    use crate::notify::Integration;
    use crate::notify::testing::{self, MockService, firing, resolved, with_long_text};

    fn integration(yaml: &str, url: &str) -> Integration {
        testing::integration_with(yaml, |settings, build| {
            let Settings::Pushover(config) = settings else { panic!("Pushover") };
            let notifier = Pushover::new(config, build).unwrap();
            assert_eq!(notifier.url, "https://api.pushover.net/1/messages.json");
            Box::new(notifier.with_url(format!("{url}/1/messages.json")))
        })
    }

    #[tokio::test]
    async fn messages() {
        let service = MockService::start().await;
        let plain =
            integration("pushover_configs: [{user_key: USER-KEY, token: TOKEN}]", &service.url());
        testing::attempt(&plain, firing()).await.unwrap();
        testing::attempt(&plain, resolved()).await.unwrap();
        let every = "pushover_configs:\n- {user_key: 'u-{{ .Status }}', token: TOKEN, title: '{{ .CommonAnnotations.text }}', \
                     message: '<b>{{ .CommonLabels.cluster }}</b>{{ .CommonAnnotations.text }}', url: 'http://x/~*', \
                     url_title: ut, device: d, sound: s, priority: '1', retry: 90s, expire: 2h, ttl: 10m, html: true}";
        testing::attempt(&integration(every, &service.url()), with_long_text(1100)).await.unwrap();
        let empty = "pushover_configs: [{user_key: USER-KEY, token: TOKEN, message: '{{ \" \" }}', monospace: true}]";
        testing::attempt(&integration(empty, &service.url()), firing()).await.unwrap();
        let seen = service.seen();
        assert_eq!(
            (seen[0].method.as_str(), seen[0].header("content-type")),
            ("POST", Some("text/plain"))
        );
        assert_eq!(
            (seen[0].header("user-agent"), seen[0].body.len()),
            (Some("Alertmanager/0.35.0"), 0)
        );
        assert_eq!(
            seen[0].uri.to_string(),
            "/1/messages.json?device=&expire=3600&message=CPU+%E2%98%83+is+%22hot%22%0A%0AAlerts+Firing%3A%0ALabels%3A\
             %0A+-+alertname+%3D+HighCPU%0A+-+cluster+%3D+%3Ceu%3E%0A+-+severity+%3D+critical%0AAnnotations%3A%0A+-+\
             summary+%3D+CPU+%E2%98%83+is+%22hot%22%0ASource%3A+http%3A%2F%2Fprom%2Fgraph%3Fg0.expr%3Da%26b&priority=2\
             &retry=60&sound=&title=%5BFIRING%3A1%5D+HighCPU+%28%3Ceu%3E+critical%29&token=TOKEN&url=http%3A%2F%2F\
             am.example%2F%23%2Falerts%3Freceiver%3Dteam&url_title=&user=USER-KEY"
        );
        assert!(seen[1].uri.query().unwrap().contains("&priority=0&"));
        let character = "%E6%B1%89";
        assert_eq!(
            seen[2].uri.query().unwrap(),
            format!(
                "device=d&expire=7200&html=1&message=%3Cb%3E%26lt%3Beu%26gt%3B%3C%2Fb%3E{half}%E2%80%A6{half}&priority=1&retry=90&\
                 sound=s&title={}%E2%80%A6&token=TOKEN&ttl=600&url=http%3A%2F%2Fx%2F~%2A&url_title=ut&user=u-firing",
                character.repeat(249),
                half = character.repeat((1023 - 17) / 2)
            )
        );
        let query = seen[3].uri.query().unwrap();
        assert!(query.contains("message=%28no+details%29&monospace=1&"), "{query}");
    }

    #[tokio::test]
    async fn a_third_request_waits_even_if_it_is_another_receivers() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let mut attempts = tokio::task::JoinSet::new();
        for _ in 0..3 {
            let receiver = integration("pushover_configs: [{user_key: USER, token: TOKEN}]", &url);
            attempts.spawn(async move { testing::attempt(&receiver, firing()).await });
        }

        let first = listener.accept().await.unwrap();
        let _second = listener.accept().await.unwrap();
        let third = tokio::time::timeout(Duration::from_millis(300), listener.accept()).await;
        assert!(third.is_err(), "three requests ran at once");

        drop(first);
        listener.accept().await.unwrap();
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        for (status, retry) in [(400, false), (429, true), (500, true)] {
            let service =
                MockService::with_handler(move |seen| (status, Vec::new(), seen.uri.to_string()))
                    .await;
            let yaml = "pushover_configs: [{user_key: us3r-hunter2, token: tok3n-hunter2}]";
            let failure =
                testing::attempt(&integration(yaml, &service.url()), firing()).await.unwrap_err();
            assert_eq!(failure.retry, retry);
            assert_eq!(failure.retry_after, retry.then_some(Duration::from_secs(5)));
            assert!(!failure.error.contains("hunter2"), "{failure:?}");
        }
    }
}
