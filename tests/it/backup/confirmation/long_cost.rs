//! The CPU time that confirmation costs tocsin and an Alertmanager in steady state.
//!
//! A read costs the same at any interval, so the test reads once a second and scales the result to
//! the default of once a minute. Set `TOCSIN_BINARY` to a release build.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::wait_for_readiness;
use crate::harness::{
    Alertmanager, Api, Release, Sink, Tocsin, TocsinBuilder, ago, cluster_flags, eventually,
    silence,
};

const GROUP_SIZE: usize = 10;
const WINDOW: Duration = Duration::from_secs(30);
/// Lets garbage collection and the history finish with the pushes.
const SETTLE: Duration = Duration::from_secs(10);

/// In seconds. Linux counts in hundredths.
pub(super) fn cpu_time(process: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).expect("a process");
    let fields = stat.rsplit(") ").next().expect("a state").split(' ');
    fields.skip(11).take(2).map(|ticks| ticks.parse::<f64>().expect("ticks")).sum::<f64>() / 100.0
}

async fn push_all(tocsin: &Tocsin, alerts: usize) {
    let alert = |n: usize| {
        let labels = json!({
            "alertname": format!("Alert{}", n / GROUP_SIZE),
            "instance": format!("host-{n}.example.org:9100"), "job": "node", "severity": "page",
        });
        json!({ "labels": labels, "annotations": { "summary": "The disk is full." }, "endsAt": ago(-3600) })
    };
    for batch in (0..alerts).map(alert).collect::<Vec<_>>().chunks(500) {
        assert_eq!(tocsin.push(&Value::from(batch)).await, Ok(200));
    }
}

/// The share of a core that tocsin and the Alertmanager use, and the reads per second.
async fn measure(tocsin: &Tocsin, alertmanager: &Alertmanager) -> [f64; 3] {
    let sample = async || {
        let reads =
            alertmanager.metric("alertmanager_cluster_messages_sent_total", &["full_state"]);
        let reads = reads.await.expect("a counter");
        [cpu_time(tocsin.id()), cpu_time(alertmanager.id()), reads]
    };
    sleep(SETTLE).await;
    let (before, began) = (sample().await, Instant::now());
    sleep(WINDOW).await;
    let after = sample().await;
    std::array::from_fn(|index| (after[index] - before[index]) / began.elapsed().as_secs_f64())
}

/// The percentage of a core that one read a minute costs tocsin and the Alertmanager.
async fn cost(alerts: usize) -> [f64; 2] {
    let sink = Sink::discarding().await;
    let config = format!(
        "route: {{receiver: a, group_by: [alertname], group_wait: 5s, group_interval: 5m}}\n\
         receivers: [{{name: a, webhook_configs: [{{url: 'http://{}/'}}]}}]\n",
        sink.address()
    );
    let alertmanager =
        Alertmanager::start_with(Release::Newest, &config, &cluster_flags(&[])).await;
    let api = Api::new(alertmanager.port());
    let (groups, silenced) = (alerts / GROUP_SIZE, alerts / GROUP_SIZE / 20);
    for n in 0..groups {
        match n {
            _ if n < silenced => silence(&api, &format!("Alert{n}"), false).await,
            _ if n % 10 == 0 => silence(&api, &format!("Other{n}.*"), true).await,
            _ => silence(&api, &format!("Other{n}"), false).await,
        };
    }
    let mut tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    push_all(&tocsin, alerts).await;
    eventually("every group is notified", || async {
        sleep(Duration::from_secs(1)).await;
        let notified = api.metric("alertmanager_notifications_total", &["webhook"]).await?;
        (notified >= (groups - silenced) as f64).then_some(())
    })
    .await;
    let without = measure(&tocsin, &alertmanager).await;

    tocsin.stop().await;
    tocsin.set_flags(&["--delivery.confirm", "--delivery.confirm-interval=1s"]);
    tocsin.start().await;
    push_all(&tocsin, alerts).await;
    let muted = silenced * GROUP_SIZE;
    let counts = format!("{} confirmed, 0 waiting, {muted} muted", alerts - muted);
    wait_for_readiness(&tocsin, &[&counts]).await;
    let with = measure(&tocsin, &alertmanager).await;

    println!("{alerts} alerts, {groups} groups and silences, {:.2} reads per second", with[2]);
    [(0, "tocsin"), (1, "Alertmanager")].map(|(index, name)| {
        let per_read = (with[index] - without[index]) / with[2];
        let percent = per_read / 60.0 * 100.0;
        println!(
            "  {name}: {:.2}% of a core without the flag, {:.2}% with it; {:.1}ms per read, or \
             {percent:.3}% at one read a minute",
            without[index] * 100.0,
            with[index] * 100.0,
            per_read * 1000.0,
        );
        percent
    })
}

#[tokio::test]
#[ignore = "long"]
async fn confirmation_costs_under_two_percent_of_a_core() {
    let (small, large) = (cost(2_000).await, cost(20_000).await);
    for (index, name) in ["tocsin", "Alertmanager"].into_iter().enumerate() {
        println!(
            "{name}: ten times the load costs {:.1} times as much",
            large[index] / small[index]
        );
    }
    assert!(large.iter().all(|percent| *percent < 2.0), "{large:?}");
}
