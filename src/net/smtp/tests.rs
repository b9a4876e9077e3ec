//! SMTP sessions against the mock server.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;

use super::mock::{Behaviour, MailServer};
use super::*;
use crate::config::{Secret, Source, TlsConfig};
use crate::net::pem;
use crate::net::testing::Authority;

fn server(mail: &MailServer) -> SmtpServer {
    SmtpServer {
        host: "127.0.0.1".to_owned(),
        port: mail.address.port().to_string(),
        hello: "us.example".to_owned(),
        implicit_tls: false,
        require_tls: false,
        tls: TlsConfig::default(),
    }
}

fn certified() -> (Arc<rustls::ServerConfig>, TlsConfig) {
    let authority = Authority::new("mail");
    let pair = authority.issue(&["127.0.0.1"]);
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            pem::certificates(pair.cert.as_bytes()).unwrap(),
            pem::private_key(pair.key.as_bytes()).unwrap(),
        )
        .unwrap();
    (
        Arc::new(config),
        TlsConfig { ca: Some(Source::Inline(authority.pem)), ..TlsConfig::default() },
    )
}

fn credentials() -> Credentials {
    Credentials {
        username: "tim".to_owned(),
        password: Some(Secret::new("hunter2")),
        secret: Some(Secret::new("tanstaaftanstaaf")),
        identity: String::new(),
        token: None,
    }
}

const MESSAGE: &[u8] = b"Subject: x\r\n\r\n.dots\r\n..\r\nend";

async fn send(server: &SmtpServer, credentials: Option<&Credentials>) -> Result<String, SmtpError> {
    let to = ["a@example.org".to_owned(), "b@example.org".to_owned()];
    let envelope = Envelope { from: "us@example.org", to: &to, message: MESSAGE };
    deliver(server, credentials, envelope, timeouts()).await.map(|accepted| accepted.reply)
}

fn timeouts() -> SmtpTimeouts {
    let step = Duration::from_mins(1);
    SmtpTimeouts { step, deadline: tokio::time::Instant::now() + step }
}

#[tokio::test]
async fn delivers_without_extensions() {
    let mail = MailServer::start(Behaviour::default()).await;
    assert_eq!(send(&server(&mail), Some(&credentials())).await.unwrap(), "250 taken");
    assert_eq!(
        mail.received_lines(),
        [
            "EHLO us.example",
            "MAIL FROM:<us@example.org>",
            "RCPT TO:<a@example.org>",
            "RCPT TO:<b@example.org>",
            "DATA",
            "Subject: x",
            "",
            "..dots",
            "...",
            "end",
            ".",
            "QUIT",
        ]
    );
}

#[tokio::test]
async fn falls_back_to_helo() {
    let behaviour = Behaviour { replies: [("EHLO", "502 what?")].into(), ..Behaviour::default() };
    let mail = MailServer::start(behaviour).await;
    let server = SmtpServer { hello: String::new(), ..server(&mail) };
    send(&server, None).await.unwrap();
    assert_eq!(
        &mail.received_lines()[..3],
        ["EHLO localhost", "HELO localhost", "MAIL FROM:<us@example.org>"]
    );
}

#[tokio::test]
async fn starttls_is_used_only_if_required() {
    let (tls, trust) = certified();
    let behaviour = Behaviour {
        extensions: vec!["STARTTLS", "8BITMIME", "SMTPUTF8"],
        tls: Some(tls),
        ..Behaviour::default()
    };
    let mail = MailServer::start(behaviour.clone()).await;
    let required = SmtpServer { require_tls: true, tls: trust.clone(), ..server(&mail) };
    send(&required, None).await.unwrap();
    assert_eq!(
        &mail.received_lines()[..5],
        [
            "EHLO us.example",
            "STARTTLS",
            "[TLS]",
            "EHLO us.example",
            "MAIL FROM:<us@example.org> BODY=8BITMIME"
        ]
    );
    let mail = MailServer::start(behaviour.clone()).await;
    send(&server(&mail), None).await.unwrap();
    assert!(!mail.received_lines().contains(&"STARTTLS".to_owned()));
    // An untrusted certificate fails the handshake.
    let mail = MailServer::start(behaviour).await;
    let untrusted =
        TlsConfig { ca: Some(Source::Inline(Authority::new("other").pem)), ..TlsConfig::default() };
    let error = send(&SmtpServer { require_tls: true, tls: untrusted, ..server(&mail) }, None)
        .await
        .unwrap_err();
    assert!(error.to_string().ends_with("add it or its CA to tls_config.ca_file"), "{error}");
    assert!(!error.is_permanent());
}

