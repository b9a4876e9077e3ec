//! Concurrency, cancellation and reloads.

use std::collections::BTreeMap;
use std::future::ready;
use std::task::Waker;
use std::time::Duration;

use super::*;
use crate::notify::SeriesLabels;
use crate::notify::testing::{self, MockService, NOW, firing};

fn notification(number: u64, integration: &Integration) -> Box<Notification> {
    let (delivery, integration) = (DeliveryId(number), integration.id().clone());
    Box::new(Notification { delivery, integration, ..firing() })
}

fn runner() -> Runner {
    Runner::new(Arc::new(Metrics::new(SeriesLabels::default()).unwrap()))
}

/// Starts the queued attempts.
fn start(runner: &mut Runner) {
    runner.start(&mut Context::from_waker(Waker::noop()));
}

#[tokio::test]
async fn every_attempt_ends_once() {
    let service = MockService::start().await;
    let yaml = format!("webhook_configs: [{{url: '{}'}}]", service.url());
    let integration = Arc::new(testing::integration(&yaml));
    let mut runner = runner();
    runner.apply([Arc::clone(&integration)], |_| false);
    for number in 0..50 {
        runner.deliver(notification(number, &integration), ready(()));
    }
    let mut ended = BTreeMap::new();
    while let Some((delivery, outcome, receipt)) = runner.next().await {
        assert_eq!(outcome, DeliveryOutcome::Delivered(None));
        assert!(receipt.response.starts_with("200 OK"), "{receipt:?}");
        assert_eq!(ended.insert(delivery, outcome), None);
    }
    assert_eq!((ended.len(), runner.len(), service.seen().len()), (50, 0, 50));
}

