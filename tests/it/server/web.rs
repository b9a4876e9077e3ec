//! Listeners and access: the web config file, Unix sockets, and systemd's socket activation and
//! notifications.

use std::net::TcpListener;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;
use std::time::Duration;

use reqwest::{Certificate, Client, Identity, Method};
use tokio::net::UnixDatagram;

use crate::harness::{
    Authority, CertifiedKey, DEADLINE, LOOPBACK, Sink, Tocsin, TocsinBuilder, compile_library,
    eventually, firing,
};

const NO_ALERTMANAGERS: &str = "alerting: {}\n";

/// A client that trusts `servers`, with the client certificate `own` if given.
fn client(servers: &Authority, own: Option<&CertifiedKey>) -> Client {
    let root = Certificate::from_pem(servers.pem.as_bytes()).expect("a certificate");
    let builder = Client::builder().no_proxy().pool_max_idle_per_host(0).tls_certs_only([root]);
    let builder = match own {
        None => builder,
        Some(pair) => {
            let pem = format!("{}{}", pair.cert, pair.key);
            builder.identity(Identity::from_pem(pem.as_bytes()).expect("an identity"))
        }
    };
    builder.build().expect("a client")
}

#[tokio::test]
async fn client_certificates_are_required_and_the_server_certificate_is_reloaded() {
    let (servers, clients) = (Authority::new("servers"), Authority::new("clients"));
    let (pair, mine) = (servers.issue(LOOPBACK), clients.issue(LOOPBACK));
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[sink.address().to_string()])
        .file(
            "web.yml",
            "tls_server_config:\n  cert_file: server.pem\n  key_file: server.key\n  client_auth_type: RequireAndVerifyClientCert\n  client_ca_file: clients.pem\n",
        )
        .file("server.pem", &pair.cert)
        .file("server.key", &pair.key)
        .file("clients.pem", &clients.pem)
        .flag("--web.config.file=web.yml")
        .with_client(client(&servers, Some(&mine)), "https")
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(0..10)).await, Ok(200));
    sink.wait_for(10).await;

    let url = tocsin.url("/-/ready");
    let stranger = servers.issue(LOOPBACK);
    for rejected in
        [client(&servers, None), client(&servers, Some(&stranger)), client(&clients, Some(&mine))]
    {
        assert!(rejected.get(&url).send().await.is_err());
    }
    tocsin.wait_for_log(&["level=WARN", "TLS handshake failed", "client=127.0.0.1:"]).await;
    let plain = Client::builder().no_proxy().build().expect("a client");
    let plain = plain.post(url.replace("https", "http")).json(&firing(0..1000)).send().await;
    let plain = plain.expect("a response");
    assert_eq!(plain.status(), 400);
    assert_eq!(plain.text().await.expect("a body"), "This tocsin requires HTTPS.\n");
    let plain = format!("--tocsin.url=http://{}", tocsin.address());
    let queues = tokio::process::Command::new(env!("CARGO_BIN_EXE_tocsin"))
        .args(["queues", &plain])
        .output()
        .await;
    let error = String::from_utf8(queues.expect("the binary").stderr).expect("text");
    assert!(error.contains("This tocsin requires HTTPS."), "{error}");
    tocsin.wait_for_log(&["level=WARN", "plain HTTP", "client=127.0.0.1:"]).await;

    let others = Authority::new("other servers");
    let pair = others.issue(LOOPBACK);
    tocsin.set_file("server.key", &pair.key);
    tocsin.set_file("server.pem", &pair.cert);
    let trusting = client(&others, Some(&mine));
    eventually("the new certificate", || async { trusting.get(&url).send().await.ok() }).await;
}

