//! A network partition with a real Prometheus, a real Alertmanager and default timers. It takes
//! about 15 minutes.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::pager::{Notification, Pager};
use crate::harness::{Alertmanager, Prometheus, Proxy, ProxyMode, Release, TocsinBuilder};

const ALERTS: [&str; 2] = ["Old", "Young"];
const MINUTE: Duration = Duration::from_secs(60);
/// Allowance for delivering a notification that is due.
const DELIVERY: Duration = Duration::from_secs(10);

fn regular_key(name: &str) -> String {
    format!(r#"{{}}:{{alertname="{name}"}}"#)
}

fn backup_key(name: &str) -> String {
    format!(r#"{{}}:{{alertname="{name}", tocsin="fallback:a"}}"#)
}

/// `Old` fires from the first evaluation on, `Young` from the second.
async fn start_prometheus(targets: &[String]) -> Prometheus {
    let config = format!(
        "rule_files: [rules.yml]\nalerting: {{alertmanagers: [{{static_configs: [{{targets: {targets:?}}}]}}]}}\n"
    );
    let rules = format!(
        "groups:\n  - name: shop\n    rules:\n      - {{alert: Old, expr: vector(1)}}\n      \
         - {{alert: Young, expr: vector(time()) > {}}}\n",
        jiff::Timestamp::now().as_second() + 70
    );
    Prometheus::start_with("3.", &config, &rules, &[]).await
}

/// The Alertmanager's false resolve arrives while tocsin's incident is open, and the reminder
/// follows it.
fn assert_incident_stayed_open(pager: &Pager, name: &str, cut_at: Instant) {
    let (firing, resolved) = (format!("+{name}"), format!("-{name}"));
    assert_eq!(pager.history(&regular_key(name)), [firing.as_str(), &resolved]);
    assert_eq!(pager.history(&backup_key(name)), [firing.as_str(), &firing]);
    let times = |key: String| -> Vec<Duration> {
        let since_cut = |it: &Notification| it.at.duration_since(cut_at);
        pager.notifications().iter().filter(|it| it.key == key).map(since_cut).collect()
    };
    let (regular, backup) = (times(regular_key(name)), times(backup_key(name)));
    let (false_resolve, opened, reminder) = (regular[1], backup[0], backup[1]);
    assert!(
        (MINUTE * 7 / 4..=MINUTE * 2 + DELIVERY).contains(&opened),
        "{name} was opened at {opened:?}"
    );
    assert!(
        (opened..reminder).contains(&false_resolve),
        "{name} was resolved at {false_resolve:?}"
    );
}

#[tokio::test]
#[ignore = "long"]
async fn every_firing_alert_has_an_open_incident_from_minute_2_on() {
    let pager = Pager::start().await;
    let config = format!(
        "route: {{receiver: team, group_by: [alertname]}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: '{}'}}]}}]\n",
        pager.url()
    );
    let alertmanager = Alertmanager::start(Release::Newest, &config).await;
    let link = Proxy::to(alertmanager.address()).await;
    let tocsin = TocsinBuilder::forwarding_to(&[link.address()])
        .file("alertmanager.yml", &config)
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.fallback-name=a")
        .start()
        .await;
    let _prometheus = start_prometheus(&[tocsin.address(), link.address()]).await;
    let started_at = Instant::now();
    while ALERTS.iter().any(|name| pager.history(&regular_key(name)).is_empty()) {
        assert!(started_at.elapsed() < MINUTE * 6, "not paged:\n{}", pager.timeline(started_at));
        sleep(Duration::from_secs(1)).await;
    }

    link.set_mode(ProxyMode::Hang);
    let cut_at = Instant::now();
    sleep(MINUTE * 12 + DELIVERY).await;
    println!("Since the cut:\n{}", pager.timeline(cut_at));
    for name in ALERTS {
        assert_incident_stayed_open(&pager, name, cut_at);
    }

    link.set_mode(ProxyMode::Pass);
    let restored_at = Instant::now();
    for name in ALERTS {
        assert_eq!(pager.wait_for(&regular_key(name), 3).await[2..], [format!("+{name}")]);
    }
    tocsin.wait_for_metric("tocsin_fallback_stranded_alerts", 0.0).await;
    println!("Since the link was restored:\n{}", pager.timeline(restored_at));
}
