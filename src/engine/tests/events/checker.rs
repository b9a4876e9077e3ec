//! Judges a run by what the pager, the backup and the reference's pager have received.

use std::collections::BTreeMap;

use super::sender::{DAY, Mute, Sender};
use super::simulation::{Fault, Script};
use crate::engine::tests::sim::{START, Sim};
use crate::engine::tests::world::{Alertmanager, Condition, MINUTE, World};

/// A `group_interval`, and the time to notice that a fault has ended.
const NEXT_FLUSH: u64 = 6 * MINUTE + 30;

/// How often each property has held, and each exemption has applied.
pub(super) type Counts = BTreeMap<&'static str, usize>;
/// The name under which a result is counted, or what is wrong.
type Verdict = Result<&'static str, &'static str>;

/// When a receiver was notified of one alert, and whether as firing.
#[derive(Debug)]
struct Notified(Vec<(u64, bool)>);

impl Notified {
    fn by<'a>(programs: impl IntoIterator<Item = &'a Sim>, group: &str, name: &str) -> Self {
        let mut all = Vec::new();
        for sent in programs.into_iter().flat_map(|it| &it.sent).filter(|it| it.is_confirmed) {
            let (message, at) = (&sent.notification, sent.at.since(START).as_secs());
            let mut alerts = message.alerts.iter();
            if let Some(alert) = alerts.clone().find(|it| it.labels.get("name") == Some(name)) {
                all.push((at, !message.is_resolved(alert)));
            } else if alerts.all(|it| it.name() == group && message.is_resolved(it)) {
                // This closes the incident of the whole group.
                all.push((at, false));
            }
        }
        all.sort_by_key(|(at, _)| *at);
        Self(all)
    }

    fn first_page(&self, from: u64) -> Option<u64> {
        self.0.iter().find(|(at, fires)| *fires && *at >= from).map(|(at, _)| *at)
    }

    fn is_open_at(&self, time: u64) -> bool {
        self.0.iter().rfind(|(at, _)| *at <= time).is_some_and(|(_, fires)| *fires)
    }

    fn reopenings(&self) -> usize {
        self.0.windows(2).filter(|pair| !pair[0].1 && pair[1].1).count()
    }
}

#[derive(Debug)]
struct Story<'a> {
    sender: &'a Sender,
    name: String,
    reference: Notified,
    pager: Notified,
    backup: Notified,
}

pub(super) struct Checker<'a> {
    script: &'a Script,
    world: &'a World,
    reference: &'a Alertmanager,
    counts: &'a mut Counts,
}

impl<'a> Checker<'a> {
    pub(super) fn new(
        script: &'a Script,
        world: &'a World,
        reference: &'a Alertmanager,
        counts: &'a mut Counts,
    ) -> Self {
        Self { script, world, reference, counts }
    }

    /// Returns what is wrong.
    pub(super) fn check(self) -> Vec<String> {
        let mut errors = Vec::new();
        for sender in &self.script.senders {
            for name in sender.alert_names() {
                let story = Story {
                    reference: Notified::by([&self.reference.sim], &sender.name, &name),
                    pager: Notified::by(
                        self.world.alertmanagers.iter().map(|it| &it.sim),
                        &sender.name,
                        &name,
                    ),
                    backup: Notified::by([&*self.world.sidecar], &sender.name, &name),
                    sender,
                    name,
                };

                let pages = (0..sender.firings.len()).map(|index| self.page(&story, index));
                let others = [Self::at_rest, Self::mute, Self::reopening, Self::backup];
                let verdicts = Vec::from_iter(pages.chain(others.map(|it| it(&self, &story))));
                for verdict in verdicts.into_iter().flatten() {
                    *self.counts.entry(verdict.unwrap_or_else(|error| error)).or_default() += 1;
                    errors.extend(verdict.err().map(|error| format!("{error}: {story:?}")));
                }
            }
        }
        errors
    }

    /// The faults that overlap a period.
    fn faults(&self, from: u64, until: u64) -> impl Iterator<Item = Fault> {
        let faults = self.script.faults.iter();
        faults.filter(move |(_, it)| it.start <= until && it.end >= from).map(|(fault, _)| *fault)
    }

