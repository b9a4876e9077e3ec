//! Email delivery to the mock server and to aiosmtpd.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::config::Secret;
use crate::model::{DeliveryId, FailureReason, Notification};
use crate::net::smtp_mock::{Behaviour, MailServer};
use crate::net::testing::Authority;
use crate::net::xoauth2_response;
use crate::notify::testing::{MockService, attempt, firing, integration, mixed, resolved};
use crate::notify::{Delivered, WarningKind};

fn yaml(smarthost: impl std::fmt::Display, more: &str) -> String {
    format!(
        "email_configs:\n- smarthost: '{smarthost}'\n  from: Alerts <alertmanager@example.org>\n  require_tls: false\n\
         {}",
        more.lines().map(|line| format!("  {line}\n")).collect::<String>()
    )
}

const EVERYTHING: &str = r#"to: 'a@example.org, "B Ö" <b@example.org>'
hello: us.example
text: '{{ template "__subject" . }} ümlaut'
html: '<b>{{ .CommonAnnotations.summary }}</b>'
headers: {x-foo: 'bär {{ .Status }}', message-id: '<fixed@example.org>'}
threading: {enabled: true, thread_by_date: daily}
"#;

/// The expected email was captured from Alertmanager 0.33.1, except that it encodes all of `To`.
#[tokio::test]
async fn full_email_matches_alertmanager() {
    let mail = MailServer::start(Behaviour::default()).await;
    let delivered = attempt(&integration(&yaml(mail.address, EVERYTHING)), firing()).await.unwrap();
    assert_eq!(delivered.response_text(), "250 taken");
    let heard = mail.received_lines();
    assert_eq!(
        &heard[..5],
        [
            "EHLO us.example",
            "MAIL FROM:<alertmanager@example.org>",
            "RCPT TO:<a@example.org>",
            "RCPT TO:<b@example.org>",
            "DATA"
        ]
    );
    let lines = mail.mails().remove(0);
    let boundary = lines
        .iter()
        .find_map(|line| line.strip_prefix("Content-Type: multipart/alternative;  boundary="));
    let boundary = boundary.unwrap();
    assert_eq!((boundary.len(), boundary.bytes().all(|byte| byte.is_ascii_hexdigit())), (60, true));
    let text = lines.join("\n").replace(boundary, "BOUNDARY");
    assert_eq!(
        text,
        "From: Alerts <alertmanager@example.org>\nMessage-Id: <fixed@example.org>\n\
         Subject: [FIRING:1] HighCPU (<eu> critical)\n\
         To: a@example.org, =?utf-8?q?B_=C3=96?= <b@example.org>\nX-Foo: =?utf-8?q?b=C3=A4r_firing?=\n\
         References: <alert-9f2a099adf99adbf-2026-11-21@alertmanager>\n\
         In-Reply-To: <alert-9f2a099adf99adbf-2026-11-21@alertmanager>\n\
         Date: Sat, 21 Nov 2026 14:00:10 +0000\n\
         Content-Type: multipart/alternative;  boundary=BOUNDARY\nMIME-Version: 1.0\n\n\
         --BOUNDARY\nContent-Transfer-Encoding: quoted-printable\nContent-Type: text/plain; charset=UTF-8\n\n\
         [FIRING:1] HighCPU (<eu> critical) =C3=BCmlaut\n\
         --BOUNDARY\nContent-Transfer-Encoding: quoted-printable\nContent-Type: text/html; charset=UTF-8\n\n\
         <b>CPU =E2=98=83 is &#34;hot&#34;</b>\n--BOUNDARY--"
    );
}

#[tokio::test]
async fn unset_keys_use_defaults() {
    let mail = MailServer::start(Behaviour::default()).await;
    let config =
        yaml(mail.address, "to: a@example.org\nthreading: {enabled: true, thread_by_date: none}");
    attempt(&integration(&config), mixed()).await.unwrap();
    let lines = mail.mails().remove(0);
    let header = |name: &str| {
        lines.iter().find_map(|line| line.strip_prefix(name)).unwrap_or_default().to_owned()
    };
    assert_eq!(header("Subject: "), "[FIRING:1] HighCPU ()".replace(" ()", " "));
    assert_eq!(header("References: "), "<alert-9f2a099adf99adbf-@alertmanager>");
    let id = header("Message-Id: ");
    assert!(
        id.starts_with("<1795269610000000000.") && id.contains('@') && id.ends_with('>'),
        "{id}"
    );
    assert_eq!(lines.iter().filter(|line| line.starts_with("Content-Type: text/")).count(), 1);
    assert!(lines.iter().all(|line| line.len() <= 76 || line.contains(": ")), "{lines:?}");
}

