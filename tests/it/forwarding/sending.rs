//! Forwarding to Alertmanagers that are slow, down, added or removed, or that reject alerts.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use crate::harness::{
    DEADLINE, Reply, Sink, Tocsin, TocsinBuilder, ago, eventually, free_port, numbers, scaled,
};

/// Firing alerts `first..first + count`, each with its own label `n`.
fn firing(first: usize, count: usize) -> Value {
    alerts(first, count, "2100-01-01T00:00:00Z")
}

/// The same alerts, just resolved.
fn resolved(first: usize, count: usize) -> Value {
    alerts(first, count, &ago(1))
}

fn alerts(first: usize, count: usize, ends_at: &str) -> Value {
    (first..first + count)
        .map(|number| {
            json!({
                "labels": { "alertname": format!("Alert{number}"), "n": number.to_string(), "job": "test" },
                "annotations": { "summary": format!("number {number}") },
                "startsAt": "2026-01-01T00:00:00Z",
                "endsAt": ends_at,
                "generatorURL": "http://prometheus.example/graph?g0.expr=up",
            })
        })
        .collect()
}

async fn start(sinks: &[&Sink]) -> Tocsin {
    let addresses: Vec<_> = sinks.iter().map(|sink| sink.address().to_string()).collect();
    TocsinBuilder::forwarding_to(&addresses).start().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_alertmanager_does_not_wait_for_another() {
    let (slow, silent, healthy) = (Sink::start().await, Sink::start().await, Sink::start().await);
    slow.set_reply(Reply::Slow(Duration::from_secs(5)));
    silent.set_reply(Reply::Never);
    let addresses = [
        slow.address().to_string(),
        format!("127.0.0.1:{}", free_port()),
        silent.address().to_string(),
        healthy.address().to_string(),
    ];
    // With this timeout, anything that waits for the silent Alertmanager misses the test's
    // deadline.
    let yaml = format!(
        "alerting: {{alertmanagers: [{{timeout: 1h, static_configs: [{{targets: {addresses:?}}}]}}]}}"
    );
    let tocsin = TocsinBuilder::new(&yaml).start().await;

    for batch in 0..20 {
        assert_eq!(tocsin.push(&firing(batch * 200, 200)).await, Ok(200));
    }
    healthy.wait_for(4000).await;
    assert_eq!(healthy.accepted_labels("n").into_iter().collect::<BTreeSet<_>>().len(), 4000);
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_full_queue_loses_nothing_while_the_alertmanager_is_down() {
    let address = format!("127.0.0.1:{}", free_port());
    let tocsin = TocsinBuilder::forwarding_to(std::slice::from_ref(&address))
        .flag("--alertmanager.notification-queue-capacity=100")
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(0, 150)).await, Ok(200));
    eventually("a failed request", || async {
        tocsin
            .metric("prometheus_notifications_errors_total", &[])
            .await
            .filter(|errors| *errors > 0.0)
    })
    .await;

    let sink = Sink::start_at(address.parse().unwrap()).await;
    sink.wait_for(150).await;
    assert_eq!(sink.accepted_labels("n"), numbers(0..150));
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn alerts_that_overflow_the_queue_are_sent_after_a_hanging_request() {
    let sink = Sink::start().await;
    sink.set_reply(Reply::Held);
    let tocsin = TocsinBuilder::forwarding_to(&[sink.address().to_string()])
        .flag("--alertmanager.notification-queue-capacity=100")
        .flag("--alertmanager.notification-batch-size=10")
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(1000, 1)).await, Ok(200));
    sink.wait_for(1).await;
    assert_eq!(tocsin.push(&firing(0, 150)).await, Ok(200));
    eventually("a full queue", || async {
        let queues = tocsin.json("/api/v1/queues").await;
        (queues["data"]["alertmanagers"][0]["length"] == 100).then_some(())
    })
    .await;
    sink.set_reply(Reply::Ok);
    sink.wait_for(151).await;
    assert_eq!(sink.accepted_labels("n")[1..], numbers(0..150));
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn batches_are_filled_to_the_maximum_size() {
    let sink = Sink::start().await;
    sink.set_reply(Reply::Held);
    let tocsin = start(&[&sink]).await;
    assert_eq!(tocsin.push(&firing(9999, 1)).await, Ok(200));
    sink.wait_for(1).await;
    assert_eq!(tocsin.push(&firing(0, 513)).await, Ok(200));
    sink.set_reply(Reply::Ok);
    sink.wait_for(514).await;
    let sizes: Vec<_> = sink.received().iter().map(|request| request.alerts().len()).collect();
    assert_eq!(sizes, [1, 256, 256, 1]);
}

