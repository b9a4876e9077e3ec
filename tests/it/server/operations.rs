//! The metrics behind the example alert rules, the audit log, and the commands' HTTP settings.

use reqwest::Method;
use serde_json::{Value, json};
use tokio::process::Command;

use crate::harness::{MockServer, Reply, Sink, Tocsin, TocsinBuilder, ago, eventually, firing, ok};

const FAILING: &str = "tocsin_alertmanager_failing";
const BEHIND: &str = "tocsin_alertmanager_behind";

/// Waits until `failing` and `behind` have these values for an Alertmanager.
async fn wait_for_gauges(tocsin: &Tocsin, alertmanager: &Sink, wanted: [f64; 2]) {
    let label = format!("//{}/", alertmanager.address());
    eventually(&format!("{wanted:?} for {label}"), || async {
        let gauges =
            [tocsin.metric(FAILING, &[&label]).await?, tocsin.metric(BEHIND, &[&label]).await?];
        (gauges == wanted).then_some(())
    })
    .await;
}

#[tokio::test]
async fn the_gauges_show_which_alertmanager_fails_and_is_behind() {
    let (healthy, broken) = (Sink::start().await, Sink::start().await);
    let tocsin =
        TocsinBuilder::forwarding_to(&[&healthy, &broken].map(|it| it.address().to_string()))
            .flag("--alertmanager.notification-queue-capacity=10")
            .start()
            .await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    broken.wait_for(1).await;
    wait_for_gauges(&tocsin, &broken, [0.0, 0.0]).await;

    broken.set_reply(Reply::Status(503));
    assert_eq!(tocsin.push(&firing(1..2)).await, Ok(200));
    wait_for_gauges(&tocsin, &broken, [1.0, 0.0]).await;
    assert_eq!(tocsin.push(&firing(2..30)).await, Ok(200));
    wait_for_gauges(&tocsin, &broken, [1.0, 1.0]).await;
    healthy.wait_for(30).await;
    wait_for_gauges(&tocsin, &healthy, [0.0, 0.0]).await;

    broken.set_reply(Reply::Ok);
    broken.wait_for(30).await;
    wait_for_gauges(&tocsin, &broken, [0.0, 0.0]).await;
}

#[tokio::test]
async fn a_failed_template_is_counted_and_the_notification_is_sent() {
    const FAILURES: &str = "tocsin_notification_template_failures_total";
    let sink = Sink::start().await;
    let config = format!(
        "route: {{receiver: team, group_by: [n], group_wait: 0s}}
receivers:
  - name: team
    webhook_configs:
      - url: http://{}/
        payload: {{text: '{{{{ if eq .GroupLabels.n \"1\" }}}}{{{{ index .Alerts 5 }}}}{{{{ end }}}}'}}
",
        sink.address()
    );
    let tocsin = TocsinBuilder::new(&config).start().await;
    for (number, failures) in [(0, 0.0), (1, 1.0), (2, 1.0)] {
        assert_eq!(tocsin.push(&firing(number..number + 1)).await, Ok(200));
        eventually("the notification", || async { (sink.count() > number).then_some(()) }).await;
        tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
        let counted = tocsin.metric(FAILURES, &["integration=\"webhook\""]).await;
        assert_eq!(counted.unwrap_or_default(), failures, "after alert {number}");
    }
}

#[tokio::test]
async fn each_change_of_a_silence_is_logged_only_with_the_flag() {
    let all = ["create silence", "update silence", "expire silence"];
    for (flag, expected) in [("--log.silences", &all[..]), ("--log.silences=false", &[])] {
        let config = "{route: {receiver: team}, receivers: [{name: team}]}";
        let mut tocsin = TocsinBuilder::new(config).flag(flag).start().await;
        let post = async |silence: &Value| -> Value {
            let request = tocsin.request(Method::POST, "/api/v2/silences").json(silence);
            request.send().await.unwrap().json().await.unwrap()
        };
        let silence = json!({
            "matchers": [{ "name": "node", "value": "db1", "isRegex": false }],
            "startsAt": ago(0), "endsAt": ago(-3600), "createdBy": "ana", "comment": "disk swap",
        });
        let id = post(&silence).await["silenceID"].as_str().unwrap().to_owned();
        let path = format!("/api/v2/silence/{id}");
        let mut stored = tocsin.json(&path).await;
        stored["endsAt"] = json!(ago(-7200));
        assert_eq!(post(&stored).await["silenceID"], id);
        assert_eq!(tocsin.request(Method::DELETE, &path).send().await.unwrap().status(), 200);
        assert_eq!(tocsin.stop().await, Some(0));

        let log = tocsin.log();
        let lines: Vec<&str> = log.lines().filter(|line| line.contains(&id)).collect();
        assert_eq!(lines.len(), expected.len(), "{log}");
        for (line, message) in lines.iter().zip(expected) {
            for part in [message, "CreatedBy=ana", "disk swap", "node = db1"] {
                assert!(line.contains(part), "{part:?} is not in {line}");
            }
        }
    }
}

#[tokio::test]
async fn commands_use_the_settings_in_http_config_file() {
    let server = MockServer::start(|_| ok("[]")).await;
    let directory = tempfile::tempdir().unwrap();
    let settings = "authorization: {credentials: t0ken}\nhttp_headers: {X-Team: {values: [db]}}\n";
    std::fs::write(directory.path().join("http.yml"), settings).unwrap();
    let query = async |login: &str| {
        let url = format!("--alertmanager.url=http://{login}{}", server.address());
        let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
        command.args(["alert", "query", "--http.config.file=http.yml", &url]);
        command.current_dir(directory.path()).env("HOME", directory.path()).output().await.unwrap()
    };
    let output = query("").await;
    assert!(output.status.success(), "{output:?}");
    let request = server.requests().pop().expect("a request");
    assert_eq!([request.header("authorization"), request.header("x-team")], ["Bearer t0ken", "db"]);

    let output = query("ana:secret@").await;
    assert!(String::from_utf8_lossy(&output.stderr).contains("remove one of them"), "{output:?}");
}
