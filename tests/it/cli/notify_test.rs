//! `tocsin notify test`: its output and exit code.

use std::path::Path;
use std::process::Output;

use tokio::process::Command;

use crate::harness::{MockServer, Sink, ok};

/// Runs the command. Returns the exit code, stdout and stderr.
pub(crate) async fn notify_test(
    directory: &Path,
    arguments: &[&str],
) -> (Option<i32>, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
    command.args(["notify", "test"]).args(arguments).current_dir(directory).kill_on_drop(true);
    let Output { status, stdout, stderr } = command.output().await.expect("the binary");
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
    (status.code(), text(stdout), text(stderr))
}

#[tokio::test]
async fn the_response_of_every_integration_is_printed() {
    let good = Sink::start().await;
    let bad = MockServer::start(|recorded| match recorded.uri.path() {
        "/refuses" => (
            400,
            Vec::new(),
            format!("no: {}\n{:?}", recorded.uri, recorded.header("authorization")),
        ),
        "/fails" => (503, Vec::new(), "busy".to_owned()),
        _ => ok("taken"),
    })
    .await;
    let directory = tempfile::tempdir().expect("a directory");
    let yaml = format!(
        "route: {{receiver: team}}\n\
         receivers:\n- name: empty\n- name: team\n  webhook_configs:\n  - {{url: 'http://{0}/good'}}\n  \
         - {{url: 'http://{1}/refuses?key=hunter2', http_config: {{basic_auth: {{username: a, password: hunter3}}}}}}\n  \
         - {{url: 'http://{1}/fails'}}\n  - {{url: 'http://{1}/only-firing', send_resolved: false}}\n\
         - name: unrouted\n  webhook_configs: [{{url: 'http://{1}/works', payload: {{a: '{{{{ .Nope }}}}'}}}}]\n",
        good.address(),
        bad.address()
    );
    std::fs::write(directory.path().join("alertmanager.yml"), yaml).expect("a file");
    let here = directory.path();

    let (code, printed, errors) = notify_test(here, &["--receiver", "team"]).await;
    assert_eq!((code, errors.as_str()), (Some(1), ""), "{printed}");
    assert_eq!(
        printed,
        "team/webhook[0]: delivered: 200 OK\n\
         team/webhook[1]: FAILED (permanent): unexpected status code 400: no: <redacted>\n  \"Basic <redacted>\"\n\
         team/webhook[2]: FAILED (retryable): unexpected status code 503: busy\n\
         team/webhook[3]: delivered: 200 OK: taken\n"
    );
    let body = &good.bodies()[0];
    assert_eq!(body["status"], "firing");
    assert_eq!(body["groupLabels"]["alertname"], "TocsinTestNotification");
    assert!(
        body["alerts"][0]["annotations"]["summary"].as_str().unwrap_or_default().contains("test")
    );

    let (_, printed, _) = notify_test(here, &["--receiver=team", "--state=resolved"]).await;
    assert!(printed.ends_with("team/webhook[3]: skipped: send_resolved is false\n"), "{printed}");
    assert_eq!(good.bodies()[1]["status"], "resolved");

    notify_test(here, &["--receiver=team", "--label=severity=critical", "--label=team=db"]).await;
    let body = &good.bodies()[2];
    let labels = ["commonLabels", "groupLabels"].map(|key| &body[key]);
    assert!(
        labels.iter().all(|set| set["severity"] == "critical" && set["team"] == "db"),
        "{body}"
    );
    let (code, _, errors) = notify_test(here, &["--receiver=team", "--label=alertname=A"]).await;
    assert!(code == Some(1) && errors.contains("cannot set alertname"), "{errors}");

    // The receiver needs no route. A template error is reported, and the notification is still
    // sent.
    let (code, printed, _) = notify_test(here, &["--receiver=unrouted", "--state=mixed"]).await;
    assert_eq!(code, Some(0), "{printed}");
    let mut lines = printed.lines();
    assert_eq!(lines.next(), Some("unrouted/webhook[0]: delivered: 200 OK: taken"));
    let error = lines.next().unwrap_or_default();
    assert!(error.starts_with("  template error in payload.a: template: "), "{error}");
}

#[tokio::test]
async fn it_fails_without_an_integration_to_test() {
    let directory = tempfile::tempdir().expect("a directory");
    let write =
        |name: &str, text: &str| std::fs::write(directory.path().join(name), text).expect("a file");
    write("alertmanager.yml", "route: {receiver: a}\nreceivers: [{name: a}, {name: b}]\n");
    write("prometheus.yml", "alerting: {}\n");
    for (arguments, message) in [
        (&["--receiver=c"][..], "unknown receiver \"c\"; available receivers: a, b"),
        (&["--receiver=a"], "receiver \"a\" has no integrations"),
        (
            &["--receiver=a", "--config.file=prometheus.yml"],
            "pass an alertmanager.yml with --config.file",
        ),
        (&["--receiver=a", "--config.file=missing.yml"], "missing.yml"),
    ] {
        let (code, printed, errors) = notify_test(directory.path(), arguments).await;
        assert_eq!((code, printed.as_str()), (Some(1), ""), "{arguments:?}");
        assert!(errors.contains(message), "{arguments:?}: {errors}");
    }
    assert_eq!(notify_test(directory.path(), &[]).await.0, Some(2));
}
