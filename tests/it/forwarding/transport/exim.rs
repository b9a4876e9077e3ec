//! Delivery through a real Exim with strict header checks.
//!
//! No daemon runs: the test listens on loopback and starts Exim for each connection, as inetd does.
//! Exim has no routers and no network of its own, so every email stays in its queue.

use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use serde_json::json;
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::task::JoinSet;

use crate::harness::{TocsinBuilder, eventually, peers_directory};

const EXIM_CONFIG: &str = "
primary_hostname = mail.example.org
spool_directory = $DIRECTORY/spool
log_file_path = $DIRECTORY/spool/%slog
keep_environment =
tls_advertise_hosts =
queue_only = true
message_size_limit = 5M
acl_smtp_rcpt = recipient
acl_smtp_data = message

begin acl
recipient:
  deny  local_parts = gone
  defer local_parts = full
  accept
message:
  deny    condition = ${if >{$max_received_linelength}{998}}
  require verify = header_syntax
  require verify = header_names_ascii
  accept
";

/// Exim needs its user to exist, so it gets its own account files in a private mount namespace.
const WITH_USER: &str =
    r#"mount --bind passwd /etc/passwd && mount --bind group /etc/group && exec "$@""#;

/// Serves `listener` with an Exim that keeps its files in `directory`.
async fn serve(listener: TcpListener, directory: PathBuf) {
    let config = EXIM_CONFIG.replace("$DIRECTORY", &directory.display().to_string());
    for (name, text) in [
        ("exim.conf", config.as_str()),
        ("passwd", "root:x:0:0::/:\nDebian-exim:x:65534:65534::/:\n"),
        ("group", "Debian-exim:x:65534:\n"),
    ] {
        std::fs::write(directory.join(name), text).expect("a file");
    }
    std::fs::set_permissions(&directory, std::fs::Permissions::from_mode(0o777)).expect("a mode");
    let package = peers_directory().join("exim");
    assert!(package.exists(), "run tests/peers.sh");
    let libraries = format!("usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    while let Ok((stream, _)) = listener.accept().await {
        let stream = stream.into_std().expect("a socket");
        stream.set_nonblocking(false).expect("a blocking socket");
        let socket = OwnedFd::from(stream);
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "--net", "sh", "-c", WITH_USER, "sh"])
            .arg(package.join("usr/sbin/exim4"))
            .args(["-bs", "-C"])
            .arg(directory.join("exim.conf"))
            .env("LD_LIBRARY_PATH", package.join(&libraries))
            .current_dir(&directory)
            .stdin(socket.try_clone().expect("a socket"))
            .stdout(socket)
            .kill_on_drop(true);
        command.status().await.expect("unshare");
    }
}

/// The envelope and headers of each queued email.
fn queued(directory: &Path) -> Vec<String> {
    let files = std::fs::read_dir(directory.join("spool/input")).into_iter().flatten().flatten();
    let heads = files.filter(|file| file.file_name().to_string_lossy().ends_with("-H"));
    heads.filter_map(|file| std::fs::read_to_string(file.path()).ok()).collect()
}

#[tokio::test]
#[ignore = "needs exim from tests/peers.sh, and root"]
async fn exim_accepts_every_email() {
    let directory = tempfile::tempdir().expect("a directory");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let mut exim = JoinSet::new();
    exim.spawn(serve(listener, directory.path().to_owned()));

    let team: Vec<String> = (0..60).map(|n| format!("engineer-{n}@example.org")).collect();
    let ann = "ann@example.org";
    // The alert's name, its recipients, a label for the subject, and a part of the queued head.
    let cases = [
        ("Long", ann, "select 1 or ".repeat(100), "or=E2=80=A6?=\n"),
        ("Unbroken", ann, "x".repeat(5000), "xxx?=\n =?utf-8?q?xxx"),
        ("Chinese", ann, "磁".repeat(120), "=E7=A3=81?=\n =?utf-8?q?=E7"),
        ("Lines", ann, "first\r\n  second\n".to_owned(), "(first second "),
        ("Team", &team.join(","), String::new(), "\n60\nengineer-0@example.org\n"),
        ("Name", "Jörg <j@example.org>", String::new(), "To: =?utf-8?q?J=C3=B6rg?= <j@"),
        ("Utf8", "jörg@example.org", String::new(), "-smtputf8\n"),
        (
            "Rejected",
            "gone@example.org, ann@example.org, full@example.org",
            String::new(),
            "\n1\nann@example.org\n",
        ),
        // Exim rejects this header, and accepts the minimal message without it.
        ("BadHeader", ann, String::new(), "Subject: [FIRING:1] BadHeader\n"),
    ];
    let yaml = format!(
        "route: {{receiver: mail, group_by: [alertname], group_wait: 0s}}
receivers:
- name: mail
  email_configs:
  - smarthost: '{address}'
    require_tls: false
    from: Wächter <pager@example.org>
    to: '{{{{ .CommonAnnotations.to }}}}'
    headers: {{Reply-To: '{{{{ .CommonAnnotations.reply }}}}'}}
"
    );
    let tocsin = TocsinBuilder::new(&yaml).start().await;
    let alerts = cases.iter().map(|(name, to, detail, _)| {
        let reply = if *name == "BadHeader" { "<unclosed" } else { ann };
        json!({
            "labels": {"alertname": name, "detail": detail},
            "annotations": {"to": to, "reply": reply},
        })
    });
    assert_eq!(tocsin.push(&alerts.collect()).await, Ok(200));

    let heads = eventually("an email for each alert", || async {
        Some(queued(directory.path())).filter(|heads| heads.len() == cases.len())
    })
    .await;
    for (name, _, _, part) in &cases {
        let is_about = |head: &&String| {
            head.contains(&format!("[FIRING:1] {name}")) || head.contains(&format!("]_{name}_"))
        };
        let head = heads.iter().find(is_about).unwrap_or_else(|| panic!("{name}: {heads:#?}"));
        assert!(head.contains(part), "{name}: {head}");
        assert_eq!(head.contains("-smtputf8\n"), *name == "Utf8", "{head}");
        assert_eq!(head.contains("Reply-To: "), *name != "BadHeader", "{head}");
    }
    for rejection in ["<gone@example.org>: 550", "<full@example.org>: 451"] {
        tocsin.wait_for_log(&["level=WARN", rejection]).await;
    }
    let rejected = tocsin.metric("tocsin_notification_warnings_total", &["recipient_rejected"]);
    // The deferred recipient is retried, which is not a warning.
    assert_eq!(rejected.await, Some(1.0));
}
