//! Outgoing connections: TLS, credentials, proxies, headers, malformed responses and SMTP.

mod exim;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::{
    Authority, Behaviour, LOOPBACK, MailServer, MockResponse, MockServer, RecordedRequest, Tocsin,
    TocsinBuilder, eventually, firing, ok, self_signed, server_config,
};

/// A tocsin with one Alertmanager, whose entry also has the lines in `entry`.
pub(crate) fn sending_to(target: &str, entry: &str) -> TocsinBuilder {
    TocsinBuilder::new(&config(target, entry))
}

fn config(target: &str, entry: &str) -> String {
    let entry: String = entry.lines().map(|line| format!("      {line}\n")).collect();
    format!(
        "alerting:\n  alertmanagers:\n    - static_configs:\n        - targets: ['{target}']\n{entry}"
    )
}

/// Waits until the error of the last request contains `part`.
pub(crate) async fn wait_for_failure(tocsin: &Tocsin, part: &str) {
    eventually(&format!("a failure with {part:?}"), || async {
        let queues = tocsin.json("/api/v1/queues").await;
        let text = queues["data"]["alertmanagers"][0]["lastAnswer"]["error"].as_str()?.to_owned();
        text.contains(part).then_some(())
    })
    .await;
}

/// Asserts that no endpoint and no log line contains any of `secrets`.
pub(crate) async fn assert_no_secrets_leak(tocsin: &Tocsin, secrets: &[&str]) {
    for path in [
        "/api/v1/queues",
        "/api/v1/alertmanagers",
        "/api/v2/status",
        "/-/ready?verbose",
        "/metrics",
    ] {
        let text = tocsin.get(path).await.expect("a response");
        assert!(!secrets.iter().any(|secret| text.contains(secret)), "{path}: {text}");
    }
    let log = tocsin.log();
    assert!(!secrets.iter().any(|secret| log.contains(secret)), "{log}");
}

/// Closes every connection after the response, so that each request needs a new handshake.
fn closing(_seen: &RecordedRequest) -> MockResponse {
    (200, vec![("connection", "close".to_owned())], String::new())
}

#[tokio::test]
async fn client_certificates_and_cas_are_reloaded() {
    let (servers, clients) = (Authority::new("servers"), Authority::new("clients"));
    let server = MockServer::start(closing).await;
    server.set_tls(&servers.issue(LOOPBACK), Some(&clients));
    let mine = clients.issue(LOOPBACK);
    let tls = "scheme: https\ntls_config: { ca_file: ca.pem, cert_file: client.pem, key_file: client.key }";
    let tocsin = sending_to(&server.address(), tls)
        .file("ca.pem", &servers.pem)
        .file("client.pem", &mine.cert)
        .file("client.key", &mine.key)
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(0..10)).await, Ok(200));
    server.wait_for(10).await;

    let (others, renewed) = (Authority::new("other servers"), Authority::new("other clients"));
    server.set_tls(&others.issue(LOOPBACK), Some(&renewed));
    assert_eq!(tocsin.push(&firing(10..20)).await, Ok(200));
    wait_for_failure(&tocsin, "certificate").await;
    assert_eq!(server.accepted(), 10, "an untrusted server receives nothing");
    tocsin.set_file("ca.pem", &others.pem);
    wait_for_failure(&tocsin, "alert").await;
    assert_eq!(server.accepted(), 10, "the server rejects an untrusted client");
    let mine = renewed.issue(LOOPBACK);
    tocsin.set_file("client.key", &mine.key);
    tocsin.set_file("client.pem", &mine.cert);
    server.wait_for(20).await;
    assert_no_secrets_leak(&tocsin, &["PRIVATE KEY"]).await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_server_name_is_verified() {
    let servers = Authority::new("servers");
    let server = MockServer::start(closing).await;
    server.set_tls(&servers.issue(LOOPBACK), None);
    let tls = |name: &str| {
        format!("scheme: https\ntls_config: {{ ca_file: ca.pem, server_name: {name} }}")
    };
    let tocsin = sending_to(&server.address(), &tls("elsewhere.example"))
        .file("ca.pem", &servers.pem)
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(0..10)).await, Ok(200));
    wait_for_failure(&tocsin, "elsewhere.example").await;
    assert_eq!(server.accepted(), 0);
    tocsin.set_config(&config(&server.address(), &tls("localhost")));
    assert_eq!(tocsin.reload().await.0, 200);
    server.wait_for(10).await;
    tocsin.assert_balance().await;
}

