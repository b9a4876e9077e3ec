//! Every shipped alert rule points to its runbook, and tocsin's own alerts have one too.

use std::collections::BTreeSet;

use super::assert_documented;
use super::markdown::{files, read, root};

const PAGE: &str = "docs/runbooks.md";
const OWN_ALERTS: [&str; 4] =
    ["PagesMissed", "RuleEngineSilent", "ProtectionLost", "ExpectedAlertMissing"];

#[test]
fn every_alert_rule_has_a_runbook() {
    let mut alerts = BTreeSet::from(OWN_ALERTS.map(String::from));
    let examples = files(&root().join("examples"), "yml");
    for file in examples.iter().filter(|file| file.to_string_lossy().ends_with(".rules.yml")) {
        for rule in read(file).split("- alert: ").skip(1) {
            let name = rule.lines().next().expect("a name");
            let annotation = format!("runbook: {PAGE}#{}", name.to_lowercase());
            assert!(
                rule.lines().any(|line| line.trim() == annotation),
                "{name} lacks {annotation}"
            );
            alerts.insert(name.to_owned());
        }
    }

    let mut runbooks = BTreeSet::new();
    for section in read(PAGE).split("\n## ").skip(1) {
        let name = section.lines().next().expect("a heading");
        for part in ["**Meaning:**", "**Impact:**", "**Check:**"] {
            assert!(section.contains(part), "the runbook for {name} lacks {part}");
        }
        runbooks.insert(name.to_owned());
    }
    assert_documented(PAGE, &alerts, &runbooks);
}