    /// The promise.
    fn page(&self, story: &Story<'_>, index: usize) -> Option<Verdict> {
        let firings = &story.sender.firings;
        let from = firings[index].pushes[0];
        let until = firings.get(index + 1).map_or(u64::MAX, |next| next.pushes[0]);
        let due_at = story.reference.first_page(from).filter(|at| *at < until)?;

        if story.pager.first_page(from).is_some() {
            return Some(Ok("paged"));
        }
        if story.backup.first_page(from).is_some() {
            return Some(Ok("paged by the backup"));
        }
        if let Some(end) = story.sender.end(index) {
            // Any earlier fault may have shifted the flushes of its group.
            let since = if end < due_at + NEXT_FLUSH { 0 } else { end - NEXT_FLUSH };
            if self.faults(since, end).next().is_some() {
                return Some(Ok("exempt: its sender ended it first"));
            }
        }
        if story.pager.is_open_at(due_at) || story.backup.is_open_at(due_at) {
            return Some(Ok("exempt: the incident of its last firing was still open"));
        }
        if let Some((_, muted_until)) = story.sender.mute
            && (from..due_at).contains(&muted_until)
            && !self.script.has_backup
            && self.faults(from, muted_until).next().is_some()
        {
            return Some(Ok("exempt: resent during its mute, and timed out before the next flush"));
        }
        if self.has_misleading_counters(from, story.sender.expiry(&firings[index])) {
            return Some(Ok("exempt: with clustering off, another request succeeded meanwhile"));
        }
        Some(Err("LOST page"))
    }

    /// Returns true if the pager both failed and delivered in a period, and no log says for which alert.
    fn has_misleading_counters(&self, from: u64, until: u64) -> bool {
        let mut sent = self.world.alertmanagers[0].sim.sent.iter().filter(|it| it.is_confirmed);
        !self.script.has_log
            && self.faults(from, until).any(|fault| matches!(fault, Fault::Pager(_)))
            && sent.any(|it| (from..until + NEXT_FLUSH).contains(&it.at.since(START).as_secs()))
    }

    /// The last state is true.
    fn at_rest(&self, story: &Story<'_>) -> Option<Verdict> {
        let (sender, now) = (story.sender, self.world.now());
        let last = sender.firings.last()?;
        let fires_at = |sim: &Sim| {
            let mut alerts = sim.engine.alerts().iter();
            alerts
                .any(|it| it.alert.labels.get("name") == Some(&story.name) && it.is_firing_at(now))
        };
        if sender.validity.is_none() && fires_at(&self.world.sidecar) {
            return Some(Err("STILL WAITING for the backup"));
        }

        let Some(resolved_at) = last.resolve else {
            let is_lost = !self.world.alertmanagers.iter().all(|it| fires_at(&it.sim));
            return (sender.validity == Some(DAY) && is_lost).then_some(Err("FALSE resolve"));
        };
        if !story.pager.is_open_at(u64::MAX) {
            return Some(Ok("resolved"));
        }
        if sender.alternates {
            return Some(Ok("exempt: left open, since only the other tocsin had the resolve"));
        }
        if self.faults(resolved_at + 14 * MINUTE, u64::MAX).next().is_some() {
            return Some(Ok("exempt: left open by a fault that outlasted the resolve's 15m"));
        }
        let loses_responses = Fault::Link(Condition::LosesResponses);
        if self.faults(resolved_at, resolved_at).any(|fault| fault == loses_responses) {
            return Some(Ok("exempt: left open, since a late copy looked like a newer firing"));
        }
        Some(Err("LOST resolve"))
    }

    /// A mute that lasts beyond an event's timeout prevents its page.
    fn mute(&self, story: &Story<'_>) -> Option<Verdict> {
        let sender = story.sender;
        let (mute, until) = sender.mute?;
        let expiry = sender.expiry(sender.firings.last()?);
        if sender.validity.is_some() || until <= expiry {
            return None;
        }

        if story.pager.first_page(0).is_none() && story.backup.first_page(0).is_none() {
            return Some(Ok("muted"));
        }
        if !self.script.has_backup && self.faults(0, expiry + MINUTE).next().is_some() {
            return Some(Ok("exempt: paged after its mute, which a forwarder does not know"));
        }
        if matches!(mute, Mute::Inhibition) && self.faults(0, MINUTE).next().is_some() {
            return Some(Ok("exempt: paged, since tocsin had never read the inhibition rules"));
        }
        Some(Err("MUTED, but paged"))
    }

    fn reopening(&self, story: &Story<'_>) -> Option<Verdict> {
        if story.pager.reopenings() < story.sender.firings.len() {
            return None;
        }
        if story.pager.reopenings() <= story.reference.reopenings() {
            return None;
        }
        let has_lost_contact = self.faults(0, u64::MAX).any(|fault| match fault {
            Fault::OneReplica => self.script.replicas == 1,
            Fault::Pager(_) => false,
            _ => true,
        });
        if has_lost_contact {
            return Some(Ok(
                "exempt: paged again after tocsin had lost contact with every replica",
            ));
        }
        Some(Err("REOPENED"))
    }

    /// Without a fault, the backup stays quiet.
    fn backup(&self, story: &Story<'_>) -> Option<Verdict> {
        let paged_at = story.backup.first_page(0)?;
        if self.faults(0, paged_at).next().is_some() {
            return None;
        }
        if story.sender.alternates {
            return Some(Ok(
                "exempt: the backup paged, since only the other tocsin had the resolve",
            ));
        }
        Some(Err("NEEDLESS backup page"))
    }
}