/// Responds with 200 to requests with this `Authorization` header, and with 401 otherwise.
async fn requiring_authorization(authorization: &Arc<Mutex<String>>) -> MockServer {
    let wanted = Arc::clone(authorization);
    MockServer::start(move |recorded| {
        let is_valid =
            recorded.header("authorization") == *wanted.lock().expect("an unpoisoned lock");
        (if is_valid { 200 } else { 401 }, Vec::new(), String::new())
    })
    .await
}

/// Rotates the credentials at the server and then in the file, and asserts that all alerts arrive.
/// `before` and `after` hold the file's content and the expected header.
async fn assert_credentials_are_reloaded(
    entry: &str,
    file: &str,
    before: [&str; 2],
    after: [&str; 2],
) {
    let wanted = Arc::new(Mutex::new(before[1].to_owned()));
    let server = requiring_authorization(&wanted).await;
    let tocsin = sending_to(&server.address(), entry).file(file, before[0]).start().await;
    assert_eq!(tocsin.push(&firing(0..10)).await, Ok(200));
    server.wait_for(10).await;
    *wanted.lock().expect("an unpoisoned lock") = after[1].to_owned();
    assert_eq!(tocsin.push(&firing(10..20)).await, Ok(200));
    wait_for_failure(&tocsin, "401").await;
    tocsin.set_file(file, after[0]);
    server.wait_for(20).await;
    assert_no_secrets_leak(&tocsin, &[before[0].trim(), after[0].trim()]).await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn basic_auth_reads_its_password_again() {
    assert_credentials_are_reloaded(
        "basic_auth: { username: someone, password_file: password }",
        "password",
        ["first-secret\n", "Basic c29tZW9uZTpmaXJzdC1zZWNyZXQ="],
        ["second-secret\n", "Basic c29tZW9uZTpzZWNvbmQtc2VjcmV0"],
    )
    .await;
}

#[tokio::test]
async fn authorization_reads_its_credentials_again() {
    assert_credentials_are_reloaded(
        "authorization: { type: GenieKey, credentials_file: key }",
        "key",
        ["first-secret", "GenieKey first-secret"],
        ["second-secret", "GenieKey second-secret"],
    )
    .await;
}

#[tokio::test]
async fn oauth2_fetches_one_token_and_sends_it() {
    let tokens = MockServer::start(|recorded| {
        // `client:some-secret`
        if recorded.header("authorization") != "Basic Y2xpZW50OnNvbWUtc2VjcmV0" {
            return (401, Vec::new(), r#"{"error":"invalid_client"}"#.to_owned());
        }
        let token = r#"{"access_token":"the-token","token_type":"Bearer","expires_in":3600}"#;
        (200, vec![("content-type", "application/json".to_owned())], token.to_owned())
    })
    .await;
    let server =
        requiring_authorization(&Arc::new(Mutex::new("Bearer the-token".to_owned()))).await;
    let entry = format!(
        "oauth2:\n  client_id: client\n  client_secret_file: secret\n  token_url: http://{}/token\n  scopes: [one, two]\n  endpoint_params: {{ audience: alerts }}",
        tokens.address()
    );
    let tocsin = sending_to(&server.address(), &entry).file("secret", "wrong-secret").start().await;
    assert_eq!(tocsin.push(&firing(0..10)).await, Ok(200));
    wait_for_failure(&tocsin, "oauth2").await;
    tocsin.set_file("secret", "some-secret\n");
    server.wait_for(10).await;
    let fetched = tokens.requests().len();
    for batch in 1..5 {
        assert_eq!(tocsin.push(&firing(batch * 10..batch * 10 + 10)).await, Ok(200));
        server.wait_for(batch * 10 + 10).await;
    }
    assert_eq!(tokens.requests().len(), fetched, "a token is used until it expires");
    let request = tokens.requests().pop().expect("a request");
    let form: BTreeMap<_, _> = url::form_urlencoded::parse(&request.body).into_owned().collect();
    let expected =
        [("audience", "alerts"), ("grant_type", "client_credentials"), ("scope", "one two")];
    assert_eq!(form, expected.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
    assert_no_secrets_leak(&tocsin, &["the-token", "some-secret", "wrong-secret"]).await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn requests_go_through_proxy_url() {
    let proxy = MockServer::start(|_| ok("")).await;
    let entry = format!("proxy_url: http://someone:some-secret@{}", proxy.address());
    let tocsin = sending_to("alertmanager.invalid:9093", &entry).start().await;
    assert_eq!(tocsin.push(&firing(0..10)).await, Ok(200));
    proxy.wait_for(10).await;
    let recorded = proxy.pushes().remove(0);
    assert_eq!(recorded.uri, "http://alertmanager.invalid:9093/api/v2/alerts");
    assert_eq!(recorded.header("proxy-authorization"), "Basic c29tZW9uZTpzb21lLXNlY3JldA==");
    assert_no_secrets_leak(&tocsin, &["some-secret"]).await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn proxy_variables_apply_only_with_proxy_from_environment() {
    let (proxy, server) =
        (MockServer::start(|_| ok("")).await, MockServer::start(|_| ok("")).await);
    let start = |target: &str, entry: &str| {
        sending_to(target, entry)
            .environment("HTTP_PROXY", format!("http://{}", proxy.address()))
            .environment("NO_PROXY", "other.invalid")
            .start()
    };
    let direct = start(&server.address(), "").await;
    assert_eq!(direct.push(&firing(0..10)).await, Ok(200));
    server.wait_for(10).await;
    assert!(proxy.requests().is_empty());
    let proxied = start("alertmanager.invalid", "proxy_from_environment: true").await;
    assert_eq!(proxied.push(&firing(0..10)).await, Ok(200));
    proxy.wait_for(10).await;
    assert_eq!(proxy.pushes()[0].uri, "http://alertmanager.invalid/api/v2/alerts");
}

/// A proxy that tunnels every CONNECT to `target`. Returns its address and the head of the last
/// request. Unlike [`crate::harness::Proxy`], it takes part in the protocol under test.
pub(crate) async fn tunnel(target: String) -> (String, Arc<Mutex<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
    let address = listener.local_addr().expect("a local address").to_string();
    let head = Arc::new(Mutex::new(String::new()));
    let recorded = Arc::clone(&head);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut client = BufReader::new(stream);
            let mut text = String::new();
            while !text.ends_with("\r\n\r\n") && client.read_line(&mut text).await.unwrap_or(0) > 0
            {
            }
            recorded.lock().expect("an unpoisoned lock").clone_from(&text);
            let Ok(mut server) = TcpStream::connect(&target).await else { continue };
            drop(client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await);
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut client, &mut server).await },
            );
        }
    });
    (address, head)
}

