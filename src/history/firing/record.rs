//! A firing's record, and the one function that answers whether it paged: [`FiringRecord::answer`].
//!
//! The *main path* leads through Alertmanager, or through the backup in its place. Where tocsin sees
//! the pagers, their facts decide it, and otherwise forwarding does. The local routes are a second
//! path. They decide only if they have done better, and never beside a backup that watches the pagers.

use std::sync::Arc;
use std::time::Duration;

use super::logs::Logs;
use super::receivers::{AtReceivers, Reach};
use crate::model::{
    Answer, ConfirmationSubject, FiringFacts, Forwarding, Judgment, LATE_AFTER, Outcome,
    PageOutcome, Silence, Tone, name_list,
};

/// What has become of a firing. A part is `None` if tocsin lacks that path, or cannot see it.
#[derive(Debug, Clone)]
pub(crate) struct FiringRecord {
    pub(crate) is_firing: bool,
    /// False if the history may lack some of its events.
    pub(crate) is_complete: bool,
    pub(crate) forwarding: Forwarding,
    /// A silence that has covered all of the firing at every Alertmanager.
    pub(crate) silence: Option<Arc<Silence>>,
    pub(crate) pagers: Option<AtPagers>,
    /// The local routes, or the routes of a standalone tocsin.
    pub(crate) local: Option<AtReceivers>,
    pub(crate) backup: Option<AtReceivers>,
}

/// What the Alertmanagers have done with a firing.
#[derive(Debug, Clone)]
pub(crate) struct AtPagers {
    /// `None` for a shadow, and for a question about a receiver that is no pager.
    pub(crate) facts: Option<Arc<FiringFacts>>,
    /// The time from when the firing arrived or was unmuted to its first page in a log.
    pub(crate) paged_after: Option<Duration>,
    pub(crate) logs: Option<Box<Logs>>,
}

/// The result on one path, and why.
struct Side {
    outcome: Outcome,
    tone: Tone,
    reason: String,
}

impl FiringRecord {
    pub(crate) fn facts(&self) -> Option<&FiringFacts> {
        self.pagers.as_ref()?.facts.as_deref()
    }

    pub(crate) fn logs(&self) -> Option<&Logs> {
        self.pagers.as_ref()?.logs.as_deref()
    }

    pub(crate) fn answer(&self) -> Answer {
        let [first, second] = match (self.main_side(), self.local_side()) {
            (main, local) if main.as_ref().is_none_or(|it| self.local_decides(it)) => [local, main],
            (main, local) => [main, local.filter(|it| it.outcome == Outcome::Notified)],
        };
        let (outcome, tone) =
            first.as_ref().map_or((Outcome::Unknown, Tone::Amber), |it| (it.outcome, it.tone));
        let reason = Vec::from_iter([first, second].into_iter().flatten().map(|it| it.reason));
        Answer::new(outcome, tone, reason.join(" "), self.delay(outcome))
    }

    /// The reason on the main path, and then that of the local routes.
    pub(crate) fn reasons(&self) -> String {
        let sides = [self.main_side(), self.local_side()].into_iter().flatten();
        Vec::from_iter(sides.map(|side| side.reason)).join(" ")
    }

