//! Every external input has a limit. A client that exceeds one affects only itself, and other
//! pushes still succeed.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::harness::{Api, DEADLINE, Sink, Tocsin, TocsinBuilder, ago, eventually, firing, scaled};
use crate::intake::attacks::bomb;

mod amplification;

/// A tocsin that is limited to 512 MiB of address space.
fn bounded(yaml: &str) -> TocsinBuilder {
    let limit = r#"ulimit -v 524288; exec "$@""#;
    TocsinBuilder::new(yaml)
        .environment("MALLOC_ARENA_MAX", "1")
        .launched_by(&["sh", "-c", limit, "sh"])
}

fn alert(name: &str, summary: &str) -> Value {
    json!([{ "labels": { "alertname": name }, "annotations": { "summary": summary } }])
}

#[tokio::test]
async fn yaml_aliases_in_an_annotation_are_not_expanded_in_a_payload() {
    let sink = Sink::start().await;
    let tocsin = bounded(&format!(
        "route: {{receiver: team, group_by: [alertname], group_wait: 0s}}\n\
         receivers:\n  - name: team\n    webhook_configs:\n      - url: 'http://{}/'\n        \
         payload: {{text: '{{{{ .CommonAnnotations.summary }}}}'}}\n",
        sink.address()
    ))
    .start()
    .await;
    for summary in [bomb(), "[1, {a: b}]".to_owned()] {
        assert_eq!(tocsin.push(&alert(&summary[..2], &summary)).await, Ok(200));
    }
    let bodies = eventually("both notifications", || async {
        Some(sink.bodies()).filter(|bodies| bodies.len() == 2)
    })
    .await;
    assert!(bodies.contains(&json!({ "text": bomb() })), "the annotation is sent verbatim");
    assert!(bodies.contains(&json!({ "text": [1, { "a": "b" }] })));
    assert_serves(&tocsin, "Next").await;
}

const FORWARDING_NOWHERE: &str = "alerting: {}\n";

/// With this flag, a request that waits for another one's body to time out misses the test's
/// deadline.
const NO_READ_TIMEOUT: &str = "--web.read-timeout=1h";

/// Asserts that pushes over TCP and the Unix socket, health checks and scrapes all succeed.
async fn assert_serves(tocsin: &Tocsin, name: &str) {
    let alert = alert(name, "");
    let all = async {
        assert_eq!(tocsin.push(&alert).await, Ok(200), "{name}: {}", tocsin.log());
        assert_eq!(tocsin.push_over_socket(&alert).await, 200, "{name}");
        for path in ["/-/healthy", "/-/ready", "/metrics"] {
            let response = tocsin.request(Method::GET, path).send().await.expect("a response");
            assert_eq!(response.status(), 200, "{name}: {path}");
        }
    };
    tokio::time::timeout(DEADLINE, all).await.unwrap_or_else(|_late| panic!("{name}: timed out"));
}

/// Opens `count` connections and sends `prefix` on each.
async fn connections(tocsin: &Tocsin, count: usize, prefix: &[u8]) -> Vec<TcpStream> {
    let mut connections = Vec::with_capacity(count);
    for _ in 0..count {
        let mut connection = TcpStream::connect(tocsin.address()).await.expect("a connection");
        connection.write_all(prefix).await.expect("a partial request");
        connections.push(connection);
    }
    connections
}

/// Counts the connections that the server has closed.
async fn closed(connections: &mut [TcpStream]) -> usize {
    let mut closed = 0;
    for connection in connections {
        loop {
            match tokio::time::timeout(Duration::from_millis(1), connection.read(&mut [0; 512]))
                .await
            {
                Ok(Ok(1..)) => {}
                Ok(Ok(0) | Err(_)) => break closed += 1,
                Err(_open) => break,
            }
        }
    }
    closed
}

