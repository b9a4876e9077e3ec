//! Silences that are expensive to match.

use std::time::Duration;

use super::sim::{START, Sim, plan, root, secs, sent, silence_matcher};
use crate::engine::WorkBudget;
use crate::model::Silence;

/// About 40ms, at 20ns per step.
const LONGEST_STEP: u64 = 2_000_000;

/// 10,000 cheap silences and 21 expensive ones, one of which matches `c`.
fn sim() -> Sim {
    let mut definition = plan(vec![root(&["name"])]);
    definition.routes[0].group_wait = Some(secs(0));
    let mut sim = Sim::new(definition);
    let silence = |matcher: &str| Silence {
        matcher_sets: vec![vec![silence_matcher(matcher)]].into(),
        starts_at: START,
        ends_at: START + secs(3600),
        updated_at: START,
        ..Silence::default()
    };
    let cheap = silence("team!=db");
    let patterns = (0..20).map(|number| format!("v=~.*a[abc]{{{}}}d.*", 970 + number));
    let slow: Vec<Silence> =
        patterns.chain(["v=~.*a[abc]{600}.*-c".to_owned()]).map(|text| silence(&text)).collect();
    for (number, silence) in std::iter::repeat_n(&cheap, 10_000).chain(&slow).enumerate() {
        let silence = Silence { id: number.to_string().into(), ..silence.clone() };
        assert!(sim.engine.delivery.silences.merge(silence, START + secs(7200), START));
    }
    sim.checkpoint();
    sim.compare_slowly(WorkBudget::default());
    sim
}

#[test]
#[ignore = "slow"]
fn a_group_waits_for_expensive_matching_without_blocking_others() {
    let mut sim = sim();
    for name in ["a", "b", "c", "d"] {
        let long = format!("{}-{name}", "abc".repeat(230));
        sim.fire(&[("name", name), ("team", "db"), ("v", &long)]);
    }
    assert_eq!(sim.take_sent(), []);
    let mut known = sim.engine.delivery.silences.matches.steps;
    let mut steps = 0;
    while let Some(due) = sim.next_due().filter(|due| *due < START + secs(5)) {
        sim.advance(due.since(sim.now));
        let done = sim.engine.delivery.silences.matches.steps;
        assert!(done - known <= LONGEST_STEP, "{}", done - known);
        steps += u64::from(done > known);
        known = done;
        if steps == 10 {
            sim.fire(&[("name", "plain"), ("team", "db")]);
            assert_eq!(sim.sent.last().map(|sent| sent.at), Some(sim.now), "it is not delayed");
        }
    }
    assert!(steps > 40, "{steps}");
    let mut names: Vec<Vec<String>> = sim.sent.iter().map(|sent| sent.names()).collect();
    names.sort();
    assert_eq!(names, [["a"], ["b"], ["d"], ["plain"]], "one is silenced");
    assert!(sim.sent.iter().all(|sent| sent.at < START + secs(2)));

    let mut recovered = sim.recovered();
    recovered.poll(sim.now);
    assert!(recovered.snapshot().into_bytes() == sim.engine.snapshot().into_bytes());
}

#[test]
fn a_group_that_waits_during_a_crash_is_notified_after_the_restart() {
    let mut sim = sim();
    let long = "abc".repeat(230);
    sim.fire(&[("name", "a"), ("team", "db"), ("v", &long)]);
    sim.advance(Duration::from_millis(15));
    sim.kill();
    sim.advance(secs(2));
    assert_eq!(sim.take_sent(), [sent(0, &["a"])]);
}

/// Pseudo-random letters, which keep many states of a regex alive.
fn letters(count: usize) -> String {
    let mut state = 1_u32;
    let mut next = || {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        ["a", "b", "c"][(state >> 16) as usize % 3]
    };
    (0..count).map(|_| next()).collect()
}

#[test]
#[ignore = "slow"]
fn the_worst_patterns_keep_every_step_short() {
    let mut sim = sim();
    let worst = [
        (".*a[abc]{990}".repeat(20) + "d.*", 50),
        (".*a[abc]{990}d.*".to_owned(), 990),
        (".*a[abc]{990}d.*".to_owned(), 60_000),
        (r"((a?){100}){10}x".to_owned(), 450),
        ("[abc]?".repeat(1000) + "x", 450),
    ];
    for (number, (pattern, _)) in worst.iter().enumerate() {
        let mut silence = Silence {
            id: format!("worst-{number}").into(),
            ends_at: START + secs(3600),
            ..Silence::default()
        };
        silence.matcher_sets = vec![vec![silence_matcher(&format!("v=~{pattern}"))]].into();
        assert!(sim.engine.delivery.silences.merge(silence, START + secs(7200), START));
    }
    for (name, (_, length)) in ["a", "b", "c", "d", "e"].into_iter().zip(&worst) {
        sim.fire(&[("name", name), ("team", "db"), ("v", &letters(*length))]);
    }
    while let Some(due) = sim.next_due().filter(|due| *due < START + secs(60)) {
        let before = sim.engine.delivery.silences.matches.steps;
        sim.advance(due.since(sim.now));
        let spent = sim.engine.delivery.silences.matches.steps - before;
        assert!(spent <= LONGEST_STEP, "{spent}");
    }
    assert_eq!(sim.sent.len(), 5);
}