    /// The judgment at the pagers, where the JSON has it as `pageOutcome`.
    pub(crate) fn leading_page(&self) -> Option<Judgment<'_>> {
        leading_page(self.facts()?, self.rival())
    }

    /// Returns true if a local route has notified, and that counts in place of a page.
    pub(crate) fn is_settled_locally(&self) -> bool {
        self.rival().is_some_and(|reach| stands_in(reach, self.facts()))
    }

    /// Whom the local routes have reached. `None` without them, or beside a backup that watches the
    /// pagers.
    fn rival(&self) -> Option<Reach> {
        let is_watched = self.backup.is_some() && self.facts().is_some();
        self.local.as_ref().filter(|_| !is_watched).map(AtReceivers::reach)
    }

    fn local_decides(&self, main: &Side) -> bool {
        let (Some(local), Some(_)) = (&self.local, self.rival()) else { return false };
        let is_main_unused =
            main.outcome == Outcome::NoPageDue || self.forwarding == Forwarding::Dropped;
        local.outcome().0 < main.outcome
            && (self.is_settled_locally() || (is_main_unused && local.is_due()))
    }

    fn main_side(&self) -> Option<Side> {
        let side = |outcome, tone, reason| Some(Side { outcome, tone, reason });
        if let Some(page) = self.facts().map(FiringFacts::judge) {
            return side(page.outcome().into(), page.tone(), page.words());
        }

        if let Some(backup) = self.backup.as_ref().filter(|it| it.reach() != Reach::NoOne) {
            let reason = format!("tocsin paged {}.", backup.notified().join(", "));
            return side(Outcome::BackupPaged, Tone::Amber, reason);
        }
        if self.pagers.as_ref().is_some_and(|it| it.paged_after.is_some()) {
            return side(Outcome::Paged, Tone::Green, "Alertmanager notified a pager.".to_owned());
        }
        let asked = self.logs().filter(|logs| logs.receiver.is_some());
        if let Some((id, _)) = asked.and_then(|logs| logs.notified.first()) {
            let to = ConfirmationSubject::Integration(id.clone());
            return side(Outcome::Notified, Tone::Green, format!("Alertmanager notified {to}."));
        }

        if let Some(logs) = asked.filter(|logs| logs.is_routed_elsewhere()) {
            let others = name_list(&Vec::from_iter(&logs.other_receivers));
            let asked = logs.receiver.as_deref().unwrap_or_default();
            let reason = format!("Alertmanager routes the alert to {others}, not to {asked}.");
            return side(Outcome::NoPageDue, Tone::Gray, reason);
        }

        if let Some((outcome, tone, reason)) = self.forwarding.judge() {
            let silenced = self.silence.as_ref().map(|it| {
                format!(
                    " The alert is silenced there{} (silence {}).",
                    Silence::by(&it.created_by),
                    it.id
                )
            });
            return side(outcome, tone, format!("{reason}{}", silenced.unwrap_or_default()));
        }
        // `PagesMissed` is not forwarded.
        let backup = self.backup.as_ref()?;
        let (outcome, tone) = backup.outcome();
        side(outcome, tone, backup.reason())
    }

    fn local_side(&self) -> Option<Side> {
        let local = self.local.as_ref()?;
        let (outcome, tone) = local.outcome();
        let by = if self.forwarding == Forwarding::Absent { "tocsin" } else { "A local route" };
        let reason = match local.reach() {
            Reach::NoOne => local.reason(),
            _ => {
                let notified = format!("{by} notified {}.", local.notified().join(", "));
                Vec::from_iter([notified].into_iter().chain(local.shortfall())).join(" ")
            }
        };
        Some(Side { outcome, tone, reason })
    }

    /// How much later than without a fault. A group's next flush is no delay.
    fn delay(&self, outcome: Outcome) -> Option<Duration> {
        let pagers = || self.facts().into_iter().flat_map(|facts| &facts.pagers);
        let paged_after = self.pagers.as_ref().and_then(|it| it.paged_after);
        let paged = (paged_after.zip(pagers().map(|page| page.group_wait).min()))
            .map(|(after, wait)| after.saturating_sub(wait))
            .filter(|delay| *delay > LATE_AFTER && pagers().any(|page| page.obstacle.is_some()));

        match outcome {
            Outcome::Paged => paged.max(self.forwarding.delay()),
            Outcome::ProbablyPaged | Outcome::Forwarded => self.forwarding.delay(),
            _ => None,
        }
    }
}

/// Returns true if the local routes' notifications count in place of the pagers' page.
fn stands_in(local: Reach, facts: Option<&FiringFacts>) -> bool {
    match local {
        Reach::Pager => true,
        // A chat message does not make up for a missed page.
        Reach::Chat => facts.is_none_or(|it| it.judge().outcome() != PageOutcome::Missed),
        Reach::NoOne => false,
    }
}

/// The judgment at the pagers, unless the local routes say more. `local` is whom those have reached,
/// and `None` without them or beside a backup.
pub(crate) fn leading_page(facts: &FiringFacts, local: Option<Reach>) -> Option<Judgment<'_>> {
    let leads = local.is_none_or(|reach| facts.loss().is_some() && !stands_in(reach, Some(facts)));
    leads.then(|| facts.judge())
}
