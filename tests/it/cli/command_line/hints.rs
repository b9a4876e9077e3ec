//! A mistyped command gets the right hint, and an empty result names its filter.

use crate::harness::TocsinBuilder;

#[tokio::test]
async fn the_message_names_the_mistake() {
    let tocsin = TocsinBuilder::new("route: {receiver: a}\nreceivers: [{name: a}]").start().await;
    let run = async |line: &str| tocsin.command(&Vec::from_iter(line.split(' '))).await;
    run("alert add ExportFailed").await;

    for (line, code, expected) in [
        ("alert list", 0, r#"no active alert matches {alertname="list"}"#),
        ("alert list", 0, "`tocsin alert query`"),
        ("alert -r b", 0, "matches --receiver=b"),
        ("alert resolve ExportFailed", 1, "`tocsin alert expire`"),
        ("alert exipre team=db", 0, "`tocsin alert expire`"),
        ("alert expire Export", 0, r#"no firing alert matches {alertname="Export"}"#),
        ("alert add A --anotation=a=b", 1, "'--annotation'"),
        ("silence list --created-by=me", 0, r#"{alertname="list"} and --created-by=me"#),
        ("silence create ExportFailed --comment=x", 1, "`tocsin silence add`"),
        ("rejected list", 0, "`tocsin rejected`"),
        ("rejected retry Export", 0, r#"matches {alertname="Export"}"#),
        ("history list", 0, r#"matches {alertname="list"}"#),
        ("report weekly", 0, r#"matches {alertname="weekly"}"#),
    ] {
        let output = run(line).await;
        assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(expected), "{line}: {output:?}");
    }
    let printed = tocsin.printed(&["rejected", "list"]).await;
    assert_eq!(printed, "No rejected alerts match {alertname=\"list\"}.\n");

    for quiet in ["alert ExportFailed", "alert list -o json", "silence", "silence list -q"] {
        let output = run(quiet).await;
        assert!(output.status.success() && output.stderr.is_empty(), "{quiet}: {output:?}");
    }
}
