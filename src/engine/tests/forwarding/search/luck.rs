//! Recognizes a harm that direct pushes escape only because a second fault hides a push from them.
//!
//! Suppose that a reload moves a group's flushes, so that a short alert falls between two. That loses its page on
//! every path. If the link also fails as the alert ends, direct pushes lose the resolve, and so they page.
//! tocsin has done nothing else than with the reload alone, so the run is played again without each fault.

use super::checker::{Finding, Harm, Receiver, Story, check};
use super::exemptions::cause_of;
use super::run::observe;
use super::script::Script;
use super::setup::Setup;
use crate::engine::tests::world::Skew;

/// Returns true if the harm also occurs with one fault fewer, and is then no fault of tocsin's.
pub(super) fn spares_direct_pushes(finding: &Finding<'_>) -> bool {
    let Story { script, source, receiver, .. } = finding.story;
    let firing = finding.story.firing_before(finding.at);
    let window = firing.start..script.ending;
    let is_same = |other: &&Finding<'_>| {
        (other.harm, other.story.receiver) == (finding.harm, receiver)
            && other.story.source.name == source.name
            && other.story.firing_before(other.at) == firing
    };

    let is_tolerated_without = |index: usize, skew: Skew| {
        let mut fewer = Script { setup: Setup { skew, ..script.setup }, ..script.clone() };
        fewer.episodes.remove(index);
        let observed = observe(&fewer);
        let story = Story::new(&fewer, &observed, source, receiver);
        (finding.harm == Harm::FalseResolve && story.closes_on_both_paths(firing))
            || check(&fewer, &observed).iter().filter(is_same).any(|it| cause_of(it).is_some())
    };
    let is_escaped = match finding.harm {
        Harm::LostPage => finding.story.at(Receiver::Pager).direct.page_in(&window).is_some(),
        harm => harm == Harm::FalseResolve,
    };
    // A slow clock hides a resolve too.
    let is_tolerated = |index| {
        [script.setup.skew, Skew::None].into_iter().any(|it| is_tolerated_without(index, it))
    };
    is_escaped && script.episodes.len() > 1 && (0..script.episodes.len()).any(is_tolerated)
}