#[tokio::test]
async fn require_tls_fails_without_starttls() {
    let mail = MailServer::start(Behaviour::default()).await;
    let error = send(&SmtpServer { require_tls: true, ..server(&mail) }, None).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "'require_tls' is true (default) but \"127.0.0.1\" does not advertise the STARTTLS extension"
    );
    assert_eq!(mail.received_lines(), ["EHLO us.example", "QUIT"]);
}

#[tokio::test]
async fn implicit_tls_needs_no_starttls() {
    let (tls, trust) = certified();
    let behaviour = Behaviour { tls: Some(tls), implicit_tls: true, ..Behaviour::default() };
    let mail = MailServer::start(behaviour).await;
    let server = SmtpServer { implicit_tls: true, require_tls: true, tls: trust, ..server(&mail) };
    send(&server, None).await.unwrap();
    assert_eq!(
        &mail.received_lines()[..3],
        ["[TLS]", "EHLO us.example", "MAIL FROM:<us@example.org>"]
    );
    let no_ca =
        TlsConfig { ca: Some(Source::File("/nowhere/ca.pem".into())), ..TlsConfig::default() };
    let error = send(&SmtpServer { tls: no_ca, ..server }, None).await.unwrap_err();
    assert!(error.is_permanent() && error.to_string().contains("/nowhere/ca.pem"), "{error}");
}

#[tokio::test]
async fn authentication() {
    // "Username:", "Password:" and a challenge.
    let username = "VXNlcm5hbWU6";
    let password = "UGFzc3dvcmQ6";
    let challenge = "PDFAbWFpbD4=";
    for (extension, challenges, lines) in [
        ("AUTH PLAIN", vec![], vec!["AUTH PLAIN AHRpbQBodW50ZXIy"]),
        ("AUTH LOGIN", vec![username, password], vec!["AUTH LOGIN", "dGlt", "aHVudGVyMg=="]),
        (
            "AUTH CRAM-MD5 PLAIN",
            vec![challenge],
            vec!["AUTH CRAM-MD5", "dGltIDgwNjE5OGZhODFlOWY0NDFlYTQ4MzBkMDU3NGJhN2Fj"],
        ),
    ] {
        let behaviour =
            Behaviour { extensions: vec![extension], challenges, ..Behaviour::default() };
        let mail = MailServer::start(behaviour).await;
        send(&server(&mail), Some(&credentials())).await.unwrap();
        assert_eq!(&mail.received_lines()[1..=lines.len()], lines, "{extension}");
        assert_eq!(mail.received_lines()[1 + lines.len()], "MAIL FROM:<us@example.org>");
    }
    let behaviour = Behaviour { extensions: vec!["AUTH XOAUTH2"], ..Behaviour::default() };
    let mail = MailServer::start(behaviour).await;
    let error = send(&server(&mail), Some(&credentials())).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "find auth mechanism: missing auth_xoauth2 for XOAUTH2 auth mechanism"
    );
    // A challenge that LOGIN does not know.
    let behaviour = Behaviour {
        extensions: vec!["AUTH LOGIN"],
        challenges: vec![challenge],
        ..Behaviour::default()
    };
    let mail = MailServer::start(behaviour).await;
    let error = send(&server(&mail), Some(&credentials())).await.unwrap_err();
    assert_eq!(error.to_string(), "LOGIN auth: unexpected server challenge");
    assert_eq!(&mail.received_lines()[1..], ["AUTH LOGIN", "*", "QUIT"]);
}

/// A 4xx or 5xx reply at any step ends the session, and the error quotes the reply.
#[tokio::test]
async fn rejections_are_reported_at_each_step() {
    for (step, command) in [
        ("greeting", "create SMTP client"),
        ("AUTH", "authentication failed"),
        ("MAIL", "send MAIL command"),
        ("DATA", "send DATA command"),
        (".", "delivery failure"),
    ] {
        for (code, reply) in [(421, "421 later"), (550, "550-never\r\n550 ever")] {
            let behaviour = Behaviour {
                extensions: vec!["AUTH PLAIN"],
                replies: [(step, reply)].into(),
                ..Behaviour::default()
            };
            let mail = MailServer::start(behaviour).await;
            let error = send(&server(&mail), Some(&credentials())).await.unwrap_err();
            let text = if code == 421 { "later" } else { "never\never" };
            assert_eq!(error.to_string(), format!("{command}: {code} {text}"));
            assert_eq!(error.is_permanent(), code == 550, "{error}");
        }
    }
    // Failures at EHLO and STARTTLS, and a malformed reply.
    for (step, reply, wanted) in [
        ("EHLO", "421 later", ""),
        ("STARTTLS", "454 later", "send STARTTLS command: 454 later"),
        ("MAIL", "nonsense", "send MAIL command: the reply has no status code"),
    ] {
        let mut answers = std::collections::BTreeMap::from([(step, reply)]);
        if step == "EHLO" {
            answers.insert("HELO", "550 never");
        }
        let behaviour =
            Behaviour { extensions: vec!["STARTTLS"], replies: answers, ..Behaviour::default() };
        let mail = MailServer::start(behaviour).await;
        let server = SmtpServer { require_tls: step == "STARTTLS", ..server(&mail) };
        let error = send(&server, None).await.unwrap_err();
        let wanted = if wanted.is_empty() { "send EHLO command: 550 never" } else { wanted };
        assert_eq!(error.to_string(), wanted);
    }
    // A failed QUIT does not undo the delivery.
    let behaviour = Behaviour { replies: [("QUIT", "500 what?")].into(), ..Behaviour::default() };
    let mail = MailServer::start(behaviour).await;
    send(&server(&mail), None).await.unwrap();
}

