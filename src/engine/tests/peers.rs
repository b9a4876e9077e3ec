//! Waiting for earlier peers in a cluster, and what is notified when alerts change during the wait.

use std::sync::Arc;

use super::sim::{Answer, Sent, Sim, labels, plan, root, secs, sent};
use crate::engine::{Action, Cluster, DeliveryInput, Input, alert_hash};
use crate::model::{ChangeOutcome, IntegrationId, LogEntry, LogKey, NotifiedBy, Suppression};

/// The second of two peers, with one group for all alerts. It waits from 30s to 45s.
fn second_peer() -> Sim {
    let mut sim = Sim::new(plan(vec![root(&[])]));
    let cluster = Cluster { position: 1, ..Cluster::default() };
    sim.handle(Input::Delivery(DeliveryInput::ClusterChanged(cluster)));
    sim
}

/// Merges the first peer's log entry, which shows this alert as resolved.
fn first_peer_resolved(sim: &mut Sim, name: &str) {
    a_peer_notified(sim, &[], &[name]);
}

pub(super) fn a_peer_notified(sim: &mut Sim, firing: &[&str], resolved: &[&str]) {
    let hashes =
        |names: &[&str]| names.iter().map(|name| alert_hash(&labels(&[("name", name)]))).collect();
    let entry = LogEntry {
        timestamp: sim.now,
        expires_at: sim.now + secs(7200),
        firing: hashes(firing),
        resolved: hashes(resolved),
        receiver_data: None,
        by: NotifiedBy::Peer,
        peer: None,
    };
    let integration =
        IntegrationId { receiver: Arc::from("team"), kind: Arc::from("webhook"), index: 0 };
    let key = LogKey { group_key: Arc::from("{}:{}"), integration };
    sim.handle(Input::Delivery(DeliveryInput::PeerEntry { key, entry }));
}

/// The push number of the last notified state of an alert.
fn newest_notified(sim: &Sim, name: &str) -> Option<String> {
    let mut alerts = sim.sent.iter().rev().flat_map(|sent| sent.notification.alerts.iter());
    let newest = alerts.find(|alert| alert.labels.get("name") == Some(name))?;
    newest.annotations.get("number").map(str::to_owned)
}

/// How many changes had this outcome, once nothing is pending.
fn count(sim: &Sim, outcome: ChangeOutcome) -> u64 {
    let balance = sim.engine.delivery().balance();
    assert!(balance.is_balanced() && balance.pending == 0, "{balance:?}");
    balance.count(outcome)
}

#[test]
fn an_alert_that_resolves_during_the_wait_is_notified_as_resolved() {
    let mut sim = second_peer();
    sim.fire(&[("name", "a")]);
    sim.fire(&[("name", "b")]);
    sim.advance(secs(40));
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(5));
    assert_eq!(newest_notified(&sim, "a").as_deref(), Some("000003"));
    assert_eq!(sim.take_sent(), [sent(45, &["-a", "b"])]);
    sim.advance(secs(600));
    assert_eq!(sim.take_sent(), []);
    // The resolve of `a` superseded its firing state. The resolve and `b` were delivered.
    assert_eq!(
        (count(&sim, ChangeOutcome::Superseded), count(&sim, ChangeOutcome::Delivered)),
        (1, 2)
    );
}

#[test]
fn an_alert_that_the_first_peer_resolved_is_not_notified_as_firing() {
    let mut sim = second_peer();
    sim.fire(&[("name", "a")]);
    sim.advance(secs(35));
    // The first peer received the resolve earlier.
    first_peer_resolved(&mut sim, "a");
    sim.advance(secs(5));
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(600));
    assert_eq!(sim.take_sent(), []);
    assert_eq!(
        (
            count(&sim, ChangeOutcome::Superseded),
            count(&sim, ChangeOutcome::Suppressed(Suppression::Peer))
        ),
        (1, 1)
    );
    assert!(sim.engine.delivery().dispatcher().is_empty());
}

#[test]
fn an_alert_that_fires_and_resolves_before_the_wait_ends_is_not_notified() {
    let mut sim = second_peer();
    sim.fire(&[("name", "a")]);
    sim.advance(secs(40));
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(600));
    assert_eq!(sim.take_sent(), []);
    assert_eq!(count(&sim, ChangeOutcome::Suppressed(Suppression::NothingNew)), 1);
    assert!(sim.engine.delivery().dispatcher().is_empty());
}

#[test]
fn an_alert_that_fires_again_during_the_wait_is_notified_as_firing() {
    let mut sim = second_peer();
    sim.fire(&[("name", "a")]);
    sim.fire(&[("name", "b")]);
    sim.advance(secs(200));
    assert_eq!(sim.take_sent(), [sent(45, &["a", "b"])]);
    sim.resolve(&[("name", "a")]);
    // The tick at 330s finds `a` resolved. During the wait, `a` fires again and `b` resolves.
    sim.advance(secs(135));
    sim.fire(&[("name", "a")]);
    sim.advance(secs(5));
    sim.resolve(&[("name", "b")]);
    // A new alert in the group waits for the next tick.
    sim.fire(&[("name", "c")]);
    sim.advance(secs(100));
    assert_eq!(newest_notified(&sim, "a").as_deref(), Some("000004"));
    assert_eq!(newest_notified(&sim, "b").as_deref(), Some("000005"));
    assert_eq!(sim.take_sent(), [sent(345, &["a", "-b"])]);
    sim.advance(secs(400));
    assert_eq!(sim.take_sent(), [sent(645, &["a", "c"])]);
    // The resolve of `a` was superseded when it fired again.
    assert_eq!(
        (count(&sim, ChangeOutcome::Superseded), count(&sim, ChangeOutcome::Delivered)),
        (1, 5)
    );
}

