//! The demo's second part: tocsin is protected, the Alertmanager's pager breaks, and the backup is
//! paged. Each line is printed only once tocsin's API shows it.

use std::net::SocketAddr;
use std::time::Duration;

use http::Method;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::stand_ins::{PAGER, STATUS, StandIns};
use super::{PAGERS, endpoint, is_interactive, print_line, program, request};
use crate::check::Verdict;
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
        "\ntocsin also pages a backup when Alertmanager does not.\n\n\
         Here it is the sidecar of a simulated Prometheus, whose Alertmanager notifies pager and chat.\n\
         tocsin runs with --delivery.pagers={PAGERS}, and its fallback.yml has one receiver, backup.\n\
         Its local routes post each critical alert to {STATUS}."
    ));
    if is_interactive() {
        print_line(&format!(
            "Ctrl-C stops the demo and deletes its files.\n\nOpen http://{tocsin}/ and watch."
        ));
    }

    print_line("\n4. tocsin sends a test notification to the backup and to the local receiver.");
    let api = endpoint(tocsin)?;
    request(&api, Method::POST, "/api/v1/check/drill").await?;
    let check =
        until(&api, "/api/v1/check?refresh=true", |check: &Verdict| check.protected).await?;
    print_line(&format!(
        "\n5. `tocsin check` confirms that the whole path works.\n   {}",
        check.headline()
    ));

    print_line("\n6. Alertmanager's pager breaks, and ShopDown fires.");
    stand_ins.set_failing(PAGER, true);
    for (receiver, state, narration) in [
        (STATUS, "notified", "   A local route has posted it to status, which wakes no one."),
        (PAGER, "overdue", "7. Alertmanager accepted ShopDown, and has not notified pager."),
        ("backup", "notified", "8. Backup paged: tocsin sent the page instead."),
    ] {
        let has_state = |rows: &Value| {
            let mut lines = rows["groups"][0]["notifications"].as_array().into_iter().flatten();
            lines.any(|line| line["state"] == state && line["receiver"] == receiver)
        };
        until(&api, "/api/v1/groups?text=ShopDown", has_state).await?;
        print_line(&format!("\n{narration}"));
    }
    if let Some(page) = stand_ins.page("ShopDown") {
        print_line(&format!("\n   │ {}", page.replace('\n', "\n   │ ")));
    }
    print_line("\n   The demo has short timers. With the defaults, this page takes 1m to 9m.");

    if is_interactive() {
        suggest_commands(tocsin, mocks);
        stand_ins.show_chat(true);
    }
    Ok(())
}

fn suggest_commands(tocsin: SocketAddr, mocks: SocketAddr) {
    let program = program();
    print_line(&format!(
        "\nIn another terminal, ask why, check each link, audit the rules, and repair the pager:\n\n  \
         {program} explain ShopDown --tocsin.url=http://{tocsin}\n  \
         {program} check --tocsin.url=http://{tocsin}\n  \
         {program} audit --prometheus.url=http://{mocks} --delivery.pagers={PAGERS}\n  \
         curl -X POST http://{mocks}/pager/work\n"
    ));
}

/// Polls `path`, and returns the first response that `is_done`.
pub(super) async fn until<T: DeserializeOwned>(
    tocsin: &Endpoint,
    path: &str,
    is_done: impl Fn(&T) -> bool,
) -> anyhow::Result<T> {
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
    let client = Client::new(&endpoint(tocsin)?, PushOptions::default())?;
    loop {
        stand_ins.prometheus.evaluated(labels(), false);
        stand_ins.until_pager(true).await;
        stand_ins.prometheus.evaluated(labels(), true);
        let firing = alert(labels(), "The shop does not respond", clock::now());
        client.push(std::slice::from_ref(&firing)).await?;
        stand_ins.until_pager(false).await;
        tokio::time::sleep(REPAIR_TIME).await;
        client.push(&[Alert { ends_at: clock::now(), ..firing }]).await?;
    }
}

fn labels() -> LabelSet {
    LabelSet::from_iter([("alertname", "ShopDown"), ("severity", "critical")])
}

/// An alert that is pushed once, and fires for a day.
pub(super) fn alert(labels: LabelSet, summary: &str, starts_at: Timestamp) -> Alert {
    Alert {
        labels,
        annotations: LabelSet::from_iter([("summary", summary)]),
        starts_at,
        ends_at: starts_at + Duration::from_hours(24),
        updated_at: starts_at,
        generator_url: "".into(),
        timeout: false,
    }
}
