//! Mistakes in tocsin's own flags, files and data directory.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

use super::paging;
use crate::harness::{Sink, TocsinBuilder, firing, wait_for_check};

#[tokio::test]
async fn quotes_in_a_flag_are_named_and_tocsin_still_starts() {
    let sink = Sink::start().await;
    for (flag, problem) in [
        ("--delivery.fallback-on=AmFailing{severity='critical'}", "write severity=\"critical\""),
        ("--delivery.fallback-on='AmFailing'", "write alertname=\"AmFailing\""),
        ("--delivery.confirm-only='.*/webhook'", "'.*/webhook' compares the quotes too"),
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
async fn a_failed_reload_is_a_warning_about_the_configuration() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&paging(&sink, "/pager")).start().await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    tocsin.set_config("route: {receiver: missing}\n");
    assert_eq!(tocsin.reload().await.0, 500);
    let lines = ["! Configuration  the last reload failed", "✓ Storage        durable\n"];
    let printed = wait_for_check(&tocsin, 0, &lines).await;
    assert!(printed.contains("prometheus.yml:1:") && printed.contains("missing"), "{printed}");
}

#[tokio::test]
async fn a_data_directory_without_write_permission_gets_its_own_advice() {
    let sink = Sink::start().await;
    let mut builder = TocsinBuilder::new(&paging(&sink, "/pager"));
    let data = builder.directory().join("data");
    fs::create_dir_all(&data).expect("a directory");
    fs::set_permissions(&data, fs::Permissions::from_mode(0o555)).expect("a mode");
    if fs::metadata(&data).expect("its owner").uid() == 0 {
        let without_override = "-dac_override";
        let launcher =
            ["setpriv", "--bounding-set", without_override, "--inh-caps", without_override];
        builder = builder.launched_by(&launcher);
    }
    let tocsin = builder.start().await;
    let advice = "/data, or change --storage.path.";
    let printed = wait_for_check(&tocsin, 1, &["✗ Storage", "Let tocsin's user", advice]).await;
    assert!(!printed.contains("Free space"), "{printed}");
}