#[tokio::test]
async fn an_unknown_integration_fails() {
    let integration = testing::integration("webhook_configs: [{url: 'http://127.0.0.1:1'}]");
    let mut runner = runner();
    runner.deliver(notification(7, &integration), ready(()));
    let (delivery, outcome, _) = runner.next().await.unwrap();
    assert_eq!(delivery, DeliveryId(7));
    let error = "unknown integration team/webhook[0]".to_owned();
    assert_eq!(
        outcome,
        DeliveryOutcome::Failed { error, reason: FailureReason::Other, unconfirmed: false }
    );
    assert!(runner.next().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn attempts_end_when_cancelled_and_by_their_deadline() {
    let unresponsive = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let yaml =
        format!("webhook_configs: [{{url: 'http://{}'}}]", unresponsive.local_addr().unwrap());
    let integration = Arc::new(testing::integration(&yaml));
    let mut runner = runner();
    runner.apply([Arc::clone(&integration)], |_| false);
    // A reload that removes the integration does not affect running attempts.
    for number in 0..2 {
        runner.deliver(notification(number, &integration), ready(()));
    }
    let mut late = notification(2, &integration);
    late.deadline = NOW - Duration::from_secs(1);
    runner.deliver(late, ready(()));
    start(&mut runner);
    runner.apply([], |_| false);
    assert!(runner.integrations.is_empty());
    runner.cancel(DeliveryId(1));
    runner.cancel(DeliveryId(99));
    let mut ended = Vec::new();
    while let Some((delivery, outcome, _)) = runner.next().await {
        let DeliveryOutcome::Retry { reason, unconfirmed: true, .. } = outcome else {
            panic!("{outcome:?}")
        };
        assert_eq!(reason, FailureReason::ContextDeadlineExceeded);
        ended.push(delivery.0);
    }
    // Attempt 0 runs until its 20s deadline.
    assert_eq!(ended.last(), Some(&0));
    ended.sort_unstable();
    assert_eq!(ended, [0, 1, 2]);
}

#[tokio::test]
async fn an_unresponsive_service_does_not_block_others() {
    let unresponsive = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let service = MockService::start().await;
    let dead =
        format!("webhook_configs: [{{url: 'http://{}'}}]", unresponsive.local_addr().unwrap());
    let dead = Arc::new(testing::integration(&dead));
    let alive =
        format!("webhook_configs: [{{url: 'http://127.0.0.1:1'}}, {{url: '{}'}}]", service.url());
    let receiver = testing::receiver(&alive);
    let alive = Integration::new("team", &receiver.integrations[1], &testing::context()).unwrap();
    let alive = Arc::new(alive);
    let mut runner = runner();
    runner.apply([Arc::clone(&dead), Arc::clone(&alive)], |_| false);
    for number in 0..200 {
        runner.deliver(notification(number, &dead), ready(()));
    }
    for number in 200..220 {
        runner.deliver(notification(number, &alive), ready(()));
    }
    for _ in 0..20 {
        let (delivery, outcome, _) = runner.next().await.unwrap();
        assert!(delivery.0 >= 200, "{outcome:?}");
    }
    assert_eq!(runner.len(), 200);
}

#[tokio::test(start_paused = true)]
async fn a_reload_aborts_attempts_of_a_changed_integration() {
    let unresponsive = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = unresponsive.local_addr().unwrap();
    let of = |extra: &str| {
        Arc::new(testing::integration(&format!(
            "webhook_configs: [{{url: 'http://{address}/{extra}}}]"
        )))
    };
    for (new, lasts) in [("'", 20), ("right'", 5), ("', send_resolved: false", 20)] {
        let mut runner = runner();
        let old = of("'");
        runner.apply([Arc::clone(&old)], |_| false);
        runner.deliver(notification(0, &old), ready(()));
        start(&mut runner);
        let started = tokio::time::Instant::now();
        runner.apply([of(new)], |_| false);
        let (_, outcome, _) = runner.next().await.unwrap();
        assert!(matches!(outcome, DeliveryOutcome::Retry { unconfirmed: true, .. }), "{outcome:?}");
        assert_eq!(started.elapsed().as_secs(), lasts, "{new}");
    }
}

#[tokio::test(start_paused = true)]
async fn large_notifications_wait_for_each_other_but_not_for_long() {
    let text_budget = Arc::new(Semaphore::new(TEXT_BUDGET_KIB));
    let started = tokio::time::Instant::now();
    let reserve = |bytes| reserve_text(Arc::clone(&text_budget), bytes);
    let all = reserve(usize::MAX).await;
    assert!(all.is_some());
    reserve(BLOCKING_THRESHOLD_BYTES - 1).await;
    assert_eq!(started.elapsed(), Duration::ZERO, "a small notification does not wait");
    assert!(reserve(BLOCKING_THRESHOLD_BYTES).await.is_none());
    assert_eq!(started.elapsed(), TEXT_BUDGET_TIMEOUT);
    drop(all);
    assert!(reserve(BLOCKING_THRESHOLD_BYTES).await.is_some());
    assert_eq!(started.elapsed(), TEXT_BUDGET_TIMEOUT);
}

#[tokio::test]
async fn a_result_from_a_replaced_integration_is_discarded() {
    let service = MockService::start().await;
    let at = |path| {
        Arc::new(testing::integration(&format!(
            "webhook_configs: [{{url: '{}/{path}'}}]",
            service.url()
        )))
    };
    for (new, counts) in [("old", true), ("new", false)] {
        let mut runner = runner();
        runner.apply([at("old")], |_| false);
        runner.deliver(notification(0, &at("old")), ready(()));
        start(&mut runner);
        runner.apply([at(new)], |_| false);
        assert_eq!(
            runner.next().await.unwrap().1 == DeliveryOutcome::Delivered(None),
            counts,
            "{new}"
        );
    }
}

#[tokio::test]
async fn a_queued_attempt_follows_a_reload_and_can_be_cancelled() {
    let (old, new) = (MockService::start().await, MockService::start().await);
    let [to_old, to_new] = [&old, &new].map(|service| {
        Arc::new(testing::integration(&format!("webhook_configs: [{{url: '{}'}}]", service.url())))
    });
    let mut runner = runner();
    runner.apply([Arc::clone(&to_old)], |_| false);
    runner.deliver(notification(0, &to_old), std::future::pending::<()>());
    runner.deliver(notification(1, &to_old), ready(()));
    start(&mut runner);
    runner.apply([to_new], |_| false);
    runner.cancel(DeliveryId(0));
    let (delivery, outcome, _) = runner.next().await.unwrap();
    assert_eq!(delivery, DeliveryId(0));
    assert!(matches!(outcome, DeliveryOutcome::Retry { unconfirmed: false, .. }), "{outcome:?}");
    assert_eq!(runner.next().await.unwrap().1, DeliveryOutcome::Delivered(None));
    assert_eq!((old.seen().len(), new.seen().len(), runner.len()), (0, 1, 0));
}
