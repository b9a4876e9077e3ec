//! `--delivery.fallback-name` and `--delivery.fallback-on`.

use super::{Pager, alertmanager_yml, fire, unnamed_sidecar};
use crate::harness::{eventually, free_addr};

#[tokio::test]
async fn the_default_name_belongs_to_the_data_directory() {
    let (pager, dead) = (Pager::start().await, free_addr().to_string());
    let mut tocsin = unnamed_sidecar(&dead, &alertmanager_yml(&pager), "1s").start().await;
    fire(&tocsin, &["A"]).await;
    let first = eventually("a notification", || async { pager.notifications().pop() }).await;
    let name =
        std::fs::read_to_string(tocsin.directory().join("data/fallback-name")).expect("the name");
    assert_eq!(first.body["groupLabels"]["tocsin"], format!("fallback:{}", name.trim()));

    // Under a new name, `B` would open a second incident.
    tocsin.kill().await;
    tocsin.start().await;
    fire(&tocsin, &["A", "B"]).await;
    pager.wait_for_open(&[(&first.key, "A B")]).await;

    let neighbour = unnamed_sidecar(&dead, &alertmanager_yml(&pager), "1s").start().await;
    fire(&neighbour, &["C"]).await;
    let other = || async { pager.notifications().into_iter().find(|it| it.alerts == "+C") };
    assert_ne!(eventually("the neighbour's notification", other).await.key, first.key);
}

#[tokio::test]
async fn invalid_values_are_rejected_with_the_flag_and_a_hint() {
    const NAME_HINT: &str = "expected a name of 1 to 128 bytes without control characters";
    const SELECTOR_HINT: &str = "write AlertName, label=value or 'AlertName{label=\"value\"}'";
    const TOO_WIDE: &str = "the backup might stay active";
    let (pager, dead) = (Pager::start().await, free_addr().to_string());
    for (flag, value, hint) in [
        ("--delivery.fallback-name", "", NAME_HINT),
        ("--delivery.fallback-name", "two\nlines", NAME_HINT),
        ("--delivery.fallback-name", &"x".repeat(129), NAME_HINT),
        ("--delivery.fallback-on", "", SELECTOR_HINT),
        ("--delivery.fallback-on", "Down{job=\"shop", SELECTOR_HINT),
        ("--delivery.fallback-on", "{job=~\"(\"}", SELECTOR_HINT),
        ("--delivery.fallback-on", "{job=~\".*\"}", TOO_WIDE),
        ("--delivery.fallback-on", "First,Second", "repeat the flag"),
        ("--delivery.fallback-on", "job!=shop", TOO_WIDE),
    ] {
        let tocsin = unnamed_sidecar(&dead, &alertmanager_yml(&pager), "1s");
        let mut tocsin = tocsin.flag(format!("{flag}={value}")).build();
        tocsin.spawn();
        let (code, error) = (tocsin.exit_code().await, tocsin.log());
        assert_eq!(code, Some(2), "{flag}={value}: {error}");
        assert!(error.contains(flag) && error.contains(hint), "{flag}={value}: {error}");
    }
}
