//! Applies disturbances to the world.
//!
//! The state of each program is derived from all ongoing episodes, so that the end of one does not
//! repair another. Of two conditions of one link, the later one counts.

use super::disturbance::{Age, Disturbance, Episode, Order};
use super::link::{BAD_ALERT, Condition};
use super::{CUT, Link, MINUTE, World, alert};
use crate::engine::tests::sim::{Answer, RULE_LINK, secs};
use crate::engine::tests::simulation::notifier::Downtime;

/// No whole number of minutes, or a later process could report exactly the start time of an earlier one.
pub(crate) const CLOCK_STEP: u64 = 130;

/// What the ongoing episodes do to one replica.
#[derive(Default, PartialEq)]
struct Effects {
    is_down: bool,
    freeze: Option<Order>,
    is_isolated: bool,
    condition: Option<Condition>,
    is_undiscovered: bool,
    hides_log: bool,
    hides_counters: bool,
    answer: Option<Answer>,
}

impl Effects {
    fn of(ongoing: &[Episode], replica: usize) -> Self {
        let mut effects = Self::default();
        for episode in ongoing.iter().filter(|it| it.touches(replica)) {
            let disturbance = episode.disturbance;
            effects.is_down |= disturbance.stops_alertmanager();
            effects.is_isolated |= disturbance.isolates() && episode.replica.is_some();
            effects.condition = disturbance.condition().or(effects.condition);

            match disturbance {
                Disturbance::Freeze(order) => effects.freeze = Some(order),
                Disturbance::NotDiscovered => effects.is_undiscovered = true,
                Disturbance::UnreadableLog => effects.hides_log = true,
                Disturbance::UnreadableCounters => effects.hides_counters = true,
                Disturbance::Pager(answer) => effects.answer = Some(answer),
                _ => {}
            }
        }
        effects
    }
}

impl World {
    /// Begins and ends the episodes whose time has come. Call it at each step.
    pub(crate) fn disturb(&mut self, episodes: &[Episode]) {
        if self.has_sidecar && episodes.iter().any(|it| it.disturbance == Disturbance::SmallQueues)
        {
            self.set_queue_capacity(2);
        }

        let second = self.elapsed();
        for episode in episodes.iter().filter(|it| it.period.start == second) {
            for index in self.replicas(episode) {
                let replica = &mut self.alertmanagers[index];
                replica.has_crashed |=
                    episode.disturbance == Disturbance::Crash && replica.started_at.is_some();
            }
            self.set_ongoing([&self.ongoing[..], std::slice::from_ref(episode)].concat());
            self.begin(episode);
        }

        for episode in episodes.iter().filter(|it| it.disturbance == Disturbance::Replace) {
            if episode.period.contains(&second) {
                self.list_successors(episode, second);
            }
        }

        for episode in episodes.iter().filter(|it| it.period.end == second) {
            match episode.disturbance {
                Disturbance::Move | Disturbance::Replace => {
                    self.replicas(episode).into_iter().for_each(|it| self.change_address(it));
                }
                Disturbance::ChangedPassword => self.change_passwords(),
                _ => {}
            }
            self.set_ongoing(self.ongoing.iter().filter(|it| *it != episode).cloned().collect());
        }

        for index in 0..self.alertmanagers.len() {
            if self.alertmanagers[index].rejoins_at.take_if(|at| *at <= second).is_some() {
                self.rejoin_cluster(index);
            }
        }
    }

    fn replicas(&self, episode: &Episode) -> Vec<usize> {
        (0..self.alertmanagers.len()).filter(|it| episode.touches(*it)).collect()
    }

    fn list_successors(&mut self, episode: &Episode, second: u64) {
        for index in self.replicas(episode) {
            let (url, replica) = (self.next_address(index), &mut self.alertmanagers[index]);
            let successor = replica.successor.get_or_insert(url);
            if second >= episode.period.start.midpoint(episode.period.end) {
                replica.destination.url = successor.clone();
            }
        }
        if self.has_sidecar {
            self.discover_changes();
        }
    }