#[tokio::test]
async fn basic_auth_is_enforced_and_every_response_has_the_configured_headers() {
    let hash = bcrypt::hash("some-secret", 4).expect("a hash");
    let mut tocsin = TocsinBuilder::new(NO_ALERTMANAGERS)
        .file(
            "web.yml",
            format!(
                "basic_auth_users: {{ someone: '{hash}' }}\nhttp_server_config:\n  headers: {{ X-Frame-Options: deny, Strict-Transport-Security: max-age=60 }}\n"
            ),
        )
        .flag("--web.config.file=web.yml")
        .build();
    tocsin.spawn();
    let push_as = |user: &'static str, password: &'static str| {
        let request = tocsin.request(Method::POST, "/api/v2/alerts").json(&firing(0..1));
        async move { request.basic_auth(user, Some(password)).send().await.ok() }
    };
    let allowed = eventually("a response", || push_as("someone", "some-secret")).await;
    assert_eq!(allowed.status(), 200);
    for (user, password) in [("someone", "wrong"), ("nobody", "some-secret"), ("", "")] {
        let rejected = push_as(user, password).await.expect("a response");
        assert_eq!(rejected.status(), 401);
        assert_eq!(rejected.headers()["www-authenticate"], "Basic");
        assert_eq!(rejected.headers()["x-frame-options"], "deny");
    }
    tocsin.wait_for_log(&["level=WARN", "unauthorized POST", "basic_auth_users"]).await;
    for path in ["/metrics", "/-/healthy", "/-/ready", "/api/v2/status", "/nothing"] {
        let rejected = tocsin.request(Method::GET, path).send().await.expect("a response");
        assert_eq!(rejected.status(), 401, "{path}");
        assert_eq!(rejected.text().await.expect("a body"), "Unauthorized\n");
    }
    let stranger = String::from_utf8(tocsin.command(&["queues"]).await.stderr).expect("UTF-8");
    let hint = "401 Unauthorized: add credentials to the file in TOCSIN_HTTP_CONFIG_FILE";
    assert!(stranger.contains(hint), "{stranger}");
    assert_eq!(allowed.headers()["x-frame-options"], "deny");
    assert_eq!(allowed.headers()["strict-transport-security"], "max-age=60");
}

#[tokio::test]
async fn foreign_origins_and_https_on_a_plain_port_are_logged() {
    let tocsin = TocsinBuilder::new(NO_ALERTMANAGERS).start().await;
    for (method, message) in [(Method::OPTIONS, "CORS preflight"), (Method::POST, "browser's")] {
        let request = tocsin.request(method, "/api/v2/silences");
        let request = request.header("origin", "https://dashboard.example.org");
        request.header("access-control-request-method", "POST").send().await.expect("a response");
        let words = ["level=WARN", message, "https://dashboard.example.org", "--web.cors.origin"];
        tocsin.wait_for_log(&words).await;
    }
    let url = tocsin.url("/api/v2/alerts").replace("http", "https");
    assert!(client(&Authority::new("servers"), None).post(url).send().await.is_err());
    tocsin.wait_for_log(&["level=WARN", "HTTPS on a port without TLS", "client=127.0.0.1:"]).await;
}

#[tokio::test]
async fn requests_are_served_while_the_web_config_and_the_key_hang() {
    let servers = Authority::new("servers");
    let pair = servers.issue(LOOPBACK);
    let config = "tls_server_config: {cert_file: server.pem, key_file: server.key}";
    let tocsin = TocsinBuilder::new(NO_ALERTMANAGERS)
        .file("web.yml", config)
        .file("server.pem", &pair.cert)
        .file("server.key", &pair.key)
        .flag("--web.config.file=web.yml")
        .with_client(client(&servers, None), "https")
        .start()
        .await;
    // Reading a pipe blocks while its writer is open. tocsin would reject a FIFO at once.
    let (pipe, _writer) = std::io::pipe().expect("a pipe");
    let pipe = format!("/proc/{}/fd/{}", std::process::id(), pipe.as_raw_fd());
    for (file, name) in [("server.key", "the TLS files"), ("web.yml", "--web.config.file")] {
        let link = tocsin.directory().join("link");
        std::os::unix::fs::symlink(&pipe, &link).expect("a link");
        std::fs::rename(link, tocsin.directory().join(file)).expect("a rename");
        for _ in 0..3 {
            assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
        }
        tocsin.wait_for_log(&[name, "hangs"]).await;
    }
}

/// Asserts that startup fails, and returns the log.
async fn failed_startup(builder: TocsinBuilder) -> String {
    let mut tocsin = builder.build();
    tocsin.spawn();
    assert_eq!(tocsin.exit_code().await, Some(1));
    tocsin.log()
}

#[tokio::test]
async fn an_invalid_web_config_fails_startup_with_its_position() {
    let cases = [
        ("basic_auth_users: { someone: some-secret }", "web.yml:1:30"),
        ("tls_server_config:\n  cert_file: missing.pem\n  key_file: missing.key", "missing.pem"),
        ("http_server_config:\n  headers: { X-Powered-By: x }", "web.yml:2:14"),
        ("tls_sever_config: {}", "tls_server_config"),
    ];
    for (text, position) in cases {
        let builder = TocsinBuilder::new(NO_ALERTMANAGERS)
            .file("web.yml", text)
            .flag("--web.config.file=web.yml");
        let log = failed_startup(builder).await;
        assert!(log.contains(position) && log.contains("web.yml:"), "{log}");
        assert!(!log.contains("some-secret"), "{log}");
    }
}

