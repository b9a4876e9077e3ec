//! WeChat Work: sends an application message. The access token is cached for two hours.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use ::http::Method;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use url::Url;

use crate::config::Secret;
use crate::config::alertmanager::WechatConfig;
use crate::model::FailureReason;
use crate::net::Response;
use crate::notify::attempt::Attempt;
use crate::notify::failure::{Cause, Failure};
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::{self, Service};

const TOKEN_LIFETIME: Duration = Duration::from_hours(2);
/// Error codes for an invalid or expired token. The next attempt fetches a new one.
const INVALID_TOKEN_CODES: [i64; 2] = [40014, 42001];
const BUSY_CODE: i64 = -1;
const RATE_LIMIT_CODE: i64 = 45009;
const TEXT_LIMIT: Limit = Limit::Bytes(2048);
const MARKDOWN_LIMIT: Limit = Limit::Bytes(4096);

#[derive(Debug)]
pub(super) struct Wechat {
    service: Service,
    api_url: Url,
    api_secret: SecretField,
    corp_id: Field,
    to_user: Field,
    to_party: Field,
    to_tag: Field,
    agent_id: Field,
    message: Field,
    message_type: String,
    token: Mutex<Option<(Secret, Instant)>>,
}

impl Wechat {
    pub(super) fn new(config: &WechatConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        let markup =
            if config.message_type == "markdown" { Markup::Unescapable } else { Markup::Plain };
        Ok(Self {
            service: build.service(ResponsePolicy {
                details: |_response| String::new(),
                check_body,
                ..ResponsePolicy::default()
            })?,
            api_url: build.url("api_url", &config.api_url)?,
            api_secret: build.secret_template("api_secret", &config.api_secret),
            corp_id: build.text("corp_id", &config.corp_id),
            to_user: build.text("to_user", &config.to_user),
            to_party: build.text("to_party", &config.to_party),
            to_tag: build.text("to_tag", &config.to_tag),
            agent_id: build.text("agent_id", &config.agent_id),
            message: build.markup("message", &config.message, markup),
            message_type: config.message_type.clone(),
            token: Mutex::new(None),
        })
    }

    async fn token(&self, attempt: &mut Attempt) -> Result<Secret, Failure> {
        let cached = self.cached_token();
        let token = match cached {
            Some(token) => token,
            None => self.fetch_token(attempt).await?,
        };
        attempt.add_secret(&token);
        Ok(token)
    }

    fn cached_token(&self) -> Option<Secret> {
        let cached = self.token.lock().unwrap_or_else(PoisonError::into_inner);
        let (token, fetched) = cached.as_ref()?;
        (fetched.elapsed() <= TOKEN_LIFETIME).then(|| token.clone())
    }

    fn cache_token(&self, token: Option<Secret>) {
        let token = token.map(|token| (token, Instant::now()));
        *self.token.lock().unwrap_or_else(PoisonError::into_inner) = token;
    }

    async fn fetch_token(&self, attempt: &mut Attempt) -> Result<Secret, Failure> {
        let secret = attempt.secret(&self.api_secret).await?;
        let corp_id = attempt.render_required(&self.corp_id)?;
        if attempt.is_preview() {
            // Any token will do for a message that is not sent.
            return Ok(secret);
        }

        let parameters = [("corpid", corp_id.as_str()), ("corpsecret", secret.expose())];
        let url = self.url("gettoken", &parameters);
        let request = service::request(Method::GET, url.as_str(), Bytes::new())?;
        let response = self.service.exchange(attempt, request).await?;

        // No message has been sent yet, so an unreadable response must not count as a delivery.
        let failure = self.check(attempt, &response).err();
        if let Some(failure) = failure.filter(|failure| {
            failure.retry && !matches!(failure.cause, Cause::Unreadable | Cause::Incomplete)
        }) {
            return Err(failure);
        }

        let fetched: TokenResponse = serde_json::from_slice(&response.body).map_err(|error| {
            Failure::retryable(format!("unexpected response to gettoken: {error}"))
        })?;
        if fetched.access_token.is_empty() {
            return Err(match fetched.errmsg.as_str() {
                "" => Failure::retryable("unexpected response to gettoken: no access_token"),
                why => {
                    Failure::permanent(format!("invalid APISecret for CorpID: {corp_id}: {why}"))
                }
            });
        }

        let token = Secret::new(&fetched.access_token);
        self.cache_token(Some(token.clone()));
        Ok(token)
    }

