//! A data directory that both root and the service's user have used.

use std::time::Duration;

use serde_json::json;
use tokio::process::Command;

use crate::harness::{Reply, Sink, Tocsin, TocsinBuilder, wait_for_check};

/// Executes its arguments as an ordinary user, unless the file `sudo` exists. That user may not
/// reach the binary by its path.
const AS_SERVICE: &str = r#"[ ! -e sudo ] || exec "$@"
chown 65534 .; exec 9<"$1"; shift
exec setpriv --reuid=65534 --regid=65534 --clear-groups /proc/self/fd/9 "$@""#;

async fn shell(tocsin: &Tocsin, script: &str) {
    let status = Command::new("sh").args(["-ec", script]).current_dir(tocsin.directory()).status();
    assert!(status.await.expect("a shell").success(), "{script}");
}

/// Starts the service during an outage of its Alertmanager.
async fn start(alertmanager: &Sink) -> Tocsin {
    alertmanager.set_reply(Reply::Status(503));
    TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .flag("--alertmanager.drain-deadline=100ms")
        .flag("--alerts.gc-interval=1s")
        .launched_by(&["sh", "-ec", AS_SERVICE, "sh"])
        .start()
        .await
}

async fn push(tocsin: &Tocsin, number: &str) {
    let alerts = json!([{ "labels": { "alertname": "ExportFailed", "n": number } }]);
    assert_eq!(tocsin.push(&alerts).await, Ok(200));
}

/// Runs `script` while tocsin is stopped.
async fn restart(tocsin: &mut Tocsin, script: &str) {
    assert_eq!(tocsin.stop().await, Some(0));
    shell(tocsin, script).await;
    tocsin.start().await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn the_service_delivers_what_a_run_under_sudo_accepted() {
    let alertmanager = Sink::start().await;
    let mut tocsin = start(&alertmanager).await;
    restart(&mut tocsin, "touch sudo").await;
    push(&tocsin, "0").await;
    restart(&mut tocsin, "rm sudo").await;

    assert_eq!(tocsin.firing("n").await, ["0"]);
    alertmanager.set_reply(Reply::Ok);
    alertmanager.wait_for(1).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn nothing_is_lost_after_the_advised_chown() {
    for files in ["data/journal/0*", "data/journal", "data"] {
        let alertmanager = Sink::start().await;
        let mut tocsin = start(&alertmanager).await;
        push(&tocsin, "0").await;
        restart(&mut tocsin, &format!("chown -R 0:0 {files}")).await;
        push(&tocsin, "1").await;
        // By now, tocsin could have forgotten a resolve of the first alert.
        tokio::time::sleep(Duration::from_secs(1)).await;

        let chown = format!("chown -R 65534:65534 '{}/data'", tocsin.directory().display());
        tocsin.wait_for_log(&["level=ERROR", &chown]).await;
        wait_for_check(&tocsin, 1, &["✗ Storage", &chown]).await;
        shell(&tocsin, &chown).await;
        restart(&mut tocsin, "! find data -name '*.damaged' | grep .").await;

        assert_eq!(tocsin.firing("n").await, ["0", "1"], "{files}");
        alertmanager.set_reply(Reply::Ok);
        alertmanager.wait_for(2).await;
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_state_file_that_tocsin_may_not_read_is_not_replaced() {
    let builder = TocsinBuilder::new("{route: {receiver: team}, receivers: [{name: team}]}");
    let mut tocsin = builder.launched_by(&["sh", "-ec", AS_SERVICE, "sh"]).start().await;
    restart(&mut tocsin, "echo kept >data/silences; chown 0:0 data/silences").await;
    restart(&mut tocsin, "grep -q kept data/silences").await;
    tocsin.wait_for_log(&["sudo chown", "data/silences"]).await;
}
