//! Mistakes in tocsin's own flags, files and data directory.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

use super::{mock_prometheus, paging};
use crate::harness::{Sink, TocsinBuilder, eventually, firing, plain_client, wait_for_check};

#[tokio::test]
async fn quotes_in_a_flag_are_named_and_tocsin_still_starts() {
    let sink = Sink::start().await;
    for (flag, problem) in [
        ("--delivery.fallback-on=AmFailing{severity='critical'}", "write severity=\"critical\""),
        ("--delivery.fallback-on='AmFailing'", "write alertname=\"AmFailing\""),
    ] {
        let builder = TocsinBuilder::forwarding_to(&[sink.address().to_string()]);
        let builder = builder.file("am.yml", paging(&sink, "/pager")).flag("--config.file=am.yml");
        let tocsin = builder.flag("--delivery.confirm").flag(flag).start().await;
        let name = flag.split('=').next().expect("a name");
        tocsin.wait_for_log(&["level=WARN", name, "compares the quotes too"]).await;
        let headline = format!("NOT PROTECTED  Configuration: {name}");
        wait_for_check(&tocsin, 1, &[&headline, problem]).await;
    }
}

#[tokio::test]
async fn a_quote_that_never_parsed_is_named_too() {
    let flag = "--delivery.must-page=severity=critical\"";
    let mut tocsin = TocsinBuilder::forwarding_to(&[]).flag(flag).build();
    tocsin.spawn();
    assert_eq!(tocsin.exit_code().await, Some(2));
    assert!(tocsin.log().contains("the value has a stray quote"), "{}", tocsin.log());
}

#[tokio::test]
async fn a_failed_reload_fails_the_check() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&paging(&sink, "/pager")).start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    tocsin.set_config("route: {receiver: missing}\n");
    assert_eq!(tocsin.reload().await.0, 500);
    let lines = ["✗ Configuration  the last reload failed", "✓ Storage        durable\n"];
    let printed = wait_for_check(&tocsin, 1, &lines).await;
    assert!(printed.contains("prometheus.yml:1:") && printed.contains("missing"), "{printed}");
}

pub(super) fn with_read_only_data(builder: TocsinBuilder) -> TocsinBuilder {
    let data = builder.directory().join("data");
    fs::create_dir_all(&data).expect("a directory");
    fs::set_permissions(&data, fs::Permissions::from_mode(0o555)).expect("a mode");
    if fs::metadata(&data).expect("its owner").uid() != 0 {
        return builder;
    }
    builder.launched_by(&["setpriv", "--bounding-set=-dac_override", "--inh-caps=-dac_override"])
}

#[tokio::test]
async fn a_data_directory_without_write_permission_gets_its_own_advice() {
    let sink = Sink::start().await;
    let tocsin = with_read_only_data(TocsinBuilder::new(&paging(&sink, "/pager"))).start().await;
    let advice = "/data, or change --storage.path.";
    let printed = wait_for_check(&tocsin, 1, &["✗ Storage", "Let tocsin's user", advice]).await;
    assert!(!printed.contains("Free space"), "{printed}");
}

#[tokio::test]
async fn a_forwarder_that_cannot_create_its_directory_fails_the_check() {
    let alertmanager = Sink::start().await;
    let builder = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]);
    let tocsin = with_read_only_data(builder).flag("--storage.path=data/tocsin").start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    wait_for_check(&tocsin, 1, &["✓ Alertmanagers", "✗ Storage"]).await;

    let output = tocsin.command(&["check", "--forwarding"]).await;
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{text}");
    for part in
        ["Forwarding fails to store alerts", "✗ Storage", "/data/tocsin and let tocsin's user"]
    {
        assert!(text.contains(part), "{text}");
    }
}

#[tokio::test]
async fn a_sidecar_with_only_a_socket_is_asked_for_a_tcp_address() {
    let sink = Sink::start().await;
    let rules = r#"{"data": {"groups": []}}"#.to_owned();
    let prometheus = mock_prometheus(sink.address().to_string(), rules).await;
    let builder = TocsinBuilder::new(&paging(&sink, "/fallback"))
        .flag(format!("--prometheus.url=http://{}", prometheus.address()));
    let mut tocsin = builder.without_tcp().build();
    tocsin.spawn();

    let client = plain_client().unix_socket(tocsin.socket()).build().expect("a client");
    let check = eventually("the failure", || async {
        let response = client.get("http://tocsin/api/v1/check").send().await.ok()?;
        response.text().await.ok().filter(|text| text.contains("not among its Alertmanagers"))
    })
    .await;
    assert!(check.contains("needs a TCP address. Also pass --web.listen-address="), "{check}");
}
