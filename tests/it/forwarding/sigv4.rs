//! AWS SigV4 signatures, verified by mocks of a managed Alertmanager, SNS and STS.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use aws_lc_rs::{digest, hmac};

use crate::forwarding::transport::{assert_no_secrets_leak, sending_to, wait_for_failure};
use crate::harness::{MockResponse, MockServer, RecordedRequest, eventually, firing, ok};

fn hex(bytes: impl AsRef<[u8]>) -> String {
    bytes.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

fn sign(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
}

/// Returns true if the request has a valid SigV4 signature that covers all required headers.
fn is_signed(
    recorded: &RecordedRequest,
    key_id: &str,
    secret: &str,
    region: &str,
    service: &str,
) -> bool {
    let date = recorded.header("x-amz-date");
    let day = date.get(..8).unwrap_or_default();
    let scope = format!("{day}/{region}/{service}/aws4_request");
    let given = recorded.header("authorization");
    let prefix = format!("AWS4-HMAC-SHA256 Credential={key_id}/{scope}, SignedHeaders=");
    let Some((names, signature)) =
        given.strip_prefix(&prefix).and_then(|rest| rest.split_once(", Signature="))
    else {
        return false;
    };
    let covers = |name: &str| names.split(';').any(|signed| signed == name);
    let has_token = recorded.headers.contains_key("x-amz-security-token");
    if !covers("host") || !covers("x-amz-date") || has_token && !covers("x-amz-security-token") {
        return false;
    }
    let headers: String =
        names.split(';').map(|name| format!("{name}:{}\n", recorded.header(name).trim())).collect();
    let body = hex(digest::digest(&digest::SHA256, &recorded.body));
    let request =
        format!("{}\n{}\n\n{headers}\n{names}\n{body}", recorded.method, recorded.uri.path());
    let request = hex(digest::digest(&digest::SHA256, request.as_bytes()));
    let text = format!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{request}");
    let mut key = format!("AWS4{secret}").into_bytes();
    for part in [day, region, service, "aws4_request"] {
        key = sign(&key, part);
    }
    signature == hex(sign(&key, &text))
}

#[tokio::test]
async fn sigv4_signs_with_the_keys_of_the_file_or_of_the_environment() {
    let server = MockServer::start(|recorded| {
        let file = is_signed(recorded, "AKIDFILE", "file-secret", "eu-west-1", "aps");
        let environment = is_signed(recorded, "AKIDENV", "env-secret", "us-east-2", "aps")
            && recorded.header("x-amz-security-token") == "env-session";
        (if file || environment { 200 } else { 403 }, Vec::new(), String::new())
    })
    .await;
    let file = "path_prefix: /workspaces/ws-1/alertmanager\nsigv4: { region: eu-west-1, access_key: AKIDFILE, secret_key: file-secret }";
    let by_file = sending_to(&server.address(), file).start().await;
    assert_eq!(by_file.push(&firing(0..10)).await, Ok(200));
    server.wait_for(10).await;
    assert_eq!(server.pushes()[0].uri.path(), "/workspaces/ws-1/alertmanager/api/v2/alerts");
    assert_no_secrets_leak(&by_file, &["file-secret"]).await;

    let by_environment = sending_to(&server.address(), "sigv4: {}")
        .environment("AWS_REGION", "us-east-2")
        .environment("AWS_ACCESS_KEY_ID", "AKIDENV")
        .environment("AWS_SECRET_ACCESS_KEY", "env-secret")
        .environment("AWS_SESSION_TOKEN", "env-session")
        .start()
        .await;
    assert_eq!(by_environment.push(&firing(0..10)).await, Ok(200));
    server.wait_for(20).await;
    assert_no_secrets_leak(&by_environment, &["env-secret", "env-session"]).await;
    by_environment.assert_balance().await;
}

const REGION: &str = "eu-west-1";

/// How STS responds to the next request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StsReply {
    Deny,
    /// Issues credentials with this lifetime.
    Grant(Duration),
}

/// A mock STS. It accepts `AssumeRole` requests signed with the base keys, and remembers the
/// credentials it issues.
#[derive(Debug, Clone)]
struct MockSts {
    reply: Arc<Mutex<StsReply>>,
    /// The expiration of each set of credentials, in order of issue.
    expirations: Arc<Mutex<Vec<SystemTime>>>,
}

impl MockSts {
    fn new() -> Self {
        Self { reply: Arc::new(Mutex::new(StsReply::Deny)), expirations: Arc::default() }
    }

    fn set(&self, reply: StsReply) {
        *self.reply.lock().expect("an unpoisoned lock") = reply;
    }

    fn issued(&self) -> usize {
        self.expirations.lock().expect("an unpoisoned lock").len()
    }