/// Mode and group of a file.
fn access(path: &Path) -> (u32, u32) {
    let file = std::fs::symlink_metadata(path).expect("a file");
    (file.mode() & 0o777, file.gid())
}

#[tokio::test]
async fn the_socket_has_the_configured_mode_and_group() {
    let mut tocsin = TocsinBuilder::new(NO_ALERTMANAGERS).start().await;
    let (mode, own_group) = access(&tocsin.socket());
    assert_eq!(mode, 0o660);
    assert_eq!(tocsin.push_over_socket(&firing(0..1)).await, 200);
    assert_eq!(tocsin.stop().await, Some(0));
    assert!(!tocsin.socket().exists(), "a clean shutdown removes the socket file");

    let directory = tempfile::tempdir().expect("a directory");
    let (_, any_group) = access(directory.path());
    let group = if own_group == 0 { 1 } else { any_group };
    let tocsin = TocsinBuilder::new(NO_ALERTMANAGERS)
        .flag("--web.socket-mode=0600")
        .flag(format!("--web.socket-group={group}"))
        .start()
        .await;
    assert_eq!(access(&tocsin.socket()), (0o600, group));
    let log = failed_startup(
        TocsinBuilder::new(NO_ALERTMANAGERS).flag("--web.socket-group=no-such-group"),
    )
    .await;
    assert!(log.contains("no-such-group"), "{log}");
}

#[tokio::test]
async fn a_stale_socket_is_replaced_and_a_live_one_is_not() {
    let mut tocsin = TocsinBuilder::new(NO_ALERTMANAGERS).start().await;
    let before = std::fs::symlink_metadata(tocsin.socket()).expect("the socket");
    tocsin.kill().await;
    assert!(tocsin.socket().exists(), "a kill leaves the file");
    tocsin.start().await;
    assert_eq!(tocsin.push_over_socket(&firing(0..1)).await, 200);
    let after = std::fs::symlink_metadata(tocsin.socket()).expect("the socket");
    assert!(after.file_type().is_socket() && after.ctime_nsec() != before.ctime_nsec());

    let socket = tocsin.socket();
    let address = format!("--web.listen-address=unix:{}", socket.display());
    let log = failed_startup(TocsinBuilder::new(NO_ALERTMANAGERS).flag(address)).await;
    assert!(log.contains("another process is listening there"), "{log}");
    assert_eq!(tocsin.push_over_socket(&firing(1..2)).await, 200, "the first process still works");

    let builder = TocsinBuilder::new(NO_ALERTMANAGERS).file("tocsin.sock", "precious");
    let path = builder.directory().join("tocsin.sock");
    let mut other = builder.build();
    other.spawn();
    assert_eq!(other.exit_code().await, Some(1));
    assert!(other.log().contains("is not a socket"), "{}", other.log());
    assert_eq!(std::fs::read_to_string(path).expect("the file"), "precious");
}

#[tokio::test]
async fn a_second_process_cannot_open_the_same_journal() {
    let tocsin = TocsinBuilder::new(NO_ALERTMANAGERS).start().await;
    let data = tocsin.directory().join("data");
    let builder = TocsinBuilder::new(NO_ALERTMANAGERS);
    let other = builder.directory().join("data");
    std::os::unix::fs::symlink(&data, other).expect("a link");
    let log = failed_startup(builder).await;
    assert!(log.contains("--storage.path"), "{log}");
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200), "the first process still works");
}

async fn received(socket: &UnixDatagram) -> String {
    let mut message = [0; 512];
    let received = tokio::time::timeout(DEADLINE, socket.recv(&mut message)).await;
    let size = received.expect("a message in time").expect("a message");
    String::from_utf8(message[..size].to_vec()).expect("UTF-8")
}

#[tokio::test]
async fn systemd_is_notified_of_startup_reload_and_shutdown() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("notify");
    let socket = UnixDatagram::bind(&path).expect("a socket");
    let mut tocsin = TocsinBuilder::new(NO_ALERTMANAGERS)
        .environment("NOTIFY_SOCKET", path.to_str().expect("a path"))
        .flag("--no-config.auto-reload")
        .start()
        .await;
    assert_eq!(received(&socket).await.trim(), "READY=1");
    for text in ["alerting: { alertmanagers: [] }\n", "alerting: { nonsense: [] }\n"] {
        tocsin.set_config(text);
        tocsin.reload().await;
        let message = received(&socket).await;
        assert!(message.starts_with("RELOADING=1\nMONOTONIC_USEC="), "{message}");
        assert_eq!(received(&socket).await.trim(), "READY=1", "also after a reload that failed");
    }
    assert_eq!(tocsin.stop().await, Some(0));
    assert_eq!(received(&socket).await.trim(), "STOPPING=1");
}

