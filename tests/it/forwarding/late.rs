//! A real Alertmanager pages for an alert that has ended during its outage.

use std::time::Duration;

use serde_json::json;

use crate::harness::{
    Alertmanager, Release, Sink, Tocsin, TocsinBuilder, ago, eventually, notified, silence,
    wait_for_pages,
};

const GROUP_WAIT: Duration = Duration::from_secs(1);

async fn push(tocsin: &Tocsin, name: &str, starts_at: &str, ends_in: i64) {
    let alert = json!({
        "labels": { "alertname": name }, "annotations": { "description": "It is down." },
        "startsAt": starts_at, "endsAt": ago(-ends_in),
        "generatorURL": "http://prometheus/graph?g0.expr=up",
    });
    assert_eq!(tocsin.push(&json!([alert])).await, Ok(200));
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn it_pages_once_unless_it_was_silenced_or_withdrawn() {
    let sink = Sink::start().await;
    let config = json!({
        "route": { "receiver": "pager", "group_by": ["..."], "group_wait": "1s", "group_interval": "2s" },
        "receivers": [{ "name": "pager", "webhook_configs": [{ "url": format!("http://{}/pager", sink.address()) }] }],
    });
    let mut alertmanager = Alertmanager::start(Release::Newest, &config.to_string()).await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    push(&tocsin, "Before", &ago(0), 0).await;
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    silence(&alertmanager.api(), "Muted", false).await;
    alertmanager.stop().await;

    // `ago` has whole seconds.
    tokio::time::sleep(GROUP_WAIT).await;
    let starts_at = ago(0);
    for ends_in in [240, 0] {
        push(&tocsin, "Down", &starts_at, ends_in).await;
        push(&tocsin, "Muted", &starts_at, ends_in).await;
        tokio::time::sleep(GROUP_WAIT * 3).await;
    }
    push(&tocsin, "Withdrawn", &ago(0), 240).await;
    tokio::time::sleep(GROUP_WAIT * 3).await;
    tocsin.printed(&["alert", "expire", "Withdrawn"]).await;
    let queues = tocsin.json("/api/v1/queues").await;
    assert_eq!(queues["data"]["alertmanagers"][0]["late"], json!({ "pending": 2, "delivered": 0 }));

    alertmanager.start_again().await;
    wait_for_pages(&sink, "/pager", &["+Down", "-Down"]).await;
    let annotations = &sink.bodies()[0]["alerts"][0]["annotations"];
    assert_eq!(annotations["description"], "Delivered late. It is down.");
    assert!(annotations["tocsin_ended_at"].is_string(), "{annotations}");

    eventually("the outcomes", || async {
        let late = tocsin.metric("tocsin_changes_total", &["reason=\"late\""]).await;
        let silenced = tocsin.metric("tocsin_changes_total", &["reason=\"silence\""]).await;
        ((late, silenced) == (Some(1.0), Some(1.0))).then_some(())
    })
    .await;
    assert_eq!(notified(&sink, "/pager"), ["+Down", "-Down"]);
}

/// Pushes a group of two alerts that have only this annotation. They end at different times.
async fn push_group(tocsin: &Tocsin, name: &str, annotation: &str, period: (&str, i64)) {
    let alerts = [0, 1].map(|host| {
        json!({
            "labels": { "alertname": name, "has": annotation, "host": host.to_string() },
            "annotations": { annotation: "It is full." },
            "startsAt": period.0, "endsAt": ago(host - period.1),
            "generatorURL": "http://prometheus/graph?g0.expr=up",
        })
    });
    assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_late_group_has_the_text_of_the_group_on_time() {
    const ANNOTATIONS: [&str; 3] = ["description", "message", "summary"];
    let text = "{{ with .CommonAnnotations }}{{ or .description .message .summary }}{{ end }}\
                {{ range .Alerts }}|{{ with .Annotations }}{{ or .description .message .summary }}{{ end }}{{ end }}";
    let sink = Sink::start().await;
    let config = json!({
        "route": { "receiver": "chat", "group_by": ["alertname", "has"], "group_wait": "1s", "group_interval": "2s" },
        "receivers": [{ "name": "chat", "slack_configs": [{
            "api_url": format!("http://{}/slack-webhook", sink.address()), "text": text,
            "title": "{{ .GroupLabels.alertname }} {{ .GroupLabels.has }} {{ len .Alerts.Firing }}",
        }] }],
    });
    let message = async |name: &str, annotation: &str| {
        let title = format!("{name} {annotation} 2");
        eventually(&title, || async {
            let all = sink.bodies().into_iter().map(|body| body["attachments"][0].clone());
            all.filter(|it| it["title"] == *title)
                .find_map(|it| it["text"].as_str().map(String::from))
        })
        .await
    };

    let mut alertmanager = Alertmanager::start(Release::Newest, &config.to_string()).await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    for annotation in ANNOTATIONS {
        push_group(&tocsin, "OnTime", annotation, (&ago(0), 240)).await;
    }
    for annotation in ANNOTATIONS {
        assert_eq!(message("OnTime", annotation).await, ["It is full."; 3].join("|"));
    }

    alertmanager.stop().await;
    let starts_at = ago(0);
    for (ends_in, pause) in [(240, GROUP_WAIT * 4), (0, Duration::ZERO)] {
        for annotation in ANNOTATIONS {
            push_group(&tocsin, "Late", annotation, (&starts_at, ends_in)).await;
        }
        tokio::time::sleep(pause).await;
    }

    alertmanager.start_again().await;
    for annotation in ANNOTATIONS {
        assert_eq!(message("Late", annotation).await, ["Delivered late. It is full."; 3].join("|"));
    }
}
