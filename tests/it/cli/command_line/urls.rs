//! Every flag and variable that takes a URL reads the same forms.

use std::process::Stdio;

use tokio::process::Command;

use crate::harness::{
    MockServer, Sink, TocsinBuilder, binary, eventually, firing, in_own_network, ok, shell,
};

/// `PORT` stands for a mock's.
const VALID: [&str; 6] = [
    "http://localhost:PORT",
    "localhost:PORT",
    "localhost:PORT/",
    ":PORT",
    " localhost:PORT\n",
    "HTTP://localhost:PORT",
];

/// Each with the cause that its message names.
const INVALID: [(&str, &str); 7] = [
    ("'http://localhost:1'", "without quotes"),
    ("htp://localhost:1", "the scheme must be"),
    ("http//localhost:1", "the scheme must be"),
    ("localhost:99999", "the port is not"),
    ("9095", "the host is missing or invalid"),
    ("$HOST:1", "the host is missing or invalid"),
    ("./tocsin.sock", "absolute path"),
];

/// Each command's words, and whether it can use a socket. Without `URL`, it is in `TOCSIN_URL`.
const COMMANDS: [(&str, bool); 7] = [
    ("queues --tocsin.url=URL", true),
    ("queues", true),
    ("alert query --alertmanager.url=URL", true),
    ("alert-on-failure --tocsin.url=URL Export -- false", true),
    ("alert-on-failure Export -- false", true),
    ("audit --prometheus.url=URL", false),
    ("audit --prometheus.url=PROMETHEUS --alertmanager.url=URL", false),
];

/// Returns what it has printed.
async fn run(words: &str, url: &str, prometheus: &MockServer) -> String {
    let words = words.replace("PROMETHEUS", &prometheus.address());
    let mut command = Command::new(binary());
    command.env("TOCSIN_URL", if words.contains("URL") { "" } else { url }).stdin(Stdio::null());
    command.args(words.split(' ').map(|word| word.replace("URL", url)));
    let output = command.output().await.expect("the binary");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// Starts a mock, and returns it with its URL in this form.
async fn mock(form: &str) -> (MockServer, String) {
    let server = MockServer::start(|_| ok("")).await;
    let address = server.address();
    let url = form.replace("PORT", address.rsplit(':').next().expect("a port"));
    (server, url)
}

/// A Prometheus without rules, Alertmanagers or settings.
async fn prometheus() -> MockServer {
    MockServer::start(|request| match request.uri.path() {
        "/api/v1/rules" => ok(r#"{"status":"success","data":{"groups":[]}}"#),
        _ => (404, Vec::new(), String::new()),
    })
    .await
}

fn notifying(receiver: &Sink) -> TocsinBuilder {
    let url = format!("http://{}/", receiver.address());
    TocsinBuilder::new(&format!(
        "route: {{receiver: a, group_wait: 0s}}\nreceivers: [{{name: a, webhook_configs: [{{url: '{url}'}}]}}]"
    ))
}

#[tokio::test]
#[ignore = "slow"]
async fn every_flag_reaches_the_server_in_each_valid_form() {
    let prometheus = prometheus().await;
    for form in VALID {
        for (words, _) in COMMANDS {
            let (server, url) = mock(form).await;
            let printed = run(words, &url, &prometheus).await;
            assert!(!server.requests().is_empty(), "{words}, {form:?}: {printed}");
        }

        for flag in ["prometheus.url", "heartbeat.url"] {
            let ((server, url), alertmanager) = (mock(form).await, Sink::start().await);
            let builder = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]);
            let builder = builder.flag("--prometheus.poll-interval=300ms");
            let _tocsin = builder.flag(format!("--{flag}={url}")).start().await;
            eventually(flag, || async { server.requests().pop() }).await;
        }

        let receiver = Sink::start().await;
        let flag = format!("--web.external-url={}", form.replace("PORT", "1"));
        let tocsin = notifying(&receiver).flag(&flag).start().await;
        assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
        let test = ["notify", "test", "--receiver=a", "--config.file=prometheus.yml", &flag];
        let mut command = Command::new(binary());
        command.args(test).current_dir(tocsin.directory()).output().await.expect("the binary");
        let both = async || Some(receiver.bodies()).filter(|all| all.len() == 2);
        for body in eventually("both notifications", both).await {
            let link = body["externalURL"].as_str().map(str::to_lowercase);
            assert_eq!(link.as_deref(), Some("http://localhost:1"), "{form:?}");
        }
    }
}

/// A job's result then goes to the spool, so the test must not see the host's.
#[tokio::test]
#[ignore = "needs root"]
async fn every_flag_names_the_same_cause_for_an_invalid_form() {
    in_own_network(module_path!(), "every_flag_names_the_same_cause_for_an_invalid_form", async {
        shell("mount -t tmpfs none /var/spool").await;
        let (prometheus, receiver) = (prometheus().await, Sink::start().await);
        let others =
            ["--prometheus.url=URL", "--heartbeat.url=URL", "notify test --web.external-url=URL"];
        for (form, cause) in INVALID {
            for words in COMMANDS.map(|(words, _)| words).into_iter().chain(others) {
                let printed = run(words, form, &prometheus).await;
                assert!(printed.contains(cause), "{words}, {form:?}: {printed}");
            }

            // Broken links are no reason to stop paging.
            let builder = notifying(&receiver).flag(format!("--web.external-url={form}"));
            builder.start().await.wait_for_log(&["WARN", "--web.external-url", cause]).await;
        }
    })
    .await;
}

#[tokio::test]
async fn an_absolute_path_is_a_socket_where_one_is_allowed() {
    let (prometheus, receiver) = (prometheus().await, Sink::start().await);
    let builder = notifying(&receiver);
    let path = builder.directory().join("other.sock").display().to_string();
    let tocsin = builder.flag(format!("--web.listen-address={path}")).start().await;

    for (words, has_socket) in COMMANDS {
        let printed = run(words, &path, &prometheus).await;
        let is_rejected = printed.contains("a Unix socket is not supported here");
        assert_eq!(is_rejected, !has_socket, "{words}: {printed}");
        assert!(is_rejected || !printed.contains(&path), "{words}: {printed}");
    }
    assert_eq!(tocsin.firing("alertname").await, ["Export"]);
}