#[tokio::test]
async fn tls_is_tunneled_through_the_proxy() {
    let servers = Authority::new("servers");
    let server = MockServer::start(|_| ok("")).await;
    server.set_tls(&servers.issue(LOOPBACK), None);
    let (proxy, request) = tunnel(server.address()).await;
    let entry = format!(
        "scheme: https\nproxy_url: http://{proxy}\nproxy_connect_header: {{ X-Tunnel: [yes please] }}\ntls_config: {{ ca_file: ca.pem, server_name: localhost }}"
    );
    let tocsin =
        sending_to("alertmanager.invalid:9093", &entry).file("ca.pem", &servers.pem).start().await;
    assert_eq!(tocsin.push(&firing(0..10)).await, Ok(200));
    server.wait_for(10).await;
    let request = request.lock().expect("an unpoisoned lock").clone();
    assert!(request.starts_with("CONNECT alertmanager.invalid:9093 HTTP/1.1\r\n"), "{request}");
    assert!(request.to_lowercase().contains("\r\nx-tunnel: yes please\r\n"), "{request}");
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_self_signed_certificate_is_trusted_in_the_system_store() {
    let (trusted, other) = (self_signed(LOOPBACK, false), self_signed(LOOPBACK, false));
    let server = MockServer::start(|_| ok("")).await;
    server.set_tls(&other, None);
    let tocsin = sending_to(&server.address(), "scheme: https")
        .file("system.pem", &trusted.cert)
        .environment("SSL_CERT_FILE", "system.pem")
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    wait_for_failure(&tocsin, "add it to tls_config.ca_file").await;
    server.set_tls(&trusted, None);
    server.wait_for(1).await;
}

/// Responds to every request with `response` and closes the connection. Returns its address.
async fn responding_with(response: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut stream = BufReader::new(stream);
                stream.fill_buf().await?;
                stream.write_all(response.as_bytes()).await?;
                stream.shutdown().await?;
                tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
            });
        }
    });
    address
}

