//! A minimal Alertmanager. Only its notification log survives a restart.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::super::sim::{Answer, secs};
use super::notifier::{Downtime, Message, Notifier, late_names, name};
use crate::engine::dispatch::nflog::NotifiedAlerts;
use crate::engine::{Nflog, Plan, PlanDefinition, alert_hash};
use crate::model::{
    Alert, IntegrationId, LogEntry, LogKey, NotifiedBy, Timestamp, format_label_set,
};

type GroupName = (usize, String);

struct Group {
    key: Arc<str>,
    alerts: BTreeMap<String, Arc<Alert>>,
    next_flush: Timestamp,
    flush: Option<Flush>,
}

struct Flush {
    at: Timestamp,
    deadline: Timestamp,
    alerts: Vec<Arc<Alert>>,
    runs: Vec<Run>,
}

/// One integration in a flush.
struct Run {
    integration: IntegrationId,
    send_resolved: bool,
    /// When the next attempt is due, or `None` when the run has finished.
    due: Option<Timestamp>,
    was_attempted: bool,
    failed: bool,
}

pub(super) struct Alertmanager {
    now: Timestamp,
    plan: Arc<Plan>,
    /// Its position in the cluster.
    position: u32,
    alerts: BTreeMap<String, Arc<Alert>>,
    groups: BTreeMap<GroupName, Group>,
    log: Nflog,
    /// When the log was last saved to disk, and its entries at that time.
    saved: (Timestamp, Vec<(LogKey, LogEntry)>),
    responses: BTreeMap<String, Answer>,
    /// Each alert that is muted at present, as its receiver and its name.
    pub(super) muted: Vec<(&'static str, &'static str)>,
    messages: Vec<Message>,
    gossip: Vec<(LogKey, LogEntry)>,
}

impl Alertmanager {
    pub(super) fn new(now: Timestamp, definition: PlanDefinition, position: u32) -> Self {
        Self {
            now,
            plan: Arc::new(Plan::new(definition).unwrap()),
            position,
            alerts: BTreeMap::new(),
            groups: BTreeMap::new(),
            log: Nflog::default(),
            saved: (now, Vec::new()),
            responses: BTreeMap::new(),
            muted: Vec::new(),
            messages: Vec::new(),
            gossip: Vec::new(),
        }
    }

    /// The alerts that it shows as active.
    pub(super) fn active(&self) -> impl Iterator<Item = &Arc<Alert>> {
        self.alerts.values().filter(|alert| !alert.is_resolved_at(self.now))
    }

    fn put(&mut self, alert: &Arc<Alert>) {
        for index in self.plan.routes.matching(&alert.labels) {
            let route = self.plan.routes.get(index).unwrap();
            let labels = route.options.group_labels(&alert.labels);
            let wait = route.options.group_wait;
            let group =
                self.groups.entry((index, format_label_set(&labels))).or_insert_with(|| Group {
                    key: crate::engine::group_key(&route.key, &labels).into(),
                    alerts: BTreeMap::new(),
                    next_flush: if alert.starts_at + wait < self.now {
                        self.now
                    } else {
                        self.now + wait
                    },
                    flush: None,
                });
            group.alerts.insert(name(alert), Arc::clone(alert));
        }
    }

    /// Runs the ticks and attempts that are due.
    fn run_due(&mut self) {
        let names: Vec<GroupName> = self.groups.keys().cloned().collect();
        for name in names {
            let Some(mut group) = self.groups.remove(&name) else { continue };
            if group.flush.is_none() && group.next_flush <= self.now {
                self.tick(&name, &mut group);
            }
            if let Some(mut flush) = group.flush.take() {
                for index in 0..flush.runs.len() {
                    self.run(&group.key, &mut flush, index);
                }
                if flush.runs.iter().any(|run| run.due.is_some()) {
                    group.flush = Some(flush);
                } else if flush.runs.iter().all(|run| !run.failed) {
                    let is_resolved = |alert: &Arc<Alert>| alert.is_resolved_at(flush.at);
                    for alert in flush.alerts.iter().filter(|alert| is_resolved(alert)) {
                        let key = self::name(alert);
                        if group
                            .alerts
                            .get(&key)
                            .is_some_and(|stored| stored.updated_at == alert.updated_at)
                        {
                            group.alerts.remove(&key);
                        }
                    }
                }
            }
            if !group.alerts.is_empty() || group.flush.is_some() {
                self.groups.insert(name, group);
            }
        }
    }

    fn tick(&self, name: &GroupName, group: &mut Group) {
        let options = &self.plan.routes.get(name.0).unwrap().options;
        let wait = self.plan.options().peer_timeout * self.position;
        let receiver = self.plan.receiver(&options.receiver).unwrap();
        let run = |(integration, send_resolved): &(IntegrationId, bool)| Run {
            integration: integration.clone(),
            send_resolved: *send_resolved,
            due: Some(self.now + wait),
            was_attempted: false,
            failed: false,
        };
        group.next_flush = self.now + options.group_interval;
        let is_muted = |alert: &String| self.muted.contains(&(&*options.receiver, alert.as_str()));
        group.alerts.retain(|name, alert| !(is_muted(name) && alert.is_resolved_at(self.now)));
        let unmuted = group.alerts.iter().filter(|(name, _)| !is_muted(name));
        let alerts: Vec<Arc<Alert>> = unmuted.map(|(_, alert)| Arc::clone(alert)).collect();
        group.flush = (!alerts.is_empty()).then(|| Flush {
            at: self.now,
            deadline: self.now + options.group_interval + wait,
            alerts,
            runs: receiver.integrations.iter().map(run).collect(),
        });
    }