#[tokio::test]
async fn idle_connections_are_displaced_at_the_connection_limit() {
    let tocsin = bounded(FORWARDING_NOWHERE)
        .flag("--web.max-connections=40")
        .flag(NO_READ_TIMEOUT)
        .start()
        .await;
    let slow_body = b"POST /api/v2/alerts HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\ncontent-length: 9\r\n\r\n[";
    let displaced = async || {
        tocsin.metric("tocsin_http_connections_displaced_total", &[]).await.unwrap_or_default()
    };
    for (name, prefix) in [
        ("Silent", &b""[..]),
        ("Head", b"GET / HTTP/1.1\r\n"),
        ("Http2", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
        ("Body", slow_body),
    ] {
        let before = displaced().await;
        let mut silent = connections(&tocsin, 60, prefix).await;
        assert_serves(&tocsin, name).await;
        let deadline = tokio::time::Instant::now() + DEADLINE;
        while closed(&mut silent).await < 20 {
            assert!(tokio::time::Instant::now() < deadline, "{name}: the oldest are still open");
        }
        eventually(&format!("{name}: they were displaced, and did not time out"), || async {
            (displaced().await >= before + 20.0).then_some(())
        })
        .await;
    }
    let warnings = tocsin.log().lines().filter(|line| line.contains("limit=40")).count();
    assert_eq!(warnings, 1, "{}", tocsin.log());
}

#[tokio::test]
#[ignore = "slow"]
async fn keep_alive_clients_beyond_the_connection_limit_can_all_push() {
    let senders = scaled(1_000);
    let limit = format!("--web.max-connections={}", senders / 2);
    let tocsin = bounded(FORWARDING_NOWHERE).flag(limit).start().await;
    let clients: Vec<_> = (0..senders).map(|_| Api::new(tocsin.port())).collect();
    for _round in 0..3 {
        for client in &clients {
            assert_eq!(client.push(&alert("Kept", "")).await, Ok(200));
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn stalled_large_bodies_do_not_block_other_requests() {
    let tocsin = bounded(FORWARDING_NOWHERE).flag(NO_READ_TIMEOUT).start().await;
    let head = format!(
        "POST /api/v2/alerts HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n[",
        32 << 20
    );
    let _announced = connections(&tocsin, 8, head.as_bytes()).await;
    assert_serves(&tocsin, "Announced").await;
    // These send most of the body, then stall.
    let mut half_sent = connections(&tocsin, 8, head.as_bytes()).await;
    let spaces = vec![b' '; 1 << 20];
    for connection in &mut half_sent {
        for _ in 0..30 {
            // tocsin may close the connection midway.
            if connection.write_all(&spaces).await.is_err() {
                break;
            }
        }
    }
    assert_serves(&tocsin, "HalfSent").await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_client_that_does_not_read_does_not_block_other_requests() {
    let tocsin = bounded(FORWARDING_NOWHERE).flag("--web.get-concurrency=1").start().await;
    // The response must be larger than the socket buffers.
    let summary = "x".repeat(60_000);
    for number in 0..200 {
        assert_eq!(tocsin.push(&alert(&number.to_string(), &summary)).await, Ok(200));
    }
    let unread = connections(&tocsin, 1, b"GET /api/v2/alerts HTTP/1.1\r\nhost: x\r\n\r\n").await;
    // Wait for the response to begin, or the probe below could take the only slot first.
    let begun = tokio::time::timeout(DEADLINE, unread[0].peek(&mut [0])).await;
    assert!(matches!(begun, Ok(Ok(1))), "{begun:?}");
    eventually("the only slot is in use", || async {
        let response = tocsin.request(Method::GET, "/api/v2/alerts").send().await.ok()?;
        (response.status() == 503).then_some(())
    })
    .await;
    assert_serves(&tocsin, "Unread").await;
    eventually("the slot is free again", || async {
        tocsin.get("/api/v2/status").await.filter(|status| status.contains("uptime"))
    })
    .await;
}

#[tokio::test]
async fn responses_are_compressed_on_request() {
    let tocsin = TocsinBuilder::new(FORWARDING_NOWHERE).start().await;
    assert_eq!(tocsin.push(&firing(0..100)).await, Ok(200));
    for path in ["/api/v2/alerts", "/metrics"] {
        let plain = tocsin.get(path).await.expect("a response").len();
        let request = tocsin.request(Method::GET, path).header("accept-encoding", "gzip");
        let response = request.send().await.expect("a response");
        assert_eq!(response.headers()["content-encoding"], "gzip", "{path}");
        let compressed = response.bytes().await.expect("a body");
        assert!(
            compressed.starts_with(&[0x1f, 0x8b]) && compressed.len() < plain / 3,
            "{path}: {} of {plain}",
            compressed.len()
        );
    }
}

#[tokio::test]
async fn expensive_filters_are_rejected_and_do_not_block_pushes() {
    let tocsin = bounded(FORWARDING_NOWHERE).start().await;
    let long = json!([{ "labels": { "alertname": "Long", "v": "abc".repeat(20_000) } }]);
    assert_eq!(tocsin.push(&long).await, Ok(200));
    let get = |filter: &str, count: usize| {
        let query: String = url::form_urlencoded::byte_serialize(filter.as_bytes()).collect();
        let query = vec![format!("filter={query}"); count].join("&");
        let request = tocsin.request(Method::GET, &format!("/api/v2/alerts?{query}"));
        async move {
            let response = request.send().await.expect("a response");
            (response.status().as_u16(), response.text().await.expect("a body"))
        }
    };
    let (status, text) = get(r#"a=~"\\pL{450}""#, 300).await;
    assert_eq!(status, 400);
    assert!(text.contains("expression too large"), "{text}");
    assert_eq!(get(r#"alertname=~"L.*|host-[a-z]+""#, 1).await.0, 200);
    let worst = r#"v=~".*a[abc]{990}d.*""#;
    let attack = async {
        tokio::join!(get(worst, 1), get(worst, 1), get(worst, 1), get(worst, 1));
    };
    tokio::select! {
        biased;
        () = assert_serves(&tocsin, "Filtered") => {}
        () = attack => {}
    }
    assert_serves(&tocsin, "After").await;
}

#[tokio::test]
async fn cross_origin_writes_are_rejected_unless_allowed() {
    let tocsin =
        notifying().flag(r"--web.cors.origin=https?://karma\.example(:\d+)?").start().await;
    let silence = json!({
        "matchers": [{ "name": "alertname", "value": "X", "isRegex": false }],
        "startsAt": ago(0), "endsAt": "2100-01-01T00:00:00Z", "createdBy": "me", "comment": "",
    });
    let port = tocsin.port();
    let post = |path: &str, headers: &[(&str, String)]| {
        let request = tocsin.request(Method::POST, path).json(&silence);
        let request =
            headers.iter().fold(request, |request, (name, value)| request.header(*name, value));
        async move { request.send().await.expect("a response").status().as_u16() }
    };
    let header = |name: &'static str, value: &str| (name, value.to_owned());
    for (path, headers, status) in [
        // amtool, curl, and Prometheus with a service name.
        ("/api/v2/silences", vec![], 200),
        ("/api/v2/silences", vec![header("host", "alertmanager-main.monitoring.svc:9093")], 200),
        // tocsin's own web UI, opened as http://mon01:9093.
        (
            "/api/v2/silences",
            vec![header("host", "mon01:9093"), header("origin", "http://mon01:9093")],
            200,
        ),
        // Grafana's proxy forwards the browser's headers without `Origin`.
        (
            "/api/v2/silences",
            vec![header("sec-fetch-site", "same-origin"), header("x-forwarded-for", "::1")],
            200,
        ),
        // karma's proxy forwards `Origin`. karma's web UI can also send requests directly.
        (
            "/api/v2/silences",
            vec![header("origin", "http://karma.else:8080"), header("x-forwarded-for", "10.0.0.1")],
            200,
        ),
        ("/api/v2/silences", vec![header("origin", "http://karma.example:8080")], 200),
        ("/api/v2/silences", vec![header("origin", "http://evil.example")], 403),
        (
            "/api/v2/silences",
            vec![header("origin", "null"), header("sec-fetch-site", "cross-site")],
            403,
        ),
        ("/-/reload", vec![header("origin", "http://evil.example")], 403),
        ("/api/v2/alerts", vec![header("origin", &format!("http://localhost:{}", port + 1))], 403),
        // DNS rebinding.
        (
            "/api/v2/silences",
            vec![header("host", "evil.example:9093"), header("origin", "http://evil.example:9093")],
            403,
        ),
    ] {
        assert_eq!(post(path, &headers).await, status, "{path} {headers:?}");
    }
    let read =
        tocsin.request(Method::GET, "/api/v2/alerts").header("origin", "http://evil.example");
    let headers = read.send().await.expect("a response").headers().clone();
    assert!(
        !headers.contains_key("access-control-allow-origin"),
        "other origins cannot read the response: {headers:?}"
    );
}

fn notifying() -> TocsinBuilder {
    bounded("route: {receiver: nobody}\nreceivers: [{name: nobody}]\n")
}

#[tokio::test]
async fn a_user_removed_from_the_web_config_is_rejected_immediately() {
    let users = |names: &[&str]| {
        let hash = bcrypt::hash("secret", 4).expect("a hash");
        let users: Vec<String> = names.iter().map(|name| format!("{name}: '{hash}'")).collect();
        format!("basic_auth_users: {{ {} }}\n", users.join(", "))
    };
    let mut tocsin = bounded(FORWARDING_NOWHERE)
        .file("web.yml", users(&["one", "two"]))
        .flag("--web.config.file=web.yml")
        .build();
    tocsin.spawn();
    let get = |user: &'static str| {
        let request = tocsin.request(Method::GET, "/-/ready").basic_auth(user, Some("secret"));
        async move { Some(request.send().await.ok()?.status().as_u16()) }
    };
    eventually("a response", || async { get("one").await.filter(|status| *status == 200) }).await;
    assert_eq!(get("two").await, Some(200));
    tocsin.set_file("web.yml", &users(&["one"]));
    assert_eq!((get("one").await, get("two").await), (Some(200), Some(401)));
    tocsin.set_file("web.yml", "basic_auth_user: {}\n");
    assert_eq!(
        (get("one").await, get("two").await),
        (Some(200), Some(401)),
        "a bad file changes nothing"
    );
    tocsin.wait_for_log(&["Invalid web configuration", "basic_auth_users"]).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_store_stays_within_its_byte_limit_and_can_be_freed() {
    let mut tocsin = bounded(FORWARDING_NOWHERE).flag("--alerts.max-bytes=20000000").start().await;
    let annotations = |length| json!({ "summary": "short", "dump": "x".repeat(length) });
    let mixed = json!([
        { "labels": { "alertname": "Long", "dump": "x".repeat(70_000) } },
        { "labels": { "alertname": "Dumps" }, "annotations": annotations(3_000_000) },
    ]);
    let response = tocsin
        .request(Method::POST, "/api/v2/alerts")
        .json(&mixed)
        .send()
        .await
        .expect("a response");
    let (status, text) = (response.status(), response.text().await.expect("a body"));
    assert!(status == 400 && text.contains(r#"the alert \"Long\" have 70"#), "{status}: {text}");
    let shown = tocsin.json("/api/v2/alerts").await;
    let annotations_shown = &shown[0]["annotations"];
    let dump = annotations_shown["dump"].as_str().expect("a string");
    assert!(
        dump.len() < 65_536 && dump.contains("xxx… (cut by tocsin: 2934534 bytes) …xxx"),
        "{}",
        dump.len()
    );
    assert_eq!(annotations_shown["summary"], "short", "short annotations are not truncated");

    // Fill the store with alerts that never resolve.
    let fill = |batch: usize| {
        let alert = |number| {
            json!({
                "labels": { "alertname": "Forever", "n": format!("{batch}-{number}") },
                "annotations": annotations(60_000), "endsAt": "9999-01-01T00:00:00Z",
            })
        };
        Value::Array((0..50).map(alert).collect())
    };
    let mut batch = 0;
    while tocsin.push(&fill(batch)).await == Ok(200) {
        batch += 1;
        assert!(batch < 10, "330 alerts of 60 kB fill 20 MB");
    }
    let bytes = tocsin.metric("tocsin_alerts_bytes", &[]).await;
    assert!(bytes > Some(19e6) && bytes <= Some(20e6), "{bytes:?}");
    // The limit still applies after a restart.
    tocsin.kill().await;
    tocsin.start().await;
    assert_eq!(tocsin.push(&fill(99)).await, Ok(503));
    let url = format!("--alertmanager.url={}", tocsin.url(""));
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tocsin"));
    let output = command
        .args(["alert", "expire", "--timeout=5m", &url, "Forever"])
        .output()
        .await
        .expect("the binary");
    assert!(
        output.status.success() && output.stdout.ends_with(b" alerts resolved\n"),
        "{output:?}"
    );
    assert_eq!(tocsin.push(&fill(99)).await, Ok(200));
}

#[tokio::test]
async fn an_expensive_silence_is_rejected() {
    let tocsin = notifying().start().await;
    let set = async |matchers: Value| {
        let silence = json!({
            "matchers": matchers, "startsAt": ago(0), "endsAt": "2100-01-01T00:00:00Z", "createdBy": "me",
            "comment": "",
        });
        let request = tocsin.request(Method::POST, "/api/v2/silences").json(&silence);
        let response = request.send().await.expect("a response");
        (response.status().as_u16(), response.text().await.expect("a body"))
    };
    let matcher = |value: &str| json!({ "name": "a", "value": value, "isRegex": true });
    let (status, text) = set(Value::Array(vec![matcher(r"\pL{440}"); 50])).await;
    assert!(status == 400 && text.contains("expression too large"), "{status}: {text}");
    let (status, text) = set(json!([matcher(&"a".repeat(1_000_000))])).await;
    assert!(status == 400 && text.contains("expression too large"), "{status}");
    let (status, text) = set(Value::Array(vec![matcher("a"); 1001])).await;
    assert!(status == 400 && text.contains("more than 1000 matchers"), "{status}: {text}");
    let hosts: Vec<String> =
        (0..500).map(|number| format!("host-{number}.example.org:9100")).collect();
    assert_eq!(set(json!([matcher(&hosts.join("|")), matcher(".*disk.*")])).await.0, 200);
}

/// For `path` and everything below it: the path, whether it is a directory, and its permissions.
fn modes(path: &Path) -> Vec<(PathBuf, bool, u32)> {
    let data = std::fs::symlink_metadata(path).expect("the file's metadata");
    let mut modes = vec![(path.to_path_buf(), data.is_dir(), data.permissions().mode() & 0o777)];
    if data.is_dir() {
        let entries = std::fs::read_dir(path).expect("a folder");
        modes.extend(entries.flat_map(|entry| self::modes(&entry.expect("an entry").path())));
    }
    modes
}

#[tokio::test]
async fn stored_files_are_accessible_only_to_their_owner() {
    let mut tocsin =
        notifying().launched_by(&["sh", "-c", r#"umask 022; exec "$@""#, "sh"]).start().await;
    assert_eq!(tocsin.push(&alert("Kept", "")).await, Ok(200));
    assert_eq!(tocsin.stop().await, Some(0));
    let modes = modes(&tocsin.directory().join("data"));
    for name in ["silences", "nflog", "journal"] {
        assert!(modes.iter().any(|(path, ..)| path.ends_with(name)), "no {name}: {modes:?}");
    }
    for (path, is_folder, mode) in modes {
        assert_eq!(mode, if is_folder { 0o700 } else { 0o600 }, "{mode:o} {}", path.display());
    }
}

#[test]
fn the_systemd_unit_restricts_permissions_core_dumps_and_memory() {
    let unit = Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/tocsin.service");
    let unit = std::fs::read_to_string(unit).expect("the unit");
    for setting in [
        "UMask=0077",
        "StateDirectoryMode=0700",
        "LimitCORE=0",
        "MemoryMax=",
        "NoNewPrivileges=yes",
    ] {
        assert!(unit.lines().any(|line| line.starts_with(setting)), "{setting}");
    }
}
