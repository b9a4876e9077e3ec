//! The handover against model Alertmanagers, in virtual time.

use std::sync::LazyLock;

use super::*;
use crate::model::{MatchType, SilenceMatcher, decode_silence};

const URLS: [&str; 2] = ["one", "two"];

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_unix(1_700_000_000 + seconds, 0)
}

fn open(url: &str) -> Target<'_> {
    static UNKNOWN: LazyLock<Lineage> = LazyLock::new(Lineage::default);
    Target { url, has_credentials: false, tenant: None, lineage: &UNKNOWN }
}

fn wanted(_: &Handover, _: &str) -> Standing {
    Standing::Wanted
}

fn silence(id: &str, job: &str, starts: i64, ends: i64) -> Silence {
    let matcher = SilenceMatcher { kind: MatchType::Equal, name: "job".into(), value: job.into() };
    Silence {
        id: id.into(),
        matcher_sets: vec![vec![matcher]].into(),
        starts_at: at(starts),
        ends_at: at(ends),
        updated_at: at(starts),
        comment: "maintenance".to_owned(),
        ..Silence::default()
    }
}

/// Silences by ID, where the newer version wins.
#[derive(Debug, Default, Clone)]
struct Store(BTreeMap<SmolStr, Silence>);

impl Store {
    fn merge(&mut self, silence: &Silence) {
        if self.0.get(&silence.id).is_none_or(|known| known.updated_at < silence.updated_at) {
            self.0.insert(silence.id.clone(), silence.clone());
        }
    }

    fn merge_all(&mut self, other: &Self) {
        other.0.values().for_each(|silence| self.merge(silence));
    }

    fn expire(&mut self, id: &str, now: Timestamp) {
        if self.is_live(id, now) {
            self.merge(&Silence { ends_at: now, updated_at: now, ..self.0[id].clone() });
        }
    }

    /// Creates or updates a silence as Alertmanager does. Returns true if it has created one.
    fn set(&mut self, body: &PostableSilence, new_id: SmolStr, now: Timestamp) -> bool {
        let mut posted = decode_silence(&serde_json::to_vec(body).unwrap()).unwrap();
        posted.updated_at = now;
        let is_in_place = self.0.get(&posted.id).is_some_and(|old| {
            old.ends_at > now
                && (old.starts_at, &old.matcher_sets) == (posted.starts_at, &posted.matcher_sets)
        });
        if !is_in_place {
            self.expire(&posted.id, now);
            (posted.id, posted.starts_at) = (new_id, posted.starts_at.max(now));
        }
        self.0.insert(posted.id.clone(), posted);
        !is_in_place
    }

    fn is_live(&self, id: &str, now: Timestamp) -> bool {
        self.0.get(id).is_some_and(|silence| silence.ends_at > now)
    }

    fn live_ends(&self, now: Timestamp) -> Vec<Timestamp> {
        let mut ends: Vec<_> =
            self.0.values().map(|silence| silence.ends_at).filter(|end| *end > now).collect();
        ends.sort_unstable();
        ends
    }
}

/// A tocsin and two Alertmanagers.
struct World {
    now: i64,
    handover: Handover,
    local: Store,
    alertmanagers: [Store; 2],
    /// What the entry of each sends.
    tenants: [Option<&'static str>; 2],
    lineage: Lineage,
    /// Requests that timed out and have not been processed yet.
    in_flight: Vec<(usize, Post)>,
    /// The IDs that tocsin has asked to expire.
    expired: Vec<String>,
    created: usize,
    random: fastrand::Rng,
}

impl World {
    fn new(seed: u64) -> Self {
        Self {
            now: 100,
            handover: Handover::default(),
            local: Store::default(),
            alertmanagers: Default::default(),
            tenants: [None; 2],
            lineage: Lineage::default(),
            in_flight: Vec::new(),
            expired: Vec::new(),
            created: 0,
            random: fastrand::Rng::with_seed(seed),
        }
    }

    /// A world in which everyone has the silence `old` for the job `shop`, until second 600.
    fn with_upstream_silence() -> Self {
        let mut world = Self::new(0);
        world.local.merge(&silence("old", "shop", 0, 600));
        world.alertmanagers = [world.local.clone(), world.local.clone()];
        world
    }

