//! An HA pair: two Prometheus servers evaluate the same rules with different `replica` labels. Each
//! has a tocsin, and the tocsins form a cluster that notifies one webhook. Whichever process is
//! killed, each incident gets one page and one resolve, and no alert loops between the two.

mod case;
mod deployment;

use std::sync::Arc;
use std::time::Duration;

use case::{Case, Moment, cases};
use deployment::{GROUP_INTERVAL, GROUP_WAIT, INCIDENTS, PEER_TIMEOUT, Pair};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::harness::full;

/// How many pairs run at the same time.
const CONCURRENCY: usize = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs real peers"]
async fn a_pair_pages_once_whichever_process_is_killed() {
    let slots = Arc::new(Semaphore::new(CONCURRENCY));
    let mut running = JoinSet::new();
    for case in cases(full()) {
        let slots = Arc::clone(&slots);
        running.spawn(async move {
            let _slot = slots.acquire_owned().await;
            run_case(case).await;
        });
    }
    let mut failed = 0;
    while let Some(outcome) = running.join_next().await {
        failed += usize::from(outcome.is_err());
    }
    assert_eq!(failed, 0, "failed cases; their output is above");
}

/// Fires and resolves the alerts, kills the process `case.victim` at `case.moment`, and checks the
/// notifications.
async fn run_case(case: Case) {
    let mut pair = Pair::start(case.wiring).await;
    let mut pages_at_kill = (0, 0);
    if case.moment == Moment::BeforeTheAlert {
        pages_at_kill = kill_victim(&case, &mut pair).await;
    }
    pair.incidents_begin().await;
    pair.wait_for_alerts().await;
    if matches!(case.moment, Moment::BeforeThePage | Moment::AsItPages) {
        pages_at_kill = kill_victim(&case, &mut pair).await;
    }
    let mut last = pair.wait_notified("firing").await;
    if case.moment == Moment::AfterThePage {
        pair.wait_log_shared().await;
        pages_at_kill = kill_victim(&case, &mut pair).await;
    }
    if case.returns {
        pair.revive(case.victim).await;
        last = Instant::now();
    }
    // Waits until every peer has had its turn, so that a duplicate would show.
    tokio::time::sleep_until(last + PEER_TIMEOUT + GROUP_WAIT + GROUP_INTERVAL).await;
    let pages = pair.notified("firing");
    // A page that was in flight when its sender died may arrive twice, because the other peer
    // cannot know of it.
    let max_pages =
        if case.may_repeat(pages_at_kill) { 2 * INCIDENTS.len() } else { INCIDENTS.len() };
    assert!((INCIDENTS.len()..=max_pages).contains(&pages.len()), "{case:?}: {}", pair.describe());

    pair.incidents_end().await;
    let ended = pair.wait_notified("resolved").await;
    tokio::time::sleep_until(ended + PEER_TIMEOUT + GROUP_INTERVAL * 2).await;
    assert_eq!(pair.notified("resolved").len(), INCIDENTS.len(), "{case:?}: {}", pair.describe());
    assert_eq!(pair.notified("firing").len(), pages.len(), "{case:?}: {}", pair.describe());
    pair.assert_messages(&case);
    pair.assert_no_loop(&case).await;
    println!(
        "{case:?}: {} pages and {} resolves for {} incidents",
        pages.len(),
        pair.notified("resolved").len(),
        INCIDENTS.len()
    );
}

/// Kills the process `case.victim` after the case's delay. Returns the number of pages just before
/// and just after.
async fn kill_victim(case: &Case, pair: &mut Pair) -> (usize, usize) {
    tokio::time::sleep(case.delay).await;
    let before = pair.notified("firing").len();
    pair.kill(case.victim).await;
    // Lets requests that were already sent arrive.
    tokio::time::sleep(Duration::from_millis(200)).await;
    (before, pair.notified("firing").len())
}