/// Blocks the thread that runs the engine while the file `hung` exists.
const HUNG_WORKER: &str = r#"
#include <sys/epoll.h>
#include <unistd.h>

int epoll_wait(int poll, struct epoll_event *events, int count, int timeout) {
    while (!access("hung", F_OK)) usleep(10000);
    return epoll_pwait(poll, events, count, timeout, 0);
}
"#;

#[tokio::test]
async fn the_watchdog_is_pinged_only_while_the_engine_responds() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("notify");
    let socket = UnixDatagram::bind(&path).expect("a socket");
    let mut tocsin = TocsinBuilder::new(NO_ALERTMANAGERS)
        .environment("NOTIFY_SOCKET", path.to_str().expect("a path"))
        .environment("WATCHDOG_USEC", "1000000")
        .environment("LD_PRELOAD", compile_library(directory.path(), HUNG_WORKER).await)
        .build();
    tocsin.spawn();
    while received(&socket).await.trim() != "READY=1" {}
    for _ in 0..3 {
        assert_eq!(received(&socket).await.trim(), "WATCHDOG=1");
    }

    tocsin.set_file("hung", "");
    eventually("the pings stop", || async {
        tokio::time::timeout(Duration::from_secs(1), received(&socket)).await.err()
    })
    .await;
    std::fs::remove_file(tocsin.directory().join("hung")).expect("a file");
    assert_eq!(received(&socket).await.trim(), "WATCHDOG=1");
}

#[tokio::test]
async fn only_journald_gets_the_priority_of_each_line() {
    for (stream, info, warning) in [("tocsin.log", "<6>time=", "<4>time="), (".", "time=", "time=")]
    {
        let script = format!(r#"JOURNAL_STREAM=$(stat -c %d:%i {stream}) exec "$@""#);
        let builder = TocsinBuilder::new(NO_ALERTMANAGERS);
        let tocsin = builder.launched_by(&["sh", "-c", &script, "sh"]).start().await;
        for (level, start) in [("level=INFO", info), ("level=WARN", warning)] {
            let line = tocsin.wait_for_log(&[level]).await;
            assert!(line.starts_with(start), "{line}");
        }
    }
}

#[tokio::test]
async fn socket_activation_serves_clients_that_are_already_waiting() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a loopback port");
    let mut tocsin: Tocsin = TocsinBuilder::new(NO_ALERTMANAGERS)
        .listener_as_stdin(listener)
        .launched_by(&["sh", "-c", r#"LISTEN_PID=$$ LISTEN_FDS=1 exec "$@" 3<&0"#, "sh"])
        .flag("--web.systemd-socket")
        .build();
    let early = tokio::spawn({
        let request = tocsin.request(Method::POST, "/api/v2/alerts").json(&firing(0..1));
        async move { request.send().await.map(|response| response.status().as_u16()) }
    });
    tocsin.spawn();
    assert_eq!(early.await.expect("the task finishes").expect("a response"), 200);
    assert!(!tocsin.socket().exists(), "no other listener is opened");
    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.start().await;
    assert_eq!(tocsin.firing("n").await, ["0"]);
}

#[tokio::test]
async fn startup_fails_if_systemd_passes_no_sockets() {
    let log =
        failed_startup(TocsinBuilder::new(NO_ALERTMANAGERS).flag("--web.systemd-socket")).await;
    assert!(log.contains("systemd passed no sockets"), "{log}");
}

#[tokio::test]
async fn all_routes_are_under_the_prefix_of_the_external_url() {
    let mut tocsin = TocsinBuilder::new(NO_ALERTMANAGERS)
        .flag("--web.external-url=http://example.org/tocsin/")
        .build();
    tocsin.spawn();
    eventually("tocsin is ready", || async {
        tocsin.get("/tocsin/-/ready").await.filter(|response| response == "OK")
    })
    .await;
    assert_eq!(tocsin.get("/-/ready").await.as_deref(), Some("404 page not found\n"));
    let push = tocsin.request(Method::POST, "/tocsin/api/v2/alerts").json(&firing(0..1));
    assert_eq!(push.send().await.expect("a response").status(), 200);
}