    /// Any status other than 200 is retryable.
    fn check(&self, attempt: &Attempt, response: &Response) -> Result<(), Failure> {
        let checked = self.service.check(attempt, response);
        match response.status.as_u16() {
            200 => checked,
            code @ 201..300 => Err(Failure::retryable(format!("unexpected status code {code}"))),
            _ => checked.map_err(|failure| Failure { retry: true, ..failure }),
        }
    }

    fn url(&self, path: &str, parameters: &[(&str, &str)]) -> Url {
        let mut url = service::append_path(&self.api_url, path);
        url.query_pairs_mut().extend_pairs(parameters);
        url
    }
}

impl Notifier for Wechat {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let token = self.token(attempt).await?;
        let mut body = Body {
            text: Content::default(),
            touser: attempt.render_required(&self.to_user)?,
            toparty: attempt.render_required(&self.to_party)?,
            totag: attempt.render_required(&self.to_tag)?,
            agentid: attempt.render_required(&self.agent_id)?,
            safe: "0",
            msgtype: &self.message_type,
            markdown: Content::default(),
        };

        let (slot, limit) = if self.message_type == "markdown" {
            (&mut body.markdown, MARKDOWN_LIMIT)
        } else {
            (&mut body.text, TEXT_LIMIT)
        };
        slot.content = attempt.fit(|attempt| Ok(attempt.render_body(&self.message, limit)))?;

        let url = self.url("message/send", &[("access_token", token.expose())]);
        let request = service::json_request(Method::POST, url.as_str(), &body)?;
        let response = self.service.exchange(attempt, request).await?;

        let reply: SendResponse = serde_json::from_slice(&response.body).unwrap_or_default();
        if INVALID_TOKEN_CODES.contains(&reply.errcode) {
            self.cache_token(None);
        }
        self.check(attempt, &response)?;
        Ok(response.into())
    }
}

fn check_body(response: &Response) -> Result<(), Failure> {
    let SendResponse { errcode, errmsg } = serde_json::from_slice(&response.body)
        .map_err(|error| Failure::unreadable(format!("unexpected response: {error}")))?;
    if errcode == 0 {
        Ok(())
    } else if errcode == RATE_LIMIT_CODE {
        Err(Failure::retryable(errmsg).with_reason(FailureReason::RateLimited))
    } else if errcode == BUSY_CODE || INVALID_TOKEN_CODES.contains(&errcode) {
        Err(Failure::retryable(errmsg))
    } else {
        Err(Failure::permanent(errmsg).content_rejected())
    }
}

#[derive(Debug, Serialize)]
struct Body<'a> {
    text: Content,
    #[serde(skip_serializing_if = "String::is_empty")]
    touser: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    toparty: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    totag: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    agentid: String,
    safe: &'static str,
    msgtype: &'a str,
    markdown: Content,
}

#[derive(Debug, Default, Serialize)]
struct Content {
    content: String,
}

/// The response to `gettoken`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct TokenResponse {
    access_token: String,
    errmsg: String,
}

#[derive(Debug, Default, Deserialize)]
struct SendResponse {
    errcode: i64,
    #[serde(default)]
    errmsg: String,
}

#[cfg(test)]
mod tests {
    use crate::model::FailureReason;
    use crate::net::testing::{MockResponse, RecordedRequest, ok};
    use crate::notify::testing::{self, MockService, firing, mixed};

    const MINIMAL_CONFIG: &str = "wechat_configs: [{api_url: '$URL/cgi-bin', api_secret: 'hunter 2', corp_id: corp, to_user: '@all'}]";

