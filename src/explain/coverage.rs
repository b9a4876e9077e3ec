//! "Nobody was notified" is only said where a notification would be known. This is where it would
//! not.

use super::evidence::Evidence;
use super::text::{from_here, sentence};
use super::verdict::{Verdict, VerdictKind};
use crate::engine::NotifyStatus;
use crate::history::Gap;

const UNKNOWN: &str = "It is not known whether anybody was notified";

impl Verdict<'_> {
    /// No more than what is known.
    pub(super) fn or_unknown(self, evidence: &Evidence) -> Self {
        let is_no = !self.notified
            && !matches!(
                self.kind,
                VerdictKind::Forwarded | VerdictKind::Withheld | VerdictKind::Unknown
            );
        // Of what fires the engine knows who was notified; of the rest only the history does.
        let gaps = || evidence.gaps_meanwhile().filter(|_| evidence.now.is_none());
        if let Some(gap) = gaps().find(|gap| matches!(gap, Gap::Queued(..))) {
            // It may have fired again since.
            let before = if is_no { String::new() } else { format!(" Before that: {}", self.text) };
            return Self::new(VerdictKind::Unknown, format!("{UNKNOWN}: {gap}.{before}"), None);
        }
        if !is_no {
            return self;
        }
        if let Some(gap) = gaps().find(|gap| !matches!(gap, Gap::Downtime(..))) {
            return Self::new(VerdictKind::Unknown, format!("{UNKNOWN}: {gap}."), None);
        }
        if evidence.has_peers && self.may_be_a_peers(evidence) {
            let here = from_here(&self.text);
            let text = format!("{UNKNOWN}: ask the other members of the cluster too. {here}");
            return Self::new(VerdictKind::Unknown, text, None);
        }
        match gaps().find(|gap| gap.touches(evidence.at, evidence.at)) {
            Some(away) => Self { text: format!("{} {}", self.text, sentence(away)), ..self },
            None => self,
        }
    }

    /// We learn what peers have notified when it is our turn, and only their last word. What holds
    /// an alert back from its first flush on does so for all members.
    fn may_be_a_peers(&self, evidence: &Evidence) -> bool {
        let is_waiting =
            |standing: &NotifyStatus| matches!(standing, NotifyStatus::PeersFirst { .. });
        let waits = evidence.now.as_ref().is_some_and(|now| !now.receivers(is_waiting).is_empty());
        let was_away = evidence.gaps_meanwhile().any(|gap| matches!(gap, Gap::Downtime(..)));
        match self.kind {
            VerdictKind::Nobody => false,
            VerdictKind::Silenced | VerdictKind::Inhibited | VerdictKind::Muted => {
                was_away || (waits && self.event.is_none())
            }
            VerdictKind::Resolved => true,
            _ => waits || evidence.now.is_none(),
        }
    }
}

impl Evidence {
    /// The gaps of the history while it fired, and one that lasts until the time that is asked
    /// about.
    fn gaps_meanwhile(&self) -> impl Iterator<Item = &Gap> {
        let end = self.ended().unwrap_or(self.at);
        self.gaps
            .iter()
            .filter(move |gap| gap.touches(self.began(), end) || gap.touches(self.at, self.at))
    }

    /// What the timeline may lack.
    pub(super) fn notes(&self) -> Vec<String> {
        gap_notes(self.gaps_meanwhile())
    }
}

/// A sentence for each gap; of several of a kind in a row only for the first.
pub(crate) fn gap_notes<'a>(gaps: impl Iterator<Item = &'a Gap>) -> Vec<String> {
    let mut gaps: Vec<&Gap> = gaps.collect();
    gaps.dedup_by_key(|gap| std::mem::discriminant(*gap));
    gaps.into_iter().map(sentence).collect()
}