#[tokio::test]
async fn a_template_that_fails_still_notifies() {
    let mail = MailServer::start(Behaviour::default()).await;
    let config = yaml(
        mail.address,
        "to: a@example.org\nheaders: {subject: '{{ .Nope }}'}\nhtml: '{{ .No }}'",
    );
    attempt(&integration(&config), firing()).await.unwrap();
    let lines = mail.mails().remove(0).join("\n").replace("=\n", "");
    assert!(lines.contains("Subject: [FIRING:1] HighCPU\n"), "{lines}");
    assert!(
        lines.contains(
            "<pre>[FIRING:1] HighCPU\n\nfiring: alertname=3DHighCPU, cluster=3D&lt;eu&gt;"
        ),
        "{lines}"
    );
    assert!(lines.contains("The template of headers.Subject failed: template: :1:3"), "{lines}");
    assert!(lines.contains("The template of html failed"), "{lines}");
}

#[tokio::test]
async fn invalid_addresses_fail_permanently() {
    for (to, error) in [
        ("nobody", "parse 'to' addresses \"nobody\": missing '@' or angle-addr"),
        (
            "'{{ .Nope }}'",
            "to: template: :1:3: executing \"\" at <.Nope>: can't evaluate field Nope in type *template.Data",
        ),
    ] {
        let config = yaml("127.0.0.1:1", &format!("to: {to}"));
        let failure = attempt(&integration(&config), firing()).await.unwrap_err();
        assert_eq!((failure.retry, failure.error.as_str()), (false, error));
    }
}