    /// Does what happens once. A program that is down or suspended misses that.
    fn begin(&mut self, episode: &Episode) {
        let now = self.now();
        for index in self.replicas(episode) {
            let replica = &mut self.alertmanagers[index];
            replica.has_proxy |= episode.disturbance == Disturbance::OutageBehindProxy;
            let Some(started_at) = replica.started_at.filter(|_| !replica.is_frozen) else {
                continue;
            };

            match episode.disturbance {
                Disturbance::Reload => replica.reload_and_flush(now),
                Disturbance::QuickRestart => replica.replace_behind_proxy(now, now),
                Disturbance::Failover(Age::Older) => {
                    replica.replace_behind_proxy(started_at - secs(60 * MINUTE), now);
                }
                Disturbance::Failover(Age::Newer) => {
                    replica.replace_behind_proxy(started_at + now.since(started_at) / 2, now);
                }
                _ => {}
            }
        }

        match episode.disturbance {
            _ if self.sidecar.down.is_some() => {}
            Disturbance::ChangedEntry => self.change_entry(),
            Disturbance::ClockSetBack => self.set_clock_back(secs(CLOCK_STEP)),
            Disturbance::Link(Condition::FailsBadAlert(_)) => {
                let ends_at = now + secs(4 * MINUTE);
                self.push(vec![alert(BAD_ALERT, RULE_LINK, (now, ends_at), now)]);
            }
            _ => {}
        }
    }

    fn set_ongoing(&mut self, ongoing: Vec<Episode>) {
        let old = std::mem::replace(&mut self.ongoing, ongoing);
        for index in 0..self.alertmanagers.len() {
            let (old, new) = (Effects::of(&old, index), Effects::of(&self.ongoing, index));
            if old != new {
                self.update_process(index, &old, &new);
                self.update_links(index, &old, &new);
                self.update_membership(index, &old, &new);
            }
        }

        if self.has_sidecar {
            self.update_sidecar();
            self.discover_changes();
        }
    }

    fn update_process(&mut self, index: usize, old: &Effects, new: &Effects) {
        let (now, replica) = (self.now(), &mut self.alertmanagers[index]);
        match (old.is_down, new.is_down) {
            (false, true) => replica.stop(),
            (true, false) => replica.restart(now),
            _ => {}
        }

        match (replica.is_frozen, new.freeze.is_some() && !new.is_down) {
            (false, true) => (replica.is_frozen, replica.unread) = (true, Some(Vec::new())),
            (true, false) => {
                if old.freeze == Some(Order::Reversed) {
                    replica.unread.iter_mut().for_each(|it| it.reverse());
                }
                replica.thaw(now.since(replica.sim.now));
            }
            _ => {}
        }
    }

    fn update_links(&mut self, index: usize, old: &Effects, new: &Effects) {
        let replica = &mut self.alertmanagers[index];
        replica.conditions = [new.condition; 2];
        replica.is_discovered = !new.is_undiscovered;

        replica.broken.retain(|it| !CUT.contains(it));
        if new.freeze.is_some() || new.condition.is_some_and(Condition::fails_reads) {
            replica.broken.extend(&CUT[1..]);
        } else if new.hides_log {
            replica.broken.insert(Link::ClusterPort);
        }

        if old.hides_counters != new.hides_counters {
            replica.has_metrics = !new.hides_counters;
        }
        if old.answer != new.answer {
            replica.sim.answers.insert("team".to_owned(), new.answer.unwrap_or(Answer::Ok));
        }
    }

    /// A replica that restarts joins its cluster before it notifies.
    fn update_membership(&mut self, index: usize, old: &Effects, new: &Effects) {
        if self.alertmanagers.len() == 1 || !self.alertmanagers[index].is_clustered {
            return;
        }

        if new.is_isolated {
            self.alertmanagers[index].rejoins_at = None;
            self.leave_cluster(index);
        } else if old.is_down && !new.is_down {
            self.rejoin_cluster(index);
        } else if old.is_isolated {
            self.alertmanagers[index].rejoins_at = Some(self.elapsed() + self.rejoins_after);
        }
    }

    fn update_sidecar(&mut self) {
        let has_exited = |how: Option<Downtime>| how.is_some_and(|it| it != Downtime::Frozen);
        let downtimes = self.ongoing.iter().filter_map(|it| it.disturbance.downtime());
        let (old, new) = (self.sidecar.down, downtimes.min_by_key(|it| *it == Downtime::Frozen));

        if old != new && !(has_exited(old) && has_exited(new)) {
            if old.is_some() && !has_exited(new) {
                self.bring_sidecar_up();
            }
            if let Some(how) = new {
                self.sidecar.go_down(how);
            }
        }

        if self.ongoing.iter().any(|it| it.disturbance == Disturbance::FailsToStart) {
            self.sidecar.waiting.get_or_insert_default();
        }
    }
}
