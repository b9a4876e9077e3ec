//! The manual's second route adds the backup, and takes no alert away from a pager.

use std::process::Command;

use super::markdown::Page;
use crate::harness::Release;

/// The receivers to which amtool routes `labels`, separated by commas.
fn receivers(config: &str, labels: &[&str]) -> String {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, config).expect("a file");

    let output = Command::new(Release::Newest.amtool())
        .args(["config", "routes", "test", "--config.file"])
        .arg(file.path())
        .args(labels)
        .output()
        .expect("amtool");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

#[test]
#[ignore = "needs real peers"]
fn a_critical_alert_reaches_both_its_pager_and_the_backup() {
    let blocks =
        Page::section("docs/backup/other-setups.md#page-the-backup-for-long-incidents").blocks;
    let config = &blocks.iter().find(|block| block.language == "yaml").expect("the routes").text;

    assert_eq!(receivers(config, &["severity=critical"]), "backup,on-call");
    assert_eq!(receivers(config, &["severity=critical", "team=db"]), "backup,db-on-call");
    assert_eq!(receivers(config, &["severity=warning"]), "on-call");

    // The page warns of this mistake.
    let without_last_route: Vec<_> =
        config.lines().filter(|line| !line.contains("the root's receiver")).collect();
    assert_eq!(receivers(&without_last_route.join("\n"), &["severity=critical"]), "backup");
}