    /// A user creates a silence in tocsin, or replaces `old` with it.
    fn set(&mut self, old: Option<&str>, job: &str, ends: i64) -> SmolStr {
        self.now += 1;
        let old = old.map(|id| self.local.0[id].clone());
        let now = at(self.now);
        let new = silence(&new_silence_id(Caller::Identified), job, self.now, ends);
        self.handover.push(Edit::new(old.as_ref(), Some(&new), Caller::Identified, now).unwrap());
        if let Some(old) = old {
            self.local.merge(&superseded(&old, now));
            self.lineage.link(new.id.clone(), old.id);
        }
        self.local.merge(&new);
        new.id
    }

    fn expire(&mut self, id: &str) {
        self.now += 1;
        self.handover
            .push(Edit::new(self.local.0.get(id), None, Caller::Identified, at(self.now)).unwrap());
        self.local.expire(id, at(self.now));
    }

    fn restart(&mut self) {
        let stored = serde_json::to_vec(self.handover.edits()).unwrap();
        self.handover = Handover::restore(serde_json::from_slice(&stored).unwrap());
    }

    /// Lists one Alertmanager's silences and leaves the requests that set one in flight.
    fn poll_with_timeout(&mut self, index: usize) -> Plan {
        self.now += 1;
        let now = at(self.now);
        let theirs = &mut self.alertmanagers[index];
        let listed: Vec<_> =
            theirs.0.values().map(|silence| GettableSilence::new(silence, now)).collect();
        self.handover.adopt_expiries(&listed);
        let standing = |_: &Handover, id: &str| {
            if self.local.is_live(id, now) { Standing::Wanted } else { Standing::Expired }
        };
        let target =
            Target { tenant: self.tenants[index], lineage: &self.lineage, ..open(URLS[index]) };
        let plan = self.handover.plan(target, (&listed, Coverage::All), &standing, now);
        plan.found.iter().for_each(|(new, old)| _ = self.lineage.link(new.clone(), old.clone()));
        self.in_flight.extend(plan.post.iter().map(|post| (index, post.clone())));
        self.expired.extend(plan.expire.keys().cloned());
        self.local.merge_all(theirs);
        plan.expire.keys().for_each(|id| theirs.expire(id, now));
        for id in self.handover.handed_over(&URLS, |id| self.local.is_live(id, now)) {
            self.handover.finish(&id);
            self.local.expire(&id, now);
        }
        plan
    }

    fn process_requests(&mut self) {
        for (index, post) in std::mem::take(&mut self.in_flight) {
            let id = format!("{:016x}", self.random.u64(..)).into();
            let is_new = self.alertmanagers[index].set(&post.body, id, at(self.now));
            self.created += usize::from(is_new);
        }
    }

    fn poll(&mut self, index: usize) -> Plan {
        let plan = self.poll_with_timeout(index);
        self.process_requests();
        plan
    }

    fn gossip(&mut self, from: usize) {
        let theirs = self.alertmanagers[from].clone();
        self.alertmanagers[1 - from].merge_all(&theirs);
    }

    fn settle(&mut self, is_cluster: bool) {
        for index in [0, 1].repeat(5) {
            self.poll(index);
            if is_cluster {
                self.gossip(index);
            }
        }
    }

