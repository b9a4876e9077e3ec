//! The checkers object when what the receivers got is falsified.

use super::checker::Totals;
use super::run::Run;
use super::told::check_incidents;
use super::verdict::{Objection, Violation};
use crate::engine::tests::confirm::site::{Setup, config, quiet_site};
use crate::engine::tests::sim::{Answer, secs};
use crate::engine::tests::world::{MINUTE, STEP};
use crate::model::PageOutcome::{BackupPaged, Paged};

/// An alert fires for this time, long after a restart that must excuse nothing.
fn fired(answer: Answer, seconds: u64) -> Run {
    let mut run = Run::new(quiet_site(Setup::Log, &config("slack"), answer), &["a"]);
    run.world.restart_alertmanagers();
    run.wait(3 * MINUTE);
    run.world.fire("a");
    run.wait(seconds);
    run.world.resolve("a");
    assert_eq!(check_answers(&mut run), Ok(()));
    run
}

fn check_answers(run: &mut Run) -> Result<(), Objection> {
    for _ in 0..3 * MINUTE / STEP {
        run.step();
        run.answers.check(&mut run.world)?;
    }
    Ok(())
}

#[track_caller]
fn assert_objects(objections: impl IntoIterator<Item = Objection>, kind: Violation) {
    let objections = Vec::from_iter(objections);
    assert!(matches!(&objections[..], [only] if only.kind == kind), "{objections:?}");
}

#[test]
fn an_erased_or_needless_page_is_noticed() {
    let mut calm = fired(Answer::Ok, 2 * MINUTE);
    calm.world.alertmanagers.iter_mut().for_each(|it| it.sim.sent.clear());
    assert_objects(check_answers(&mut calm).err(), Violation::Untrue(Paged));

    let (mut calm, mut broken) = (fired(Answer::Ok, 2 * MINUTE), fired(Answer::Refuse, 2 * MINUTE));
    calm.world.sidecar.sent = std::mem::take(&mut broken.world.sidecar.sent);
    assert_objects(check_answers(&mut broken).err(), Violation::Untrue(BackupPaged));
    assert_objects(check_answers(&mut calm).err(), Violation::DoubtedWithoutFault);
}

#[test]
fn an_erased_needless_unresolved_or_reopened_pages_missed_is_noticed() {
    let totals = &mut Totals::default();
    let [mut calm, mut broken] = [Answer::Ok, Answer::Refuse].map(|answer| {
        let mut run = fired(answer, 50);
        run.wait(4 * MINUTE);
        assert_eq!(run.check_told(totals), []);
        run
    });
    broken.world.sidecar.advance(secs(70 * MINUTE));

    let mut sent = std::mem::take(&mut broken.world.sidecar.pages_missed);
    calm.world.sidecar.pages_missed.clone_from(&sent);
    assert_objects(broken.check_told(totals), Violation::LostAndUntold);
    assert_objects(calm.check_told(totals), Violation::NamedWithoutFault);

    assert_eq!(check_incidents(&sent), Ok(()));
    assert_objects(check_incidents(&sent[..1]).err(), Violation::UnresolvedPagesMissed);
    sent.push(sent[0].clone());
    sent[2].at = broken.world.now();
    assert_objects(check_incidents(&sent).err(), Violation::RepeatedPagesMissed);
}