/// The first peer has restarted, and knows only `b`.
#[test]
fn an_alert_unknown_to_the_first_peer_is_notified_as_resolved() {
    let mut sim = second_peer();
    sim.fire(&[("name", "a")]);
    sim.fire(&[("name", "b")]);
    sim.advance(secs(60));
    assert_eq!(sim.take_sent(), [sent(45, &["a", "b"])]);
    sim.resolve(&[("name", "b")]);
    first_peer_resolved(&mut sim, "b");
    sim.advance(secs(10));
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(600));
    assert_eq!(sim.take_sent(), [sent(345, &["-a", "-b"])]);
}

#[test]
fn a_retry_does_not_page_for_an_alert_that_a_peer_has_resolved() {
    let mut sim = Sim::new(plan(vec![root(&[])]));
    sim.answers.insert("team".to_owned(), Answer::Retry);
    sim.fire(&[("name", "a")]);
    sim.fire(&[("name", "b")]);
    sim.advance(secs(40));
    sim.resolve(&[("name", "a")]);
    a_peer_notified(&mut sim, &["b"], &["a"]);
    sim.answers.clear();
    sim.advance(secs(900));
    assert_eq!(sim.take_sent(), []);
    assert_eq!(count(&sim, ChangeOutcome::Suppressed(Suppression::Peer)), 2);
}

/// The receiver rejected the resolve of `a`, so the log still shows it as firing.
#[test]
fn an_alert_resolved_before_a_restart_does_not_fire_after_a_peer_has_resolved_it() {
    let mut sim = Sim::new(plan(vec![root(&[])]));
    sim.fire(&[("name", "a")]);
    sim.advance(secs(60));
    sim.answers.insert("team".to_owned(), Answer::Refuse);
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(300));
    assert_eq!(sim.take_sent(), [sent(30, &["a"])]);
    sim.now = sim.now + secs(600);
    sim.kill();
    sim.answers.insert("team".to_owned(), Answer::Retry);
    sim.fire(&[("name", "b")]);
    sim.advance(secs(40));
    a_peer_notified(&mut sim, &["b"], &["a"]);
    sim.answers.clear();
    sim.advance(secs(2000));
    assert_eq!(sim.take_sent(), []);
}

/// Only an unconfirmed request has notified `a` under the old key. The alert fires again while the
/// flush with its resolve waits for the first peer.
#[test]
fn an_alert_that_fires_again_during_the_wait_is_later_resolved_under_its_old_key() {
    let mut sim = second_peer();
    sim.answers.insert("team".to_owned(), Answer::Lost);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(100));
    sim.answers.clear();
    sim.resolve(&[("name", "a")]);
    sim.apply(plan(vec![root(&["name"])]));
    sim.advance(secs(310));
    sim.fire(&[("name", "a")]);
    sim.advance(secs(100));
    sim.sent.clear();
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(1000));
    let of_old = sim.sent.iter().filter(|sent| &*sent.notification.group_key == "{}:{}");
    assert_eq!(of_old.map(Sent::names).collect::<Vec<_>>(), [["-a"]]);
}

/// The reload comes before the flush that would have seen the peer's entry.
#[test]
fn an_alert_that_a_peer_notified_before_a_reload_is_resolved_under_its_old_key() {
    let mut sim = second_peer();
    sim.fire(&[("name", "a")]);
    sim.advance(secs(35));
    a_peer_notified(&mut sim, &["a"], &[]);
    sim.apply(plan(vec![root(&["name"])]));
    sim.advance(secs(100));
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(1000));
    let of_old = sim.sent.iter().filter(|sent| &*sent.notification.group_key == "{}:{}");
    assert_eq!(of_old.map(Sent::names).collect::<Vec<_>>(), [["-a"]]);
}

#[test]
fn an_old_group_is_closed_by_the_peer_that_notified_more() {
    let mut sim = second_peer();
    a_peer_notified(&mut sim, &["a", "b"], &[]);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(60));
    assert_eq!(sim.take_sent(), [], "b fired while this peer was down");
    sim.apply(plan(vec![root(&["name"])]));
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(1200));
    assert_eq!(sim.take_sent(), [], "b may still fire");
    assert!(sim.engine.delivery().balance().is_balanced());
}

/// The flush's alert moves to another group while the first peer notifies it.
#[test]
fn a_reload_during_the_wait_gossips_no_entry_for_the_old_group() {
    let mut sim = second_peer();
    sim.fire(&[("name", "a")]);
    sim.advance(secs(35));
    a_peer_notified(&mut sim, &["a"], &[]);
    sim.gossip.clear();
    sim.apply(plan(vec![root(&["name"])]));
    sim.advance(secs(20));
    let is_of_old = |action: &Action| matches!(action, Action::GossipEntry(key, _) if &*key.group_key == "{}:{}");
    assert!(!sim.gossip.iter().any(is_of_old), "{:?}", sim.gossip);
}

/// The retries after the peer's notification are rejected, so they change nothing at the receiver.
#[test]
fn a_peer_supersedes_a_lost_request_although_later_retries_were_rejected() {
    for restarts in [false, true] {
        let mut sim = second_peer();
        sim.answers.insert("team".to_owned(), Answer::Lost);
        sim.fire(&[("name", "a")]);
        sim.advance(secs(50));
        assert_ne!(sim.take_sent(), []);
        sim.answers.insert("team".to_owned(), Answer::Retry);
        sim.advance(secs(1));
        a_peer_notified(&mut sim, &["a"], &[]);
        sim.advance(secs(if restarts { 100 } else { 400 }));
        sim.answers.clear();
        if restarts {
            sim.checkpoint();
            sim.kill();
        }
        sim.advance(secs(1000));
        assert_eq!(sim.take_sent(), [], "restarts: {restarts}");
    }
}