    /// Asserts when the live silences of each Alertmanager end.
    #[track_caller]
    fn assert_upstream(&self, ends: &[i64]) {
        let ends: Vec<Timestamp> = ends.iter().copied().map(at).collect();
        for alertmanager in &self.alertmanagers {
            assert_eq!(alertmanager.live_ends(at(self.now)), ends);
        }
    }
}

#[test]
fn a_cluster_is_sent_one_request_and_separate_alertmanagers_one_each() {
    for (is_cluster, requests) in [(true, 1), (false, 2)] {
        let mut world = World::new(0);
        let id = world.set(None, "shop", 3600);
        world.poll(0);
        assert!(world.poll(1).is_waiting, "gossip has not arrived yet");
        if is_cluster {
            world.gossip(0);
        }
        world.settle(is_cluster);
        world.assert_upstream(&[3600]);
        assert_eq!(world.created, requests);
        assert!(!world.local.is_live(&id, at(world.now)), "the copies have taken over");
    }
}

#[test]
fn one_copy_remains_whatever_the_order_of_timeouts_gossip_and_restarts() {
    let mut runs_with_duplicates = 0;
    for seed in 0..2000 {
        let mut world = World::new(seed);
        let is_cluster = seed % 4 != 0;
        let id = world.set(None, "shop", 3600);
        for _ in 0..world.random.usize(..25) {
            let index = world.random.usize(..2);
            match world.random.u8(..8) {
                0..=2 => drop(world.poll_with_timeout(index)),
                3 => drop(world.poll(index)),
                4 if is_cluster => world.gossip(index),
                5 => world.restart(),
                6 => world.in_flight.clear(),
                _ => world.process_requests(),
            }
        }
        world.settle(is_cluster);
        world.assert_upstream(&[3600]);
        assert!(!world.local.is_live(&id, at(world.now)), "seed {seed}");
        runs_with_duplicates += usize::from(world.created > if is_cluster { 1 } else { 2 });
    }
    assert!(runs_with_duplicates > 100, "{runs_with_duplicates}");
}

#[test]
fn a_request_that_is_processed_after_the_handover_is_undone() {
    let mut world = World::new(0);
    world.set(None, "shop", 3600);
    world.poll_with_timeout(0);
    let late = std::mem::take(&mut world.in_flight);
    world.settle(true);
    world.in_flight = late;
    world.settle(true);
    world.assert_upstream(&[3600]);
    assert_eq!(world.created, 2);
}

#[test]
fn an_alertmanager_in_tocsins_cluster_keeps_the_gossiped_silence_or_its_copy() {
    for polls_first in [false, true] {
        let mut world = World::new(0);
        world.set(None, "shop", 3600);
        if polls_first {
            world.poll(0);
        }
        for _ in 0..2 {
            world.alertmanagers.iter_mut().for_each(|theirs| theirs.merge_all(&world.local));
            world.gossip(0);
            world.settle(true);
        }
        world.assert_upstream(&[3600]);
        assert_eq!(world.created, usize::from(polls_first));
    }
}

#[test]
fn expiring_a_gossiped_silence_upstream_also_expires_its_copy() {
    for is_in_flight in [false, true] {
        let mut world = World::new(0);
        let id = world.set(None, "shop", 3600);
        world.poll_with_timeout(0);
        if !is_in_flight {
            world.process_requests();
        }
        world.alertmanagers[0].merge_all(&world.local);
        world.alertmanagers[0].expire(&id, at(world.now));
        world.gossip(0);
        world.settle(true);
        world.assert_upstream(&[]);
        assert_eq!(world.created, 1);
    }
}

#[test]
fn a_gossiped_silence_that_is_saved_unchanged_stays() {
    let mut world = World::new(0);
    let id = world.set(None, "shop", 3600);
    world.poll(0);
    world.set(Some(&id), "shop", 3600);
    world.poll(0);
    world.alertmanagers.iter_mut().for_each(|theirs| theirs.merge_all(&world.local));
    world.gossip(0);
    world.poll(0);
    world.gossip(0);
    world.settle(true);
    world.alertmanagers.iter_mut().for_each(|theirs| theirs.merge_all(&world.local));
    world.assert_upstream(&[3600]);
    assert_eq!(world.local.live_ends(at(world.now)), [at(3600)]);
}

#[test]
fn a_copy_that_is_expired_upstream_ends_the_silence_and_is_not_recreated() {
    let mut world = World::new(0);
    let id = world.set(None, "shop", 3600);
    world.poll(0);
    world.now += 1;
    let copy = world.alertmanagers[0].0.keys().next().unwrap().clone();
    world.alertmanagers[0].expire(&copy, at(world.now));
    world.settle(false);
    world.assert_upstream(&[]);
    assert!(!world.local.is_live(&id, at(world.now)));
}

#[test]
fn expiring_a_silence_in_tocsin_expires_it_and_its_copies_upstream() {
    let mut world = World::with_upstream_silence();
    let id = world.set(None, "bank", 3600);
    world.poll_with_timeout(0);
    world.expire(&id);
    world.expire("old");
    world.restart();
    world.settle(true);
    world.assert_upstream(&[]);
    assert_eq!(world.created, 1);
}

#[test]
fn an_edited_silence_stays_until_its_replacement_is_sent() {
    let mut world = World::with_upstream_silence();
    let first = world.set(Some("old"), "shop", 300);
    world.poll(0);
    world.set(Some(&first), "shop", 900);
    world.poll(0);
    let plan = world.poll(1);
    assert!(plan.is_waiting && plan.expire.is_empty());
    world.settle(false);
    world.assert_upstream(&[900]);
}

#[test]
fn an_edit_never_shortens_a_silence_that_was_extended_upstream() {
    // The extension is older than the edit, so it would lose if the newest change won.
    let extended = Silence { updated_at: at(50), ..silence("old", "shop", 0, 7200) };
    for (job, ends, expected) in
        [("shop", 900, &[7200][..]), ("bank", 900, &[900, 7200]), ("shop", 9000, &[9000])]
    {
        let mut world = World::with_upstream_silence();
        world.alertmanagers.iter_mut().for_each(|theirs| theirs.merge(&extended));
        world.set(Some("old"), job, ends);
        world.settle(true);
        world.assert_upstream(expected);
        assert_eq!(
            world.local.live_ends(at(world.now)),
            world.alertmanagers[0].live_ends(at(world.now))
        );
    }
}

#[test]
fn silences_that_differ_only_in_their_times_each_get_a_copy() {
    let mut world = World::with_upstream_silence();
    world.set(None, "shop", 900);
    world.set(None, "shop", 3600);
    world.poll_with_timeout(0);
    world.in_flight.pop();
    world.settle(true);
    world.assert_upstream(&[600, 900, 3600]);
}

#[test]
fn a_rejected_silence_is_retried_without_holding_up_alerts() {
    let mut world = World::new(0);
    let id = world.set(None, "shop", 3600);
    world.poll_with_timeout(0);
    world.handover.rejected(URLS[0], &id, "too many");
    let plan = world.poll_with_timeout(0);
    assert_eq!((plan.post.len(), plan.is_waiting), (1, false));
}

#[test]
fn the_stored_format_is_read() {
    let stored = r#"[{"old":null,"new":{"id":"a","status":{"state":"active"},"updatedAt":"2023-11-14T22:13:20.000Z",
        "comment":"","createdBy":"","endsAt":"2023-11-14T23:13:20.000Z","startsAt":"2023-11-14T22:13:20.000Z",
        "matchers":[{"isEqual":true,"isRegex":false,"name":"job","value":"shop"}]}}]"#;
    let mut handover = Handover::restore(serde_json::from_str(stored).unwrap());
    assert!(handover.plan(open("one"), (&[], Coverage::All), &wanted, at(0)).is_waiting);
    assert_eq!(handover.plan(open("one"), (&[], Coverage::All), &wanted, at(2)).post.len(), 1);
    assert_eq!([3599, 3600].map(|time| handover.prune(at(time))), [false, true]);
}