#[tokio::test]
async fn a_new_alertmanager_receives_the_firing_alerts() {
    let (first, second) = (Sink::start().await, Sink::start().await);
    let tocsin = start(&[&first]).await;
    assert_eq!(tocsin.push(&firing(0, 500)).await, Ok(200));
    first.wait_for(500).await;
    let added = Instant::now();
    tocsin.set_targets(&[first.address().to_string(), second.address().to_string()]);
    second.wait_for(500).await;
    println!("500 alerts at the new Alertmanager after {:?}", added.elapsed());
    assert_eq!(second.accepted_labels("n"), numbers(0..500));
    assert_eq!(first.accepted().len(), 500, "nothing was resent to the first");
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn only_the_latest_state_of_each_alert_is_sent_after_an_outage() {
    let address = format!("127.0.0.1:{}", free_port());
    let tocsin = TocsinBuilder::forwarding_to(std::slice::from_ref(&address))
        .flag("--alertmanager.notification-queue-capacity=100")
        .start()
        .await;
    for _repeat in 0..30 {
        assert_eq!(tocsin.push(&firing(0, 500)).await, Ok(200));
    }
    assert_eq!(tocsin.push(&resolved(0, 250)).await, Ok(200));
    let sink = Sink::start_at(address.parse().unwrap()).await;
    eventually("the last state of all 500", || async {
        let accepted = sink.accepted();
        let last = |number: usize| {
            let number = number.to_string();
            accepted
                .iter()
                .rev()
                .find(|alert| alert["labels"]["n"] == number)
                .map(|alert| alert["endsAt"].as_str().unwrap_or_default() < "2099")
        };
        (0..500).all(|number| last(number) == Some(number < 250)).then_some(())
    })
    .await;
    let sent = sink.accepted().len();
    println!("{sent} alerts sent after the outage");
    assert!(sent <= 600, "{sent} alerts sent");
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_rejected_alert_does_not_block_the_others() {
    let sink = Sink::start().await;
    sink.set_reply(Reply::Reject("Alert77".to_owned()));
    let tocsin = start(&[&sink]).await;
    // The end of the first refill would also send the alert that is retried below.
    tocsin.wait_for_refill().await;
    assert_eq!(tocsin.push(&firing(0, 256)).await, Ok(200));
    sink.wait_for(255).await;
    let queues = eventually("a rejected alert", || async {
        let queues = tocsin.json("/api/v1/queues").await;
        (queues["data"]["alertmanagers"][0]["rejected"].as_array()?.len() == 1).then_some(queues)
    })
    .await;
    assert_eq!(queues["data"]["alertmanagers"][0]["failing"], false);
    let problem = serde_json::json!([{ "name": sink.address().to_string(), "pending": 1, "alertmanager": true }]);
    eventually("the web UI shows the undelivered alert", || async {
        (tocsin.json("/api/v1/groups").await["problems"] == problem).then_some(())
    })
    .await;
    let rejected = &queues["data"]["alertmanagers"][0]["rejected"][0];
    assert_eq!(rejected["labels"]["alertname"], "Alert77");
    assert!(
        rejected["reason"]
            .as_str()
            .is_some_and(|reason| reason.contains("start time must be before end time"))
    );
    let mut expected: Vec<_> = numbers(0..77);
    expected.extend(numbers(78..256));
    let mut accepted = sink.accepted_labels("n");
    accepted.sort_by_key(|number| number.parse::<usize>().unwrap_or_default());
    assert_eq!(accepted, expected);
    tocsin.assert_balance().await;

    let listed = tocsin.printed(&["rejected", "Alert77"]).await;
    assert!(
        listed.contains("Alert77{job=\"test\",n=\"77\"}") && listed.contains("start time must be"),
        "{listed}"
    );
    assert_eq!(
        tocsin.printed(&["rejected", "Alert78"]).await,
        "No rejected alerts match {alertname=\"Alert78\"}.\n"
    );
    sink.set_reply(Reply::Ok);
    let retried = tocsin.printed(&["rejected", "retry", "n=77"]).await;
    assert!(retried.starts_with("1 resent."), "{retried}");
    sink.wait_for(256).await;
    eventually("the alert has left the list", || async {
        tocsin.printed(&["rejected"]).await.starts_with("No rejected alerts.").then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn temporary_errors_lose_no_alerts() {
    for status in [401, 503, 301] {
        let sink = Sink::start().await;
        sink.set_reply(Reply::Status(status));
        let tocsin = start(&[&sink]).await;
        assert_eq!(tocsin.push(&firing(0, 300)).await, Ok(200));
        let attempts = 2 + scaled(20);
        eventually("some attempts", || async {
            (sink.received().len() >= attempts.min(5)).then_some(())
        })
        .await;
        sink.set_reply(Reply::Ok);
        let sent = sink.wait_for(300).await;
        let sent: BTreeSet<&str> =
            sent.iter().filter_map(|alert| alert["labels"]["n"].as_str()).collect();
        assert_eq!(sent.len(), 300, "after {status}");
        tocsin.assert_balance().await;
    }
}

#[tokio::test]
async fn tocsins_that_list_each_other_do_not_loop() {
    let began = Instant::now();
    let sink = Sink::start().await;
    let mut first = TocsinBuilder::forwarding_to(&[]).start().await;
    let second = TocsinBuilder::forwarding_to(&[]).start().await;
    let all_targets = [first.address(), second.address(), sink.address().to_string()];
    first.set_targets(&all_targets);
    second.set_targets(&all_targets);
    for tocsin in [&first, &second] {
        eventually("tocsin drops itself as a target", || async {
            let body = tocsin.json("/api/v1/alertmanagers").await;
            (body["data"]["activeAlertmanagers"].as_array()?.len() == 2
                && body["data"]["droppedAlertmanagers"].as_array()?.len() == 1)
                .then_some(())
        })
        .await;
    }
    assert_eq!(first.push(&firing(0, 100)).await, Ok(200));
    eventually("100 alerts at the sink", || async {
        (sink.accepted_labels("n").into_iter().collect::<BTreeSet<_>>().len() == 100).then_some(())
    })
    .await;
    let posts = |tocsin: &Tocsin| {
        let url = tocsin.url("/metrics");
        async move {
            let body =
                reqwest::get(url).await.expect("a response").text().await.expect("a response");
            body.lines()
                .filter(|line| {
                    line.starts_with("tocsin_http_requests_total")
                        && line.contains("method=\"post\"")
                })
                .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
                .sum::<f64>()
        }
    };
    let deadline = Instant::now() + DEADLINE;
    let mut last = (posts(&first).await, posts(&second).await);
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let now = (posts(&first).await, posts(&second).await);
        if now == last {
            break;
        }
        last = now;
        assert!(Instant::now() < deadline, "the pushes do not stop");
    }
    println!("pushes received: {last:?}");
    let probes = (1 + began.elapsed().as_secs() / 30) as f64;
    assert!(last.0.max(last.1) <= 2.0 + probes, "pushes received: {last:?}");
    assert_eq!(first.stop().await, Some(0));
}