#[tokio::test]
async fn a_lost_connection_is_unconfirmed_only_after_data() {
    let mail = MailServer::start(Behaviour::default()).await;
    let to = ["a@example.org".to_owned()];
    let envelope = Envelope { from: "us@example.org", to: &to, message: MESSAGE };
    for (last_reply, expected) in [("", false), ("354 go on\r\n", true)] {
        let replies = format!("220 ready\r\n250 hello\r\n250 from\r\n250 to\r\n{last_reply}");
        let connection = tokio::io::join(std::io::Cursor::new(replies), tokio::io::sink());
        let error = deliver_over(connection, &server(&mail), None, envelope).await.unwrap_err();
        assert_eq!(error.is_unconfirmed(), expected, "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_step_times_out_with_its_name() {
    let mail = MailServer::start(Behaviour::default()).await;
    let to = ["a@example.org".to_owned()];
    let envelope = Envelope { from: "us@example.org", to: &to, message: MESSAGE };
    let steps = [
        ("create SMTP client: no response within 10s; if this port expects TLS", "220 ready"),
        ("send EHLO command: no response within 10s", "250 hello"),
        ("send MAIL command: no response within 10s", "250 from"),
        ("send RCPT command: no response within 10s", "250 to"),
        ("send DATA command: no response within 10s", "354 go on"),
        ("delivery failure: no response within 1m", "250 taken"),
    ];
    for count in 0..=steps.len() {
        let (ours, mut theirs) = tokio::io::duplex(4096);
        for (_, reply) in &steps[..count] {
            theirs.write_all(format!("{reply}\r\n").as_bytes()).await.unwrap();
        }
        let result = deliver_over(ours, &server(&mail), None, envelope).await;
        match steps.get(count) {
            Some((expected, _)) => {
                let error = result.unwrap_err();
                assert!(error.to_string().starts_with(expected), "{error}");
                assert_eq!(error.is_unconfirmed(), count == 5, "{error}");
            }
            // Only the reply to QUIT is missing.
            None => assert_eq!(result.unwrap().reply, "250 taken"),
        }
    }
}

#[tokio::test]
async fn implicit_tls_to_a_plaintext_port_names_the_setting() {
    let mail = MailServer::start(Behaviour::default()).await;
    let error = send(&SmtpServer { implicit_tls: true, ..server(&mail) }, None).await.unwrap_err();
    assert!(error.to_string().ends_with("set force_implicit_tls: false"), "{error}");
}

proptest::proptest! {
    /// The session terminates for any server output.
    #[test]
    fn terminates_on_arbitrary_replies(lines in "(((220|250|334|235|354|221|4[0-9]{2})[ -]?)?(AUTH LOGIN|STARTTLS|VXNlcm5hbWU6|[ -~]{0,9})\r?\n){0,12}[ -~]{0,9}") {
        let server = SmtpServer {
            host: "localhost".to_owned(),
            port: "25".to_owned(),
            hello: String::new(),
            implicit_tls: false,
            require_tls: lines.len().is_multiple_of(3),
            tls: TlsConfig { insecure_skip_verify: true, ..TlsConfig::default() },
        };
        let connection = tokio::io::join(std::io::Cursor::new(lines.into_bytes()), tokio::io::sink());
        let to = ["a@example.org".to_owned()];
        let envelope = Envelope { from: "us@example.org", to: &to, message: MESSAGE };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        if let Err(error) = runtime.block_on(deliver_over(connection, &server, Some(&credentials()), envelope)) {
            assert!(!error.to_string().contains("hunter2"));
        }
    }
}
