//! Discovery and forwarding errors in `tocsin queues` and `/-/ready?verbose`.

use super::alertmanagers;
use crate::harness::{Reply, Sink, Tocsin, TocsinBuilder, eventually, firing, wait_for_check};

async fn reports(tocsin: &Tocsin) -> [String; 2] {
    [tocsin.printed(&["queues"]).await, tocsin.get("/-/ready?verbose").await.expect("a response")]
}

pub(super) async fn wait_for_error(tocsin: &Tocsin, error: &str) {
    eventually(error, || async {
        reports(tocsin).await.iter().all(|report| report.contains(error)).then_some(())
    })
    .await;
}

pub(super) async fn wait_for_no_error(tocsin: &Tocsin) {
    eventually("no error is shown", || async {
        let [queues, ready] = reports(tocsin).await;
        let shown = queues.contains("Discovery error")
            || ready.contains("\ndiscovery: ")
            || ready.contains("\nforwarding: ");
        (!shown).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_discovery_error_is_shown_until_it_is_fixed_or_its_section_removed() {
    let server = Sink::start().await;
    server.set_reply(Reply::Status(503));
    let file = "file_sd_configs: [{files: [alertmanagers.json]}]";
    let both = format!("{file}\nhttp_sd_configs: [{{url: 'http://{}/'}}]", server.address());
    let tocsin =
        TocsinBuilder::new(&alertmanagers(&both)).file("alertmanagers.json", "[{").start().await;
    wait_for_error(&tocsin, "alertmanagers.json: ").await;
    wait_for_error(&tocsin, "server returned HTTP status 503").await;
    let alertmanager = Sink::start().await;
    tocsin.set_targets(&[alertmanager.address().to_string()]);
    tocsin.set_config(&alertmanagers(file));
    assert_eq!(tocsin.reload().await.0, 200);
    wait_for_no_error(&tocsin).await;
}

#[tokio::test]
async fn an_invalid_file_warns_of_a_restart_and_an_emptied_one_is_named() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[sink.address().to_string()]).start().await;
    wait_for_check(&tocsin, 0, &["1 of 1 accept alerts"]).await;
    tocsin.set_file("alertmanagers.json", "[{");
    wait_for_error(&tocsin, "would lose them at a restart").await;
    tocsin.wait_for_log(&["alertmanagers.json", "would lose them at a restart"]).await;

    tocsin.set_file("alertmanagers.json", "[]");
    let error = "alertmanagers.json: lists no targets";
    wait_for_error(&tocsin, error).await;
    wait_for_check(&tocsin, 1, &["has discovered no Alertmanager in ", error]).await;
    tocsin.wait_for_log(&["level=WARN", "alertmanagers.json", "lists no targets"]).await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    let explanation = tocsin.printed(&["explain", "Alert0"]).await;
    assert!(explanation.contains(error), "{explanation}");

    tocsin.set_targets(&[sink.address().to_string()]);
    wait_for_no_error(&tocsin).await;
}

#[tokio::test]
async fn a_target_that_gets_no_alerts_is_named() {
    let sink = Sink::start().await;
    let entry = "file_sd_configs: [{files: ['targets/*.yml']}]\n\
                 relabel_configs: [{action: drop, source_labels: [__address__], regex: 'old:.*'}]";
    let tocsin = TocsinBuilder::new(&alertmanagers(entry)).start().await;
    let is_named = async |code, error: &str| {
        wait_for_error(&tocsin, error).await;
        wait_for_check(&tocsin, code, &[error]).await;
    };
    let list = |targets: &str| tocsin.set_file("targets/a.yml", &format!("- targets: [{targets}]"));
    is_named(1, "targets/*.yml: matches no file").await;
    std::fs::create_dir(tocsin.directory().join("targets")).expect("a directory");
    list(&format!("'{0}', 'http://{0}'", sink.address()));
    is_named(0, &format!("a.yml: \"http://{}\" is not a valid hostname", sink.address())).await;
    list("'a:1,b:1'");
    is_named(1, "\"a:1,b:1\" is not a valid address").await;

    list(&format!("'{}', 'old:1'", sink.address()));
    wait_for_no_error(&tocsin).await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    wait_for_check(&tocsin, 0, &["Forwarding works\n", "1 dropped target"]).await;
    let queues = tocsin.printed(&["queues"]).await;
    assert!(queues.contains("\nDropped target: http://old:1/api/v2/alerts\n"), "{queues}");
}

#[tokio::test]
async fn a_missing_discovery_file_is_a_warning_although_another_lists_an_alertmanager() {
    let sink = Sink::start().await;
    let config = "alerting: {alertmanagers: [{file_sd_configs: [{files: [a.yml, b.yml]}]}]}";
    let builder =
        TocsinBuilder::new(config).file("a.yml", format!("- targets: ['{}']", sink.address()));
    let tocsin = builder.start().await;
    wait_for_check(&tocsin, 0, &["with warnings", "b.yml is missing"]).await;
    tocsin.set_file("b.yml", "[]");
    wait_for_check(&tocsin, 0, &["Forwarding works\n"]).await;
}

#[tokio::test]
async fn a_forwarding_error_is_shown_until_a_request_succeeds() {
    let sink = Sink::start().await;
    sink.set_reply(Reply::Status(404));
    let tocsin = TocsinBuilder::forwarding_to(&[sink.address().to_string()]).start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    wait_for_error(&tocsin, "404 Not Found").await;
    tocsin.wait_for_log(&["404 Not Found"]).await;
    wait_for_check(&tocsin, 1, &["404 Not Found", "path_prefix"]).await;
    sink.set_reply(Reply::Ok);
    wait_for_no_error(&tocsin).await;
}
