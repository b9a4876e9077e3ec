//! The causes of harm that no sender could prevent. Each is recognized from the script.

use super::checker::Finding;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    BrokenPager,
}

pub(super) fn cause_of(finding: &Finding<'_>) -> Option<Cause> {
    use crate::engine::tests::world::Part;
    let story = &finding.story;
    let has_broken_pager =
        story.script.episodes.iter().any(|it| it.disturbance.part() == Part::Pager);
    (has_broken_pager && story.script.setup.own != super::setup::Own::Backup)
        .then_some(Cause::BrokenPager)
}
