//! Pacing, on a paused clock.

use std::future::poll_fn;
use std::task::Poll;

use super::*;
use crate::notify::testing::{self, firing};

/// Queues `count` attempts whose records are on disk after `sync`.
fn queue(count: u64, sync: Duration) -> (StartQueue, IntegrationId) {
    let integration = Arc::new(testing::integration("webhook_configs: [{url: 'http://a'}]"));
    let (mut queue, template) = (StartQueue::default(), firing());
    for number in 0..count {
        let notification = Notification { delivery: DeliveryId(number), ..template.clone() };
        queue.push(&integration, Box::new(notification), Box::pin(tokio::time::sleep(sync)));
    }
    (queue, integration.id().clone())
}

/// Waits until some attempts start, and returns their numbers.
async fn started(queue: &mut StartQueue) -> Vec<u64> {
    let some = poll_fn(|context| {
        let mut all = Vec::new();
        queue.poll(context, |_, notification| all.push(notification.delivery.0));
        if all.is_empty() { Poll::Pending } else { Poll::Ready(all) }
    });
    let began = Instant::now();
    let all = tokio::time::timeout(Duration::from_mins(1), some).await.unwrap();
    assert!(began.elapsed() < Duration::from_mins(1), "nothing woke the queue");
    all
}

#[tokio::test(start_paused = true)]
async fn hung_attempts_start_in_order_at_6400_per_second() {
    let (mut queue, _) = queue(6_464, Duration::ZERO);
    let began = Instant::now();
    let mut all = Vec::new();
    while queue.len() > 0 {
        all.extend(started(&mut queue).await);
    }
    assert!(all.into_iter().eq(0..6_464));
    assert!((990..1_010).contains(&began.elapsed().as_millis()), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_fast_service_gets_eight_attempts_at_a_time() {
    let (mut queue, id) = queue(2_000, Duration::ZERO);
    let mut rounds = Vec::new();
    while queue.len() > 0 {
        let round = started(&mut queue).await;
        tokio::time::advance(Duration::from_millis(1)).await;
        round.iter().for_each(|_| queue.ended(&id));
        rounds.push(round.len());
    }
    assert!(rounds[1..].iter().all(|running| *running <= MAX_UNPACED), "{rounds:?}");
    assert!(rounds.len() <= 2_000 / MAX_UNPACED, "{rounds:?}");
    assert!(queue.by_integration.is_empty());
}

#[tokio::test(start_paused = true)]
async fn no_attempt_starts_before_it_is_recorded_or_in_a_flood_afterwards() {
    let (mut queue, _) = queue(1_000, Duration::from_secs(2));
    let began = Instant::now();
    let first = started(&mut queue).await;
    assert_eq!((began.elapsed(), first.len()), (Duration::from_secs(2), 65));
}