#[tokio::test]
async fn a_malformed_2xx_is_a_delivery() {
    for response in ["HTTP/1.1 202 OK\r\nContent-Length: 99\r\n\r\n{", "HTTP/1.1  202 OK\r\n\r\n"] {
        let address = responding_with(response).await;
        let receivers = format!(
            "route: {{receiver: pager, group_wait: 0s}}\nreceivers:\n  - name: pager\n    \
             pagerduty_configs: [{{routing_key: k, url: 'http://{address}/'}}]\n"
        );
        let tocsin = sending_to(&address, "")
            .file("alertmanager.yml", receivers)
            .flag("--config.file=alertmanager.yml")
            .flag("--delivery.local=always")
            .start()
            .await;
        assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
        tocsin.wait_for_metric("prometheus_notifications_sent_total", 1.0).await;
        eventually("PagerDuty's response is in the history", || async {
            tocsin.get("/api/v1/history").await.filter(|history| history.contains("202 Accepted"))
        })
        .await;
    }
}

#[tokio::test]
async fn a_self_signed_certificate_is_trusted_in_ca_file() {
    let pair = self_signed(LOOPBACK, false);
    let server = MockServer::start(|_| ok("")).await;
    server.set_tls(&pair, None);
    let mail = MailServer::start(Behaviour {
        extensions: vec!["STARTTLS"],
        tls: Some(Arc::new(server_config(&pair, None))),
        ..Behaviour::default()
    })
    .await;
    let tocsin = sending_to(&server.address(), "scheme: https\ntls_config: { ca_file: ca.pem }")
        .file("ca.pem", &pair.cert)
        .file(
            "alertmanager.yml",
            format!(
                "route: {{receiver: mail, group_wait: 0s}}\nreceivers:\n  - name: mail\n    email_configs: [{{to: a@b.example, \
                 from: c@d.example, smarthost: '{}', tls_config: {{ca_file: ca.pem}}}}]\n",
                mail.address
            ),
        )
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.local=always")
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    server.wait_for(1).await;
    eventually("a mail", || async { mail.mails().pop() }).await;
}

#[tokio::test]
async fn headers_come_from_values_secrets_and_files() {
    let server = MockServer::start(|_| ok("")).await;
    let entry = "http_headers:\n  X-Scope-OrgID: { values: [team], secrets: [hidden-one], files: [header] }\n  X-Other: { values: [x] }";
    let tocsin = sending_to(&server.address(), entry).file("header", "hidden-two\n").start().await;
    assert_eq!(tocsin.push(&firing(0..10)).await, Ok(200));
    server.wait_for(10).await;
    let recorded = server.pushes().remove(0);
    let values: Vec<_> = recorded.headers.get_all("x-scope-orgid").iter().collect();
    assert_eq!(values, ["team", "hidden-one", "hidden-two"]);
    assert_eq!(recorded.header("x-other"), "x");
    assert_eq!(recorded.header("content-type"), "application/json");
    assert!(recorded.header("user-agent").starts_with("tocsin/"));
    assert_no_secrets_leak(&tocsin, &["hidden-one", "hidden-two"]).await;
}