    fn wechat(errcode: i64) -> impl Fn(&RecordedRequest) -> MockResponse + Send + Sync {
        move |seen| {
            if seen.uri.path().ends_with("/gettoken") {
                return ok(r#"{"errcode":0,"errmsg":"ok","access_token":"t0ken"}"#);
            }
            ok(&format!(r#"{{"errcode":{errcode},"errmsg":"because {}"}}"#, seen.uri))
        }
    }

    #[tokio::test]
    async fn fetches_a_token_and_posts() {
        let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), wechat(0)).await;
        let seen = &sent.seen;
        assert_eq!((seen[0].method.as_str(), seen.len()), ("GET", 2));
        assert_eq!(seen[0].uri, "/cgi-bin/gettoken?corpid=corp&corpsecret=hunter+2");
        assert_eq!(
            (seen[0].body.len(), seen[0].header("user-agent")),
            (0, Some("Alertmanager/0.35.0"))
        );
        assert_eq!(seen[1].uri, "/cgi-bin/message/send?access_token=t0ken");
        assert_eq!(seen[1].header("content-type"), Some("application/json"));
        assert_eq!(
            String::from_utf8_lossy(&seen[1].body),
            r#"{"text":{"content":"[FIRING:1] HighCPU (\u003ceu\u003e critical)\nCPU ☃ is \"hot\"\nAlerts Firing:\n"#.to_owned()
                + r#"Labels:\n - alertname = HighCPU\n - cluster = \u003ceu\u003e\n - severity = critical\n"#
                + r#"Annotations:\n - summary = CPU ☃ is \"hot\"\nSource: http://prom/graph?g0.expr=a\u0026b\n\n\n"#
                + r#"AlertmanagerUrl:\nhttp://am.example/#/alerts?receiver=team"},"touser":"@all","safe":"0","#
                + "\"msgtype\":\"text\",\"markdown\":{\"content\":\"\"}}\n"
        );
        assert!(sent.result.is_ok());
    }

    #[tokio::test]
    async fn every_config_key_is_applied() {
        let yaml = "global: {wechat_api_url: '$URL/x/', wechat_api_secret: s3cret, wechat_api_corp_id: c}\n---\n\
            wechat_configs: [{message_type: markdown, message: '**{{ .Status }}**', to_user: u, to_party: p, \
            to_tag: t, agent_id: '{{ len .Alerts }}'}]";
        let sent = testing::send_with_handler(yaml, mixed(), wechat(0)).await;
        assert_eq!(sent.seen[0].uri, "/x/gettoken?corpid=c&corpsecret=s3cret");
        assert_eq!(
            String::from_utf8_lossy(&sent.seen[1].body),
            r#"{"text":{"content":""},"touser":"u","toparty":"p","totag":"t","agentid":"2","safe":"0","#
                .to_owned()
                + "\"msgtype\":\"markdown\",\"markdown\":{\"content\":\"**firing**\"}}\n"
        );
    }

    /// The token is fetched once, and again if WeChat reports it as invalid.
    #[tokio::test]
    async fn the_token_is_cached() {
        for (errcode, fetches) in [(0, 1), (42001, 2), (40014, 2), (40003, 1)] {
            let service = MockService::with_handler(wechat(errcode)).await;
            let integration = testing::integration(&MINIMAL_CONFIG.replace("$URL", &service.url()));
            for _ in 0..2 {
                let result = testing::attempt(&integration, firing()).await;
                match errcode {
                    0 => assert!(result.is_ok()),
                    _ => {
                        let failure = result.unwrap_err();
                        assert_eq!(failure.retry, fetches == 2, "{errcode}");
                        assert_eq!(failure.reason, FailureReason::Other);
                        let error = "because /cgi-bin/message/send?access_token=<redacted>";
                        assert_eq!(failure.error, error);
                    }
                }
            }
            let seen = service.seen();
            let fetched = seen.iter().filter(|seen| seen.uri.path().ends_with("gettoken")).count();
            assert_eq!(fetched, fetches, "{errcode}");
        }
    }

    #[tokio::test]
    async fn nothing_is_sent_without_a_token() {
        for (body, retry, error) in [
            (
                r#"{"errcode":40001,"errmsg":"invalid credential"}"#,
                false,
                "invalid APISecret for CorpID: corp: invalid credential",
            ),
            ("log in", true, "unexpected response to gettoken: expected value at line 1 column 1"),
            ("{}", true, "unexpected response to gettoken: no access_token"),
        ] {
            let sent =
                testing::send_with_handler(MINIMAL_CONFIG, firing(), move |_| ok(body)).await;
            let failure = sent.result.unwrap_err();
            assert_eq!((failure.retry, failure.error.as_str(), sent.seen.len()), (retry, error, 1));
        }
    }

    /// Every status other than 200 is retried.
    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[300, 400, 401, 403, 404, 408]).await;
        let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), |_| {
            (204, Vec::new(), String::new())
        })
        .await;
        assert!(sent.result.unwrap_err().retry);
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter 2", "hunter+2"]).await;
        let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), |seen| {
            ok(&format!(r#"{{"access_token":"t0ken","errcode":1,"errmsg":"{}"}}"#, seen.uri))
        });
        let failure = sent.await.result.unwrap_err();
        assert!(!failure.error.contains("t0ken"), "{failure:?}");
    }

    #[tokio::test]
    async fn a_template_that_fails_still_notifies() {
        let yaml = MINIMAL_CONFIG.replace("to_user:", "message: '{{ .Nope }}', to_user:");
        let sent = testing::send_with_handler(&yaml, firing(), wechat(0)).await;
        let text = String::from_utf8_lossy(&sent.seen[1].body).into_owned();
        assert!(text.contains("[FIRING:1] HighCPU") && text.contains("message failed"), "{text}");
    }
}