/// At QUIT, the email is already accepted.
#[tokio::test]
async fn only_4xx_replies_are_retried() {
    let login = "to: a@example.org\nauth_username: tim\nauth_password: hunter2";
    for step in ["greeting", "EHLO", "STARTTLS", "AUTH", "MAIL", "RCPT", "DATA", ".", "QUIT"] {
        for response in ["451 come again", "550 go away"] {
            let mut answers = BTreeMap::from([(step, response)]);
            if step == "EHLO" {
                // The client falls back to HELO, so reject that too.
                answers.insert("HELO", response);
            }
            let extensions = vec!["AUTH PLAIN", "STARTTLS"];
            let mail = MailServer::start(Behaviour {
                extensions,
                replies: answers,
                ..Behaviour::default()
            })
            .await;
            let config = yaml(mail.address, login);
            let config = match step {
                "STARTTLS" => config.replace("require_tls: false", "require_tls: true"),
                _ => config,
            };
            let attempted = attempt(&integration(&config), firing()).await;
            if step == "QUIT" {
                assert_eq!(attempted.unwrap().response_text(), "250 taken");
                continue;
            }
            let failure = attempted.unwrap_err();
            let expected = (response.starts_with('4'), FailureReason::Other);
            assert_eq!((failure.retry, failure.reason), expected, "{step}");
            assert!(failure.error.ends_with(response), "{step}: {failure:?}");
            assert_eq!(mail.received_lines().iter().any(|line| line == "."), step == ".", "{step}");
        }
    }
    let failure = attempt(&integration(&yaml("127.0.0.1:1", "to: a@example.org")), firing())
        .await
        .unwrap_err();
    assert!(
        failure.retry && failure.error.starts_with("establish connection to server: "),
        "{failure:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn an_unresponsive_server_times_out() {
    let unresponsive = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = yaml(unresponsive.local_addr().unwrap(), "to: a@example.org");
    let failure = attempt(&integration(&config), firing()).await.unwrap_err();
    assert_eq!((failure.retry, failure.reason), (true, FailureReason::ContextDeadlineExceeded));
    assert!(!failure.unconfirmed && failure.error.contains("within 10s"), "{failure:?}");
    // A retry waits for a slow server until the deadline, and still names the step.
    let retry = Notification { attempt: 2, ..firing() };
    let failure = attempt(&integration(&config), retry).await.unwrap_err();
    assert!(!failure.unconfirmed && failure.error.contains("within 20s"), "{failure:?}");
}

fn warnings(delivered: &Delivered) -> Vec<(WarningKind, &str)> {
    delivered.warnings.iter().map(|warning| (warning.kind, warning.text.as_str())).collect()
}

#[tokio::test]
async fn rejected_recipients_do_not_block_the_others() {
    let replies = [
        ("RCPT TO:<gone@x>", "550 unknown"),
        ("RCPT TO:<full@x>", "452 full"),
        ("RCPT TO:<closing@x>", "421 bye"),
    ];
    let mail =
        MailServer::start(Behaviour { replies: replies.into(), ..Behaviour::default() }).await;
    let send = async |to: &str| {
        attempt(&integration(&yaml(mail.address, &format!("to: {to}"))), firing()).await
    };
    let kind = WarningKind::RecipientRejected;
    assert_eq!(
        warnings(&send("gone@x, a@x").await.unwrap()),
        [(kind, "the server rejected the recipient <gone@x>: 550 unknown")]
    );
    for (to, retry, error) in [
        ("gone@x", false, "<gone@x>: 550 unknown"),
        ("gone@x, full@x", true, "<gone@x>: 550 unknown; <full@x>: 452 full"),
        ("a@x, closing@x", true, "421 bye"),
    ] {
        let failure = send(to).await.unwrap_err();
        assert_eq!((failure.retry, failure.error), (retry, format!("send RCPT command: {error}")));
    }
    assert_eq!(mail.mails().len(), 1);
}

/// The recipients of each SMTP session, in order.
fn recipients(mail: &MailServer) -> Vec<String> {
    let lines = mail.received_lines();
    let sessions = lines.split(|line| line.starts_with("MAIL FROM")).skip(1);
    sessions
        .map(|lines| lines.iter().filter_map(|line| line.strip_prefix("RCPT TO:")).collect())
        .collect()
}

#[tokio::test]
async fn only_deferred_recipients_are_retried() {
    for (last_reply, mails, warning_count) in [("250 fine", 2, 0), ("550 unknown", 1, 1)] {
        let replies = ["451 greylisted", "452 too many", last_reply];
        let mut first = Vec::from(replies.map(|reply| ("RCPT TO:<oncall@x>", reply)));
        first.push(("RCPT TO:<gone@x>", "550 unknown"));
        let first_replies = Arc::new(Mutex::new(first));
        let mail = MailServer::start(Behaviour { first_replies, ..Behaviour::default() }).await;
        let email = integration(&yaml(mail.address, "to: archive@x, gone@x, oncall@x"));
        let failure = attempt(&email, firing()).await.unwrap_err();
        assert_eq!(failure.error, "send RCPT command: <oncall@x>: 451 greylisted");
        assert!(failure.retry && failure.unconfirmed);
        assert!(attempt(&email, Notification { attempt: 2, ..firing() }).await.unwrap_err().retry);
        let next_flush = Notification { delivery: DeliveryId(2), ..firing() };
        let delivered = attempt(&email, next_flush).await.unwrap();
        assert_eq!((mail.mails().len(), delivered.warnings.len()), (mails, warning_count));
        attempt(&email, firing()).await.unwrap();
        let all = "<archive@x><gone@x><oncall@x>";
        assert_eq!(recipients(&mail), [all, "<oncall@x>", "<oncall@x>", all]);
    }
}

#[tokio::test]
async fn a_552_defers_only_if_it_can_mean_too_many_recipients() {
    for (to, reply, is_deferred) in [
        ("a@x, b@x", "552 Too many recipients", true),
        ("a@x, b@x", "552 5.5.3 Too many recipients", true),
        ("a@x, b@x", "552 5.2.2 Mailbox full", false),
        ("b@x, a@x", "552 Mailbox full", false),
    ] {
        let first_replies = Arc::new(Mutex::new(vec![("RCPT TO:<b@x>", reply)]));
        let mail = MailServer::start(Behaviour { first_replies, ..Behaviour::default() }).await;
        let email = integration(&yaml(mail.address, &format!("to: {to}")));
        let is_retried = attempt(&email, firing()).await.is_err_and(|failure| failure.retry);
        assert_eq!(is_retried, is_deferred, "{reply}");
        if is_retried {
            attempt(&email, Notification { attempt: 2, ..firing() }).await.unwrap();
            assert_eq!(recipients(&mail), ["<a@x><b@x>", "<b@x>"]);
        }
    }
}

#[tokio::test]
async fn changes_and_reminders_reach_the_others_while_a_recipient_stays_deferred() {
    let replies = [("RCPT TO:<full@x>", "452 full")].into();
    let mail = MailServer::start(Behaviour { replies, ..Behaviour::default() }).await;
    let email = integration(&yaml(mail.address, "to: a@x, full@x"));
    for notification in [firing(), firing(), resolved(), firing()] {
        assert!(attempt(&email, notification).await.unwrap_err().retry);
    }
    tokio::time::pause();
    tokio::time::advance(Duration::from_mins(61)).await;
    tokio::time::resume();
    assert!(attempt(&email, firing()).await.unwrap_err().retry);
    let all = "<a@x><full@x>";
    assert_eq!(recipients(&mail), [all, "<full@x>", all, all, all]);
}

#[tokio::test]
async fn a_subject_is_one_line_of_limited_length() {
    let mail = MailServer::start(Behaviour::default()).await;
    let send = async |subject: &str| {
        let keys = format!("to: a@x\nheaders: {{subject: \"{subject}\"}}");
        let delivered = attempt(&integration(&yaml(mail.address, &keys)), firing()).await.unwrap();
        let kinds: Vec<_> = delivered.warnings.iter().map(|warning| warning.kind).collect();
        (mail.mails().pop().unwrap().join("\n"), kinds)
    };
    let (text, kinds) = send(r"\n  Disk\r\n  full\n").await;
    assert!(text.contains("\nSubject: Disk full\nTo: "), "{text}");
    assert_eq!(kinds, [WarningKind::Repaired]);
    let (text, kinds) = send(&"x".repeat(989)).await;
    assert!(text.contains(&format!("\nSubject: {}\n", "x".repeat(989))) && kinds.is_empty());
    let (text, kinds) = send(&"汉".repeat(5000)).await;
    assert_eq!((text.matches("=E6=B1=89").count(), kinds), (988, vec![WarningKind::Truncated]));
}

#[tokio::test]
async fn smtputf8_is_requested_only_for_a_non_ascii_address() {
    for (to, parameter) in [("Jörg <j@x>", ""), ("jörg@x", " SMTPUTF8")] {
        let behaviour = Behaviour { extensions: vec!["SMTPUTF8"], ..Behaviour::default() };
        let mail = MailServer::start(behaviour).await;
        attempt(&integration(&yaml(mail.address, &format!("to: {to}"))), firing()).await.unwrap();
        let expected = format!("MAIL FROM:<alertmanager@example.org>{parameter}");
        assert_eq!(mail.received_lines()[1], expected);
    }
}

#[tokio::test]
async fn a_rejected_message_is_followed_by_a_minimal_one() {
    let replies = [(".", "552 too large")].into();
    let mail = MailServer::start(Behaviour { replies, ..Behaviour::default() }).await;
    let failure = attempt(&integration(&yaml(mail.address, EVERYTHING)), firing()).await;
    assert_eq!(failure.unwrap_err().error, "delivery failure: 552 too large");
    let [_, minimal] = &mail.mails()[..] else { panic!("{:?}", mail.mails()) };
    let minimal = minimal.join("\n");
    for kept in
        ["To: a@example.org, b@example.org", "References: <alert-9f2a", "severity=3Dcritical"]
    {
        assert!(minimal.contains(kept), "{minimal}");
    }
    assert!(!minimal.contains("X-Foo") && !minimal.contains("text/html"), "{minimal}");
}

#[tokio::test]
async fn a_header_that_the_server_names_is_omitted() {
    let first_replies = Arc::new(Mutex::new(vec![(".", "550 invalid X-Foo: header")]));
    let mail = MailServer::start(Behaviour { first_replies, ..Behaviour::default() }).await;
    attempt(&integration(&yaml(mail.address, EVERYTHING)), firing()).await.unwrap();
    let text = mail.mails()[1].join("\n");
    assert!(!text.contains("X-Foo") && text.contains("text/html"), "{text}");
}

/// A token server that always issues `token`, and the `global` section that uses it.
async fn token_server(token: &str) -> (MockService, String) {
    let body = format!(r#"{{"access_token":"{token}","expires_in":3600}}"#);
    let json = vec![("content-type", "application/json".to_owned())];
    let server = MockService::with_handler(move |_| (200, json.clone(), body.clone())).await;
    let global = format!(
        "global:\n  smtp_auth_username: tim\n  \
         smtp_auth_xoauth2: {{client_id: i, client_secret: s, token_url: '{}'}}\n---\n",
        server.url()
    );
    (server, global)
}

#[tokio::test]
async fn xoauth2_logs_in_with_a_cached_token() {
    let long = "t".repeat(1500);
    let long_response = xoauth2_response("tim", &Secret::new(&long));
    for (token, challenges, expected) in [
        ("t0ken", vec![], vec!["AUTH XOAUTH2 dXNlcj10aW0BYXV0aD1CZWFyZXIgdDBrZW4BAQ=="]),
        (long.as_str(), vec![""], vec!["AUTH XOAUTH2", long_response.as_str()]),
    ] {
        let (tokens, global) = token_server(token).await;
        let extensions = vec!["AUTH PLAIN XOAUTH2"];
        let mail =
            MailServer::start(Behaviour { extensions, challenges, ..Behaviour::default() }).await;
        let email = integration(&(global + &yaml(mail.address, "to: a@x")));
        for _ in 0..2 {
            attempt(&email, firing()).await.unwrap();
        }
        assert_eq!(mail.received_lines()[1..=expected.len()], expected);
        assert_eq!(tokens.seen().len(), 1);
    }
}

#[tokio::test]
async fn a_rejected_token_is_renewed_once_and_redacted() {
    let (tokens, global) = token_server("t0ken").await;
    let mail = MailServer::start(Behaviour {
        extensions: vec!["AUTH PLAIN XOAUTH2"],
        challenges: vec!["e30="],
        replies: [("AUTH", "535 t0ken dXNlcj10aW0BYXV0aD1CZWFyZXIgdDBrZW4BAQ==")].into(),
        ..Behaviour::default()
    })
    .await;
    let email = integration(&format!("{global}{}", yaml(mail.address, "to: a@x")));
    for number in [1, 2] {
        let failure = attempt(&email, Notification { attempt: number, ..firing() }).await;
        let failure = failure.unwrap_err();
        assert_eq!(failure.error, "authentication failed: 535 <redacted> <redacted>");
        assert_eq!(failure.retry, number == 1);
    }
    assert_eq!((tokens.seen().len(), mail.received_lines()[2].as_str()), (2, ""));
    // A receiver with its own password does not inherit the token.
    let own = integration(&(global + &yaml(mail.address, "to: a@x\nauth_password: hunter2")));
    let failure = attempt(&own, firing()).await.unwrap_err();
    assert!(failure.error.starts_with("PLAIN auth") && tokens.seen().len() == 2, "{failure:?}");
}

/// Binding port 465 needs privileges, so this inspects the settings instead of connecting.
#[tokio::test]
async fn port_465_uses_implicit_tls() {
    let server =
        |port: &str, more: &str| format!("{:?}", integration(&yaml(format!("mail:{port}"), more)));
    assert!(server("465", "to: a@x.org").contains("implicit_tls: true"));
    assert!(
        server("465", "to: a@x.org\nforce_implicit_tls: false").contains("implicit_tls: false")
    );
    assert!(server("587", "to: a@x.org").contains("implicit_tls: false"));
    assert!(server("587", "to: a@x.org\nforce_implicit_tls: true").contains("implicit_tls: true"));
    assert!(
        !server("587", "to: a@x.org\nauth_username: u\nauth_password: hunter2").contains("hunter2")
    );
}

/// Secrets that the server echoes are redacted, including their base64 forms.
#[tokio::test]
async fn echoed_secrets_are_redacted() {
    for (mechanism, reply) in [
        ("AUTH PLAIN", "535 hunter2, AUTH PLAIN AHRpbQBodW50ZXIy"),
        ("AUTH LOGIN", "535 hunter2, aHVudGVyMg=="),
    ] {
        let answers = BTreeMap::from([("AUTH", reply)]);
        let mail = MailServer::start(Behaviour {
            extensions: vec![mechanism],
            replies: answers,
            ..Behaviour::default()
        })
        .await;
        let config =
            yaml(mail.address, "to: a@example.org\nauth_username: tim\nauth_password: hunter2");
        let failure = attempt(&integration(&config), firing()).await.unwrap_err();
        let shown = reply.replace("hunter2", "<redacted>");
        let shown =
            shown.replace("AHRpbQBodW50ZXIy", "<redacted>").replace("aHVudGVyMg==", "<redacted>");
        assert!(failure.error.ends_with(&shown), "{failure:?}");
    }
}

/// An aiosmtpd server, run by the `python3` on `PATH` or by Debian's. `PYTHONPATH` may locate the
/// package.
struct RealServer {
    _process: Child,
    lines: tokio::io::Lines<BufReader<tokio::process::ChildStdout>>,
    port: String,
    _directory: tempfile::TempDir,
    ca: String,
}

impl RealServer {
    async fn start(mode: &str) -> Self {
        for python in ["python3", "/usr/bin/python3"] {
            if let Some(server) = Self::run_by(python, mode).await {
                return server;
            }
        }
        panic!("this test needs aiosmtpd (Debian: python3-aiosmtpd)");
    }

    async fn run_by(python: &str, mode: &str) -> Option<Self> {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/mail_server.py");
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::new("mail");
        let pair = authority.issue(&["127.0.0.1"]);
        for (name, content) in
            [("cert.pem", &pair.cert), ("key.pem", &pair.key), ("ca.pem", &authority.pem)]
        {
            std::fs::write(directory.path().join(name), content).unwrap();
        }
        let mut process = Command::new(python)
            .args([script, mode])
            .arg(directory.path())
            .stdout(Stdio::piped())
            .stdin(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .ok()?;
        let mut lines = BufReader::new(process.stdout.take()?).lines();
        let first =
            tokio::time::timeout(Duration::from_secs(60), lines.next_line()).await.ok()?.ok()??;
        let port = first.strip_prefix("port ")?.to_owned();
        let ca = directory.path().join("ca.pem").display().to_string();
        Some(Self { _process: process, lines, port, _directory: directory, ca })
    }

    /// The next received email as JSON: user, sender, recipients, TLS state and content.
    async fn mail(&mut self) -> serde_json::Value {
        let line = tokio::time::timeout(Duration::from_secs(60), self.lines.next_line()).await;
        serde_json::from_str(&line.expect("in time").unwrap().expect("a mail")).unwrap()
    }
}

#[tokio::test]
#[ignore = "needs python3-aiosmtpd"]
async fn delivers_to_aiosmtpd() {
    let login = "auth_username: tim\nauth_password: hunter2";
    for (mode, keys, tls, user) in [
        ("plain", "", false, None),
        ("starttls", "require_tls: true", true, None),
        ("starttls", "", false, None),
        ("implicit", "force_implicit_tls: true", true, None),
        ("auth-plain", login, false, Some("tim")),
        ("auth-login", login, false, Some("tim")),
        ("auth-cram", "auth_username: tim\nauth_secret: tanstaaf", false, Some("tim")),
    ] {
        let mut server = RealServer::start(mode).await;
        let to = "to: 'a@example.org, B <b@example.org>'\ntext: '{{ .Status }}\n\n  .ümlaut'";
        let config = yaml(
            format!("127.0.0.1:{}", server.port),
            &format!("{to}\ntls_config: {{ca_file: '{}'}}\n{keys}", server.ca),
        );
        let config = match keys.contains("require_tls") {
            true => config.replace("  require_tls: false\n", ""),
            false => config,
        };
        let integration = integration(&config);
        let delivered = attempt(&integration, firing()).await;
        delivered.unwrap_or_else(|failure| panic!("{mode}: {failure:?}"));
        let mail = server.mail().await;
        assert_eq!(mail["user"], serde_json::json!(user), "{mode}");
        assert_eq!(
            (&mail["tls"], &mail["from"]),
            (&tls.into(), &"alertmanager@example.org".into()),
            "{mode}"
        );
        assert_eq!(mail["to"], serde_json::json!(["a@example.org", "b@example.org"]));
        assert_eq!(mail["subject"], "[FIRING:1] HighCPU (<eu> critical)");
        assert_eq!(mail["parts"][0], serde_json::json!(["text/plain", "firing\n.ümlaut"]));
        assert_eq!(mail["parts"][1][0], "text/html");
        assert!(mail["parts"][1][1].as_str().unwrap().contains("View in Alertmanager"), "{mode}");
    }
    // TLS required but not offered, and a wrong password.
    for (mode, keys, error) in [
        ("plain", "require_tls: true", "does not advertise the STARTTLS extension"),
        ("auth-login", "auth_username: tim\nauth_password: wrong", "authentication failed: 535"),
    ] {
        let server = RealServer::start(mode).await;
        let config =
            yaml(format!("127.0.0.1:{}", server.port), &format!("to: a@example.org\n{keys}"));
        let config = match keys.contains("require_tls") {
            true => config.replace("  require_tls: false\n", ""),
            false => config,
        };
        let failure = attempt(&integration(&config), firing()).await.unwrap_err();
        assert!(failure.error.contains(error), "{failure:?}");
        assert_eq!(failure.retry, mode == "plain", "{failure:?}");
    }
}
