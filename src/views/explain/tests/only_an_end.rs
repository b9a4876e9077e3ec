//! An event that is pushed with only an end has that end as its start.

use std::sync::Arc;
use std::time::Duration;

use super::backup::backup;
use super::instance::{Instance, at};
use super::report::report_with;
use super::timeline::record_at_failing_pager;
use crate::model::{PageEvidence, PageStage};

fn push(tocsin: &mut Instance, second: u64, end: u64) {
    tocsin.run_until(at(second));
    tocsin.push("Export", at(end), at(end));
}

#[test]
fn the_page_and_the_views_count_it_from_its_first_push() {
    let (mut tocsin, _) = backup();
    for second in [10, 70, 130, 190] {
        push(&mut tocsin, second, second + 7200);
    }
    tocsin.run_until(at(600));

    let page = tocsin.pages.iter().find(|page| page.alert.name() == "Export").unwrap();
    assert_eq!(page.alert.starts_at, at(10));
    let explained = tocsin.explain("Export");
    assert_eq!(explained["alert"]["startsAt"], at(10).to_rfc3339_millis());
    assert_eq!(explained["firings"][0]["from"], at(10).to_rfc3339_millis());

    let live = tocsin.engine.live(tocsin.now).alerts.pop().unwrap();
    assert_eq!((live.starts_at, live.alert.starts_at), (at(10), at(7390)));
}

#[test]
fn it_keeps_its_outcome_if_it_resolves_before_that_end() {
    let outcomes = [10, 7200].map(|start| {
        let mut tocsin = Instance::with(None, Some(&["am"]));
        tocsin.run_until(at(10));
        tocsin.push("Export", at(start), at(7200));
        push(&mut tocsin, 100, 100);
        let (stage, evidence) = (PageStage::Flushed, PageEvidence::NotSent);
        record_at_failing_pager(&mut tocsin, &["Export"], start, stage, evidence);

        let report = report_with(&tocsin, 0, |it| it.scope.paging = Some(Arc::default()));
        [&tocsin.explain("Export")["verdict"], &report["shouldHavePaged"][0]]
            .map(|it| it["pageOutcome"].clone())
    });
    assert_eq!(outcomes, [["missed"; 2]; 2]);
}

#[test]
fn a_resolve_alone_is_no_firing() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    let end = at(0) - Duration::from_mins(1);
    tocsin.push("Export", end, end);
    tocsin.fire("Disk");
    tocsin.run_until(at(100));

    assert_eq!(report_with(&tocsin, 0, |_| {})["totals"]["firings"]["current"], 1);
    let explained = tocsin.explain("Export").to_string();
    for claim in ["Started firing", "already firing"] {
        assert!(!explained.contains(claim), "{explained}");
    }
}

#[test]
fn a_jobs_earlier_success_is_no_firing() {
    let mut tocsin = Instance::with(None, Some(&["am"]));
    push(&mut tocsin, 100, 40);
    tocsin.run_until(at(3600));
    tocsin.fire("Export");

    let explained = tocsin.explain("Export");
    assert_eq!(explained["firings"].as_array().unwrap().len(), 1, "{explained:#}");
}

#[test]
fn a_jobs_later_successes_lengthen_no_firing() {
    // A pending resolve would keep the alert stored, and make the next resolve a repeat.
    let mut tocsin = Instance::with(None, Some(&[]));
    push(&mut tocsin, 100, 40);
    push(&mut tocsin, 3600, 3540);
    let healthy = tocsin.explain("Export");
    assert_eq!(healthy["verdict"]["resolveOnly"], true, "{healthy:#}");
    assert_eq!(healthy["firings"][0]["from"], at(3540).to_rfc3339_millis());

    tocsin.run_until(at(7200));
    tocsin.fire("Export");
    push(&mut tocsin, 10_800, 10_740);
    push(&mut tocsin, 14_400, 14_340);
    let repaired = tocsin.explain("Export");
    let failure = repaired["firings"].as_array().unwrap().last().unwrap();
    assert_eq!(failure["to"], at(10_740).to_rfc3339_millis(), "{repaired:#}");
}
