//! What the demo narrates: tocsin is protected, the Alertmanager's pager breaks, and the fallback
//! pages. Each line is printed only once tocsin's API shows it.

use std::net::SocketAddr;
use std::time::Duration;

use http::Method;
use serde_json::Value;

use super::stand_ins::{PAGER, StandIns};
use super::{PAGERS, print_line, program, request};
use crate::client::{Client, Endpoint, PushOptions};
use crate::daemon::clock;
use crate::model::{Alert, LabelSet, Timestamp};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the alert still fires after the pager is repaired, so that the Alertmanager delivers it.
const REPAIR_TIME: Duration = Duration::from_secs(15);

/// `mocks` is the address of `stand_ins`.
pub(super) async fn tell(
    tocsin: SocketAddr,
    mocks: SocketAddr,
    stand_ins: &StandIns,
) -> anyhow::Result<()> {
    print_line(&format!(
        "tocsin is the sidecar of a simulated Prometheus. Its Alertmanager notifies pager and chat.\n\
         tocsin runs with --delivery.pagers={PAGERS}, and its fallback.yml has one receiver, backup.\n\
         Ctrl-C stops the demo and deletes its files.\n\n\
         Open http://{tocsin}/ and watch.\n\n1. A drill tests backup."
    ));
    request(tocsin, Method::POST, "/api/v1/check/drill").await?;
    let check =
        until(tocsin, "/api/v1/check?refresh=true", |check| check["protected"] == true).await?;
    print_line(&format!("\n2. PROTECTED  {}", check["summary"].as_str().unwrap_or_default()));

    print_line("\n3. Alertmanager's pager breaks, and ShopDown fires.");
    stand_ins.set_failing(PAGER, true);
    for (state, narration) in [
        ("overdue", "4. OVERDUE  Alertmanager accepted ShopDown, and has not notified pager."),
        ("notified", "5. tocsin paged backup instead."),
    ] {
        let has_state = |rows: &Value| {
            let mut lines = rows["groups"][0]["notifications"].as_array().into_iter().flatten();
            lines.any(|line| line["state"] == state)
        };
        until(tocsin, "/api/v1/groups?text=ShopDown", has_state).await?;
        print_line(&format!("\n{narration}"));
    }
    if let Some(page) = stand_ins.page("ShopDown") {
        print_line(&format!("\n   │ {}", page.replace('\n', "\n   │ ")));
    }
    let program = program();
    print_line(&format!(
        "\nIn another terminal, ask why, check each link, audit the rules, and repair the pager:\n\n  \
         {program} explain ShopDown --tocsin.url=http://{tocsin}\n  \
         {program} check --tocsin.url=http://{tocsin}\n  \
         {program} audit --prometheus.url=http://{mocks} --delivery.pagers={PAGERS}\n  \
         curl -X POST http://{mocks}/pager/work\n"
    ));
    Ok(())
}

/// Polls `path`, and returns the first response that `is_done`.
async fn until(
    tocsin: SocketAddr,
    path: &str,
    is_done: impl Fn(&Value) -> bool,
) -> anyhow::Result<Value> {
    loop {
        let response = serde_json::from_slice(&request(tocsin, Method::GET, path).await?)?;
        if is_done(&response) {
            return Ok(response);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Fires an alert whenever the pager breaks, and resolves it after the repair.
pub(super) async fn raise(tocsin: SocketAddr, stand_ins: &StandIns) -> anyhow::Result<()> {
    let endpoint = Endpoint::parse(&format!("http://{tocsin}"))?;
    let client = Client::new(&endpoint, PushOptions::default())?;
    loop {
        stand_ins.prometheus.evaluated(labels(), false);
        stand_ins.until_pager(true).await;
        stand_ins.prometheus.evaluated(labels(), true);
        let starts_at = clock::now();
        client.push(&[alert(starts_at, starts_at + Duration::from_hours(24))]).await?;
        stand_ins.until_pager(false).await;
        tokio::time::sleep(REPAIR_TIME).await;
        client.push(&[alert(starts_at, clock::now())]).await?;
    }
}

fn labels() -> LabelSet {
    LabelSet::from_iter([("alertname", "ShopDown"), ("severity", "critical")])
}

fn alert(starts_at: Timestamp, ends_at: Timestamp) -> Alert {
    Alert {
        labels: labels(),
        annotations: LabelSet::from_iter([("summary", "The shop does not respond")]),
        starts_at,
        ends_at,
        updated_at: starts_at,
        generator_url: "".into(),
        timeout: false,
    }
}