    /// The response to `AssumeRole`.
    fn assume(&self, recorded: &RecordedRequest) -> MockResponse {
        let rejected = |code: &str| {
            let text = format!(
                "<ErrorResponse><Error><Type>Sender</Type><Code>{code}</Code><Message>no</Message></Error></ErrorResponse>"
            );
            (403, Vec::new(), text)
        };
        if !is_signed(recorded, "AKIDBASE", "base-secret", REGION, "sts") {
            return rejected("SignatureDoesNotMatch");
        }
        let form: BTreeMap<_, _> =
            url::form_urlencoded::parse(&recorded.body).into_owned().collect();
        let wanted = [
            ("Action", "AssumeRole"),
            ("DurationSeconds", "900"),
            ("ExternalId", "ext & co"),
            ("RoleArn", "arn:aws:iam::1:role/alerts"),
            ("RoleSessionName", "tocsin"),
            ("Version", "2011-06-15"),
        ];
        let wanted = wanted.map(|(name, value)| (name.to_owned(), value.to_owned()));
        if form != BTreeMap::from(wanted)
            || recorded.uri.path() != "/"
            || recorded.method != http::Method::POST
        {
            return rejected("ValidationError");
        }
        let StsReply::Grant(lifetime) = *self.reply.lock().expect("an unpoisoned lock") else {
            return rejected("AccessDenied");
        };
        let mut expirations = self.expirations.lock().expect("an unpoisoned lock");
        let end = now() + lifetime;
        expirations.push(end);
        let number = expirations.len();
        let end = rfc3339(end);
        ok(format!(
            "<AssumeRoleResponse xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\">\n<AssumeRoleResult>\n\
             <AssumedRoleUser><Arn>arn:aws:sts::1:assumed-role/alerts/tocsin</Arn></AssumedRoleUser>\n<Credentials>\n\
             <AccessKeyId>ASIA{number}</AccessKeyId>\n<SecretAccessKey>temporary-{number}/+</SecretAccessKey>\n\
             <SessionToken>session-{number}/+==</SessionToken>\n<Expiration>{end}</Expiration>\n</Credentials>\n\
             </AssumeRoleResult>\n</AssumeRoleResponse>"
        ))
    }

    /// Returns true if the request is signed with issued credentials that have not expired.
    fn is_authorized(&self, recorded: &RecordedRequest, service: &str) -> bool {
        let expirations = self.expirations.lock().expect("an unpoisoned lock").clone();
        expirations.iter().zip(1..).any(|(end, number)| {
            let (id, secret) = (format!("ASIA{number}"), format!("temporary-{number}/+"));
            is_signed(recorded, &id, &secret, REGION, service)
                && recorded.header("x-amz-security-token") == format!("session-{number}/+==")
                && now() < *end
        })
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "STS and the process under test must use the same clock"
)]
fn now() -> SystemTime {
    SystemTime::now()
}

/// RFC 3339 in whole seconds.
fn rfc3339(time: SystemTime) -> String {
    let since = time.duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
    tocsin::model::Timestamp::from_unix(since.as_secs() as i64, 0).to_string()
}

/// Starts a service that accepts requests signed with the role's credentials, and counts the
/// others.
async fn start_service(
    roles: &MockSts,
    service: &'static str,
    rejected: &Arc<AtomicUsize>,
) -> MockServer {
    let (roles, rejected) = (roles.clone(), Arc::clone(rejected));
    MockServer::start(move |recorded| {
        let is_valid = roles.is_authorized(recorded, service);
        rejected.fetch_add(usize::from(!is_valid), Ordering::Relaxed);
        (if is_valid { 200 } else { 403 }, Vec::new(), String::new())
    })
    .await
}

#[tokio::test]
async fn role_credentials_are_renewed_before_they_expire() {
    let roles = MockSts::new();
    let sts = {
        let roles = roles.clone();
        MockServer::start(move |recorded| roles.assume(recorded)).await
    };
    let rejected = Arc::default();
    let alertmanager = start_service(&roles, "aps", &rejected).await;
    let sns = start_service(&roles, "sns", &rejected).await;
    let sigv4 = format!(
        "sigv4: {{ region: {REGION}, access_key: AKIDBASE, secret_key: base-secret, external_id: ext & co, \
         role_arn: 'arn:aws:iam::1:role/alerts' }}"
    );
    let receivers = format!(
        "route: {{ receiver: team, group_wait: 10ms }}\nreceivers:\n- name: team\n  sns_configs:\n  \
         - api_url: 'http://{}/'\n    topic_arn: 'arn:aws:sns:eu-west-1:1:ops'\n    {sigv4}\n",
        sns.address()
    );
    let tocsin = sending_to(&alertmanager.address(), &sigv4)
        .file("alertmanager.yml", receivers)
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.local=always")
        .environment("AWS_ENDPOINT_URL_STS", format!("http://{}", sts.address()))
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(0..10)).await, Ok(200));
    wait_for_failure(&tocsin, "403 Forbidden: AccessDenied no").await;
    assert!(alertmanager.requests().is_empty(), "nothing goes out unsigned");

    // Each client fetches its own credentials. Those that expire in just over a minute are cached
    // only briefly.
    roles.set(StsReply::Grant(Duration::from_secs(62)));
    alertmanager.wait_for(10).await;
    eventually("a message to SNS", || async { sns.requests().pop() }).await;
    let first = roles.issued();
    roles.set(StsReply::Grant(Duration::from_secs(900)));
    eventually("a request signed with new keys", || async {
        assert_eq!(tocsin.push(&firing(0..10)).await, Ok(200));
        let newest = format!("Credential=ASIA{}/", roles.issued());
        let signed = alertmanager
            .requests()
            .iter()
            .any(|recorded| recorded.header("authorization").contains(&newest));
        (roles.issued() > first && signed).then_some(())
    })
    .await;
    assert_eq!(rejected.load(Ordering::Relaxed), 0, "no expired or unknown credentials were used");
    assert_no_secrets_leak(&tocsin, &["base-secret", "temporary-", "session-"]).await;
    tocsin.assert_balance().await;
}