#[test]
fn an_alertmanager_with_credentials_gets_no_anonymous_edit() {
    let theirs = [
        silence("old", "shop", 0, 600),
        silence("a", "bank", 200, 600),
        silence("b", "bank", 200, 600),
    ];
    let listed = theirs.each_ref().map(|silence| GettableSilence::new(silence, at(100)));
    for (has_credentials, sent, expired) in [(false, 1, &["b"][..]), (true, 0, &[])] {
        let mut handover = Handover::default();
        // The second imitates two of the Alertmanager's silences, which makes one a duplicate.
        for (old, job) in [(Some(&theirs[0]), "db"), (None, "bank")] {
            let new = silence(&new_silence_id(Caller::Anonymous), job, 200, 600);
            handover.push(Edit::new(old, Some(&new), Caller::Anonymous, at(100)).unwrap());
        }
        let target = Target { has_credentials, ..open("one") };
        let plan = handover.plan(target, (&listed, Coverage::All), &wanted, at(100));
        assert_eq!(plan.post.len(), sent);
        assert_eq!(Vec::from_iter(plan.expire.into_keys()), expired);
    }
}

#[test]
fn a_tenants_silence_mutes_its_alerts_in_its_own_alertmanager() {
    let equal = |(name, value): (&str, &str)| SilenceMatcher {
        kind: MatchType::Equal,
        name: name.into(),
        value: value.into(),
    };
    let matchers_at = |world: &World, index: usize| {
        let all = world.alertmanagers[index].0.values().filter(|it| it.ends_at > at(world.now));
        Vec::from_iter(all.flat_map(|it| it.matcher_sets.iter().flatten()).map(ToString::to_string))
    };

    for (job, sent) in [(Some(("job", "shop")), r#"job="shop""#), (None, r#"alertname=~".+""#)] {
        let mut world = World { tenants: [Some("a"), Some("b")], ..World::new(0) };
        let mut create = |tenant| {
            let matchers =
                Vec::from_iter(job.into_iter().chain([("__tenant__", tenant)]).map(equal));
            let new = silence(&new_silence_id(Caller::Identified), "", 100, 600);
            let new = Silence { matcher_sets: vec![matchers].into(), ..new };
            world.handover.push(Edit::new(None, Some(&new), Caller::Identified, at(100)).unwrap());
            world.local.merge(&new);
            new.id
        };
        let (_, of_b) = (create("a"), create("b"));

        world.settle(false);
        assert_eq!([matchers_at(&world, 0), matchers_at(&world, 1)], [[sent], [sent]]);
        assert_eq!(world.created, 2);

        world.expire(&of_b);
        world.settle(false);
        assert_eq!([matchers_at(&world, 0), matchers_at(&world, 1)], [vec![sent], vec![]]);
    }
}

#[test]
fn a_copy_is_restored_once_and_only_if_it_was_seen_shortly_before_a_restart() {
    for (gone_at, started_at, is_restored) in [
        (None, 230, true),
        (Some(210), 4000, true),
        (None, 231, false),
        (Some(3000), 4000, false),
        (Some(210), 0, false),
    ] {
        let mut world = World::new(0);
        let id = world.set(None, "shop", 9000);
        let sighting = Sighting { url: "one".to_owned(), at: ApiTime::utc(at(200)), gone_at: None };
        assert!(world.handover.saw(&id, "copy", &sighting));
        for later in gone_at.into_iter().flat_map(|first| [first, first + 60]) {
            world.handover.note_gone(|_| true, at(later));
        }
        world.restart();
        let taken = [(); 2].map(|()| world.handover.take_lost(&id, "copy", at(started_at)));
        assert_eq!(taken, [is_restored, false], "gone at {gone_at:?}, started at {started_at}");
    }
}

#[test]
fn a_restored_copy_goes_only_to_the_replica_that_has_lost_it() {
    let mut world = World::new(0);
    world.set(None, "shop", 3600);
    world.settle(false);
    let lost = std::mem::take(&mut world.alertmanagers[0]).0.into_keys().next().unwrap();
    world.set(Some(&lost), "shop", 3600);
    world.settle(false);
    world.assert_upstream(&[3600]);
    assert_eq!(world.created, 3);
}

#[test]
fn two_edits_of_a_silence_that_was_extended_upstream_leave_one() {
    for (ends, expected) in [(1200, 7200), (9000, 9000)] {
        let mut world = World::with_upstream_silence();
        let extended = Silence { updated_at: at(50), ..silence("old", "shop", 0, 7200) };
        world.alertmanagers.iter_mut().for_each(|theirs| theirs.merge(&extended));
        let first = world.set(Some("old"), "shop", 900);
        world.set(Some(&first), "shop", ends);
        world.settle(true);
        world.assert_upstream(&[expected]);
    }
}

#[test]
fn an_edit_is_an_update_whatever_the_order_of_timeouts_gossip_and_restarts() {
    for seed in 0..1000 {
        let mut world = World::with_upstream_silence();
        world.random.seed(seed);
        let (job, ends) = [("shop", 3600), ("shop", 400), ("bank", 3600)][seed as usize % 3];
        let id = world.set(Some("old"), job, ends);
        for _ in 0..world.random.usize(..25) {
            let index = world.random.usize(..2);
            match world.random.u8(..8) {
                0..=2 => drop(world.poll_with_timeout(index)),
                3 => drop(world.poll(index)),
                4 => world.gossip(index),
                5 => world.restart(),
                6 => world.in_flight.clear(),
                _ => world.process_requests(),
            }
            let is_muted = |theirs: &Store| !theirs.live_ends(at(world.now)).is_empty();
            assert!(world.alertmanagers.iter().all(is_muted), "seed {seed}");
        }
        world.settle(true);
        world.assert_upstream(&[ends]);
        assert_eq!(world.local.live_ends(at(world.now)), [at(ends)], "seed {seed}");
        assert!(!world.local.is_live(&id, at(world.now)), "seed {seed}");
        assert!(!world.expired.contains(&"old".to_owned()), "seed {seed}");
        assert_eq!(world.created == 0, job == "shop", "seed {seed}");
    }
}

#[test]
fn a_silence_that_has_expired_upstream_is_not_updated() {
    let mut world = World::with_upstream_silence();
    world.set(Some("old"), "shop", 3600);
    world.now = 700;
    assert_eq!(world.poll(0).post[0].body.id, None);
}

#[test]
fn an_extension_in_place_can_be_undone_before_its_handover_has_finished() {
    let mut world = World::with_upstream_silence();
    let extension = world.set(Some("old"), "shop", 3600);
    world.poll(0);
    world.gossip(0);
    world.set(Some(&extension), "shop", 600);
    world.settle(true);
    world.assert_upstream(&[600]);
    assert_eq!(world.created, 0);
}

#[test]
fn a_rejected_change_is_given_up_and_the_old_silence_returns() {
    for job in [Some("shop"), Some("bank"), None] {
        let mut world = World::with_upstream_silence();
        let old = GettableSilence::new(&world.local.0["old"], at(world.now));
        match job {
            Some(job) => drop(world.set(Some("old"), job, 3600)),
            None => world.expire("old"),
        }
        let before = world.alertmanagers.clone();
        world.poll_with_timeout(0);
        (world.alertmanagers, world.in_flight, world.expired) = (before, Vec::new(), Vec::new());
        let kept = world.handover.withdraw(open(URLS[0]), &old, "too large").unwrap();
        assert!(job.is_none() || kept.updated_at > world.local.0["old"].updated_at);
        world.local.0.insert(kept.id.clone(), kept.clone());

        world.restart();
        world.settle(true);
        world.assert_upstream(&[600]);
        assert_eq!((world.created, world.local.live_ends(at(world.now))), (0, vec![at(600)]));
        let note = world.handover.note(&kept, at(world.now));
        assert_eq!(note.as_deref(), Some("Alertmanager rejected a change: too large"));
    }
}

#[test]
fn an_edit_that_has_run_out_before_its_handover_expires_the_silence() {
    let mut world = World::with_upstream_silence();
    world.set(Some("old"), "shop", 200);
    world.now = 300;
    world.settle(true);
    world.assert_upstream(&[]);
}

#[test]
fn an_edit_that_is_over_leaves_a_colleagues_later_change_alone() {
    let mut world = World::with_upstream_silence();
    for (updated, ends) in [(50, 7200), (200, 500)] {
        let changed = Silence { updated_at: at(updated), ..silence("old", "shop", 0, ends) };
        world.alertmanagers.iter_mut().for_each(|theirs| theirs.merge(&changed));
        if ends == 7200 {
            world.set(Some("old"), "shop", 900);
        }
        world.settle(true);
        world.assert_upstream(&[ends]);
    }
}

/// The engine may have stored the edit's silence only after the caller has taken its view.
#[test]
fn a_silence_stays_while_its_replacement_is_unknown() {
    let mut world = World::with_upstream_silence();
    let listed = [GettableSilence::new(&world.local.0["old"], at(world.now))];
    world.set(Some("old"), "shop", 3600);
    let unknown = |_: &Handover, _: &str| Standing::Other;
    let plan = world.handover.plan(open("one"), (&listed, Coverage::All), &unknown, at(world.now));
    assert_eq!(plan.changed().count(), 0);
}

#[test]
fn a_listed_silence_is_compared_only_with_the_edits_that_concern_it() {
    let mut world = World::new(0);
    for number in 0..300 {
        world.set(None, &format!("job {number}"), 3600);
    }
    world.poll(0);
    let listed = world.alertmanagers[0].0.values();
    let listed = Vec::from_iter(listed.map(|it| GettableSilence::new(it, at(world.now))));
    let index = Listed::new(&listed);
    assert_eq!(listed.len(), 300);
    for theirs in &listed {
        assert_eq!(world.handover.edits.candidates(theirs, &world.lineage).len(), 1);
        assert_eq!(index.like(theirs).len(), 1);
    }
}