    fn run(&mut self, key: &Arc<str>, flush: &mut Flush, index: usize) {
        let run = &mut flush.runs[index];
        if run.due.is_none_or(|due| due > self.now) {
            return;
        }
        if self.now >= flush.deadline {
            (run.due, run.failed) = (None, true);
            return;
        }
        let (resolved, firing): (Vec<_>, Vec<_>) =
            flush.alerts.iter().partition(|alert| alert.is_resolved_at(flush.at));
        let hashes = |alerts: &[&Arc<Alert>]| -> Vec<u64> {
            alerts.iter().map(|alert| alert_hash(&alert.labels)).collect()
        };
        let is_new = run.was_attempted
            || match self.log.get(key, &run.integration).filter(|entry| !entry.firing.is_empty()) {
                None => !firing.is_empty(),
                Some(entry) => {
                    firing.is_empty()
                        || !hashes(&firing).iter().all(|hash| entry.firing.contains(hash))
                        || (run.send_resolved
                            && !hashes(&resolved).iter().all(|hash| entry.resolved.contains(hash)))
                        || entry.timestamp < flush.at - Duration::from_hours(100)
                }
            };
        if !is_new {
            run.due = None;
            return;
        }
        let wants_it = run.send_resolved || !firing.is_empty();
        let receiver = &*run.integration.receiver;
        let answer =
            self.responses.get(receiver).copied().filter(|_| wants_it).unwrap_or(Answer::Ok);
        if wants_it && !matches!(answer, Answer::Refuse | Answer::Retry) {
            let fires = firing.iter().map(|alert| (name(alert), true));
            let resolves =
                resolved.iter().map(|alert| (name(alert), false)).filter(|_| run.send_resolved);
            self.messages.push(Message {
                at: self.now,
                as_of: flush.at,
                to: run.integration.to_string(),
                group: key.to_string(),
                alerts: fires.chain(resolves).collect(),
                is_confirmed: answer == Answer::Ok,
                is_backup: false,
                is_reminder: false,
                late: late_names(&flush.alerts),
            });
        }
        run.was_attempted = true;
        match answer {
            Answer::Retry | Answer::RateLimited | Answer::Lost => {
                run.due = Some((self.now + secs(10)).min(flush.deadline))
            }
            Answer::Never => run.due = Some(flush.deadline),
            Answer::Refuse => (run.due, run.failed) = (None, true),
            Answer::Ok => {
                run.due = None;
                let notified = NotifiedAlerts {
                    firing: hashes(&firing).into(),
                    resolved: hashes(&resolved).into(),
                    receiver_data: None,
                    by: NotifiedBy::Us,
                };
                let key =
                    LogKey { group_key: Arc::clone(key), integration: run.integration.clone() };
                let entry =
                    self.log.log(key.clone(), notified, Duration::from_hours(120), self.now);
                self.gossip.push((key, entry));
            }
        }
    }

    fn save(&mut self) {
        let entries = self.log.sorted().into_iter().map(|(key, entry)| (key, entry.clone()));
        self.saved = (self.now, entries.collect());
    }
}

impl Notifier for Alertmanager {
    fn next_due(&self) -> Option<Timestamp> {
        let due = |group: &Group| match &group.flush {
            Some(flush) => flush.runs.iter().filter_map(|run| run.due).min(),
            None => Some(group.next_flush),
        };
        self.groups.values().filter_map(due).min()
    }

    fn advance(&mut self, to: Timestamp) {
        while let Some(due) = self.next_due().filter(|due| *due <= to) {
            self.now = self.now.max(due);
            self.run_due();
        }
        self.now = to;
        if to.since(self.saved.0) >= secs(900) {
            self.save();
        }
    }

    fn push(&mut self, alerts: Vec<Alert>) {
        for alert in alerts {
            let name = name(&alert);
            let alert = match self.alerts.get(&name) {
                Some(old) => old.followed_by(alert),
                None => alert,
            };
            let alert = Arc::new(alert);
            self.put(&alert);
            self.alerts.insert(name, alert);
        }
    }

    fn apply(&mut self, definition: PlanDefinition) {
        self.plan = Arc::new(Plan::new(definition).unwrap());
        self.groups.clear();
        let alerts: Vec<Arc<Alert>> = self.active().cloned().collect();
        alerts.iter().for_each(|alert| self.put(alert));
    }

    fn set_response(&mut self, receiver: &str, answer: Answer) {
        self.responses.insert(receiver.to_owned(), answer);
    }

    fn go_down(&mut self, how: Downtime) {
        if how == Downtime::Stop {
            self.save();
        }
    }

    fn come_up(&mut self, how: Downtime, now: Timestamp) {
        self.now = now;
        if how != Downtime::Frozen {
            self.alerts.clear();
            self.groups.clear();
            self.log = Nflog::default();
            for (key, entry) in self.saved.1.clone() {
                self.log.merge(key, entry, now);
            }
        }
    }

    fn log(&self) -> Vec<(LogKey, LogEntry)> {
        self.log.sorted().into_iter().map(|(key, entry)| (key, entry.clone())).collect()
    }

    fn merge_entry(&mut self, key: LogKey, entry: LogEntry) {
        self.log.merge(key, entry, self.now);
    }

    fn gossip(&mut self) -> Vec<(LogKey, LogEntry)> {
        std::mem::take(&mut self.gossip)
    }

    fn messages(&mut self) -> Vec<Message> {
        std::mem::take(&mut self.messages)
    }
}
