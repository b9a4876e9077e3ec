//! The store of silences.

use std::time::Duration;

use super::sim::{START as NOW, labels, secs, silence_matcher};
use crate::engine::{Options, Root, SilenceError, SilenceQuery, Silences};
use crate::model::{AlertId, MatchType, Silence, SilenceMatcher, SilenceState, Timestamp};

fn silence(matchers: &[&str], starts: i64, ends: i64) -> Silence {
    Silence {
        matcher_sets: vec![matchers.iter().map(|text| silence_matcher(text)).collect()].into(),
        starts_at: after(starts),
        ends_at: after(ends),
        created_by: "me".to_owned(),
        comment: "why".to_owned(),
        ..Silence::default()
    }
}

fn after(seconds: i64) -> Timestamp {
    if seconds < 0 {
        NOW - secs(seconds.unsigned_abs())
    } else {
        NOW + secs(seconds.unsigned_abs())
    }
}

/// Merges a silence as if a peer had created it.
fn merged(silences: &mut Silences, id: &str, starts: i64, ends: i64) {
    let other =
        Silence { id: id.into(), updated_at: after(-9000), ..silence(&["a=b"], starts, ends) };
    assert!(silences.merge(other, after(ends) + secs(3600), NOW));
}

fn set(
    silences: &mut Silences,
    silence: Silence,
    new_id: &str,
) -> Result<Vec<String>, SilenceError> {
    let change = silences.set(silence, new_id.into(), NOW, &Options::default())?;
    assert!(change.changed.iter().all(|version| silences.get(&version.id) == Some(version)));
    Ok(std::iter::once(&change.id)
        .chain(change.changed.iter().map(|silence| &silence.id))
        .map(ToString::to_string)
        .collect())
}

#[test]
fn states_include_both_bounds() {
    let silence = silence(&["a=b"], 10, 20);
    let states = [9, 10, 20, 21].map(|at| silence.state_at(after(at)));
    use SilenceState::{Active, Expired, Pending};
    assert_eq!(states, [Pending, Active, Active, Expired]);
    assert_eq!(silence.api_state_at(after(20)), Expired, "as API v2 shows it");
}

#[test]
fn validation_errors_match_alertmanagers() {
    let valid = silence(&["a=b"], 0, 10);
    let with = |matchers: &[(&str, MatchType, &str)]| Silence {
        matcher_sets: vec![
            matchers
                .iter()
                .map(|(name, kind, value)| SilenceMatcher {
                    kind: *kind,
                    name: (*name).into(),
                    value: (*value).into(),
                })
                .collect(),
        ]
        .into(),
        ..valid.clone()
    };
    use MatchType::{Equal, NotEqual, Regex};
    let cases = [
        (valid.clone(), ""),
        (
            Silence { matcher_sets: vec![].into(), ..valid.clone() },
            "at least one matcher set required",
        ),
        (Silence { matcher_sets: vec![vec![]].into(), ..valid.clone() }, "matcher set 0 is empty"),
        (
            with(&[("a", Equal, "b"), ("", Equal, "x")]),
            "invalid label matcher 1 in set 0: invalid label name \"\"",
        ),
        (
            with(&[("a", Regex, "(")]),
            "invalid label matcher 0 in set 0: invalid regular expression \"(\": error parsing regexp: \
             missing closing ): `(`",
        ),
        (
            with(&[("a", Equal, ""), ("b", Regex, ".*")]),
            "matcher set 0: at least one matcher must not match the empty string",
        ),
        (with(&[("a", NotEqual, "x")]), ""),
        (with(&[("a", Regex, "x")]), ""),
    ];
    for (silence, expected) in cases {
        let error = silence.validate(NOW, false).err().unwrap_or_default();
        assert_eq!(
            error.strip_prefix("invalid silence: ").unwrap_or(&error),
            expected,
            "{silence:?}"
        );
    }
    let unicode = with(&[("größe", Equal, "b")]);
    assert_eq!(unicode.validate(NOW, false), Ok(()));
    assert!(unicode.validate(NOW, true).unwrap_err().contains("invalid label name"));
    let error = |starts, ends| silence(&["a=b"], starts, ends).validate(NOW, false).unwrap_err();
    assert_eq!(error(5, 5), "Failed to create silence: start time must be before end time");
    assert_eq!(error(-5, -1), "Failed to create silence: end time can't be in the past");
}

#[test]
fn an_edit_that_needs_a_new_id_ends_the_old_silence_and_starts_now() {
    let mut silences = Silences::default();
    merged(&mut silences, "running", -40, 500);
    merged(&mut silences, "over", -40, -20);
    let edit = |id: &str| Silence { id: id.into(), ..silence(&["a=c"], -40, 500) };
    assert_eq!(set(&mut silences, edit("running"), "x").unwrap(), ["x", "running", "x"]);
    assert_eq!(silences.get("running").unwrap().ends_at, NOW);
    assert_eq!(silences.get("x").unwrap().starts_at, NOW);
    assert_eq!(set(&mut silences, edit("over"), "y").unwrap(), ["y", "y"]);
    assert_eq!(silences.get("over").unwrap().ends_at, after(-20));
    assert_eq!(set(&mut silences, edit("lost"), "z"), Err(SilenceError::NotFound));
}

#[test]
fn an_edit_may_move_a_future_bound_to_exactly_now() {
    let mut silences = Silences::default();
    merged(&mut silences, "running", -40, 500);
    merged(&mut silences, "planned", 200, 500);
    for (id, starts, ends) in [("running", -40, 0), ("planned", 0, 500)] {
        let edit = Silence { id: id.into(), ..silence(&["a=b"], starts, ends) };
        assert_eq!(set(&mut silences, edit, "unused").unwrap(), [id, id]);
    }
}

#[test]
fn an_edit_keeps_the_id_when_alertmanager_does() {
    let same_second = after(-3) + Duration::from_millis(500);
    let (active, pending, expired) = ((-3, 600), (300, 600), (-3, -2));
    // The old start and end, the edit, and whether Alertmanager 0.33.1 returns the same ID.
    let cases = [
        (active, silence(&["a=b"], -3, 600), true),
        (active, silence(&["a=b"], -3, 900), true),
        (active, silence(&["a=b"], -3, 60), true),
        (active, Silence { starts_at: same_second, ..silence(&["a=b"], 0, 600) }, true),
        (active, silence(&["a=b"], -2, 600), false),
        (active, silence(&["a=b"], -4, 600), false),
        (active, silence(&["a=b"], 300, 600), false),
        (active, silence(&["a=c"], -3, 600), false),
        (pending, silence(&["a=b"], 400, 900), true),
        (pending, silence(&["a=b"], 60, 600), true),
        (pending, silence(&["a=b"], -3, 600), false),
        (pending, silence(&["a=c"], 300, 600), false),
        (expired, silence(&["a=b"], -3, 600), false),
    ];
    for (row, ((starts, ends), edit, keeps_id)) in cases.into_iter().enumerate() {
        let mut silences = Silences::default();
        merged(&mut silences, "old", starts, ends);
        let ids = set(&mut silences, Silence { id: "old".into(), ..edit }, "new").unwrap();
        assert_eq!(ids[0] == "old", keeps_id, "row {row}");
    }
}

#[test]
fn a_missing_or_past_start_becomes_now() {
    let mut silences = Silences::default();
    set(&mut silences, Silence { starts_at: Timestamp::ZERO, ..silence(&["a=b"], 0, 10) }, "x")
        .unwrap();
    set(&mut silences, silence(&["a=b"], -100, 10), "y").unwrap();
    set(&mut silences, silence(&["a=b"], 5, 10), "z").unwrap();
    let starts = ["x", "y", "z"].map(|id| silences.get(id).unwrap().starts_at);
    assert_eq!(starts, [NOW, NOW, after(5)]);
    assert_eq!(silences.get("x").unwrap().updated_at, NOW);
}

#[test]
fn expiring_ends_active_and_pending_silences_now() {
    let mut silences = Silences::default();
    merged(&mut silences, "active", -10, 10);
    merged(&mut silences, "pending", 5, 10);
    merged(&mut silences, "expired", -10, -5);
    for (id, changes, bounds) in
        [("active", 1, (-10, 0)), ("pending", 1, (0, 0)), ("expired", 0, (-10, -5))]
    {
        let change = silences.expire(id, NOW, secs(60)).unwrap();
        assert_eq!(change.changed.len(), changes, "{id}");
        let silence = silences.get(id).unwrap();
        assert_eq!(
            (silence.starts_at, silence.ends_at),
            (after(bounds.0), after(bounds.1)),
            "{id}"
        );
    }
    assert_eq!(silences.expire("lost", NOW, secs(60)), Err(SilenceError::NotFound));
}

#[test]
fn the_later_version_wins_whatever_its_source() {
    let mut silences = Silences::default();
    let version = |updated: i64, ends: i64| Silence {
        id: "x".into(),
        updated_at: after(updated),
        ..silence(&["a=b"], -10, ends)
    };
    assert!(silences.merge(version(-5, 10), after(100), NOW));
    assert!(!silences.merge(version(-5, 20), after(100), NOW), "a tie keeps the old version");
    assert!(!silences.merge(version(-6, 20), after(100), NOW));
    assert!(silences.merge(version(-4, 20), after(100), NOW));
    assert!(
        !silences.merge(version(-3, 30), after(-1), NOW),
        "a version past its retention is ignored"
    );
    assert_eq!(silences.get("x").unwrap().ends_at, after(20));
    // A local edit must win even if a peer's clock is ahead.
    assert!(silences.merge(version(5000, 40), after(100), NOW));
    let change = silences.expire("x", NOW, secs(60)).unwrap();
    assert_eq!(change.changed.len(), 1);
    assert_eq!(silences.get("x").unwrap().ends_at, NOW);
}

#[test]
fn limits_count_expired_ones_and_bytes() {
    let options = Options { max_silences: 1, ..Options::default() };
    let mut silences = Silences::default();
    merged(&mut silences, "old", -10, -5);
    let error = silences.set(silence(&["a=b"], 0, 10), "new".into(), NOW, &options).unwrap_err();
    assert_eq!(error.to_string(), "exceeded maximum number of silences: 1 (limit: 1)");
    let options = Options { max_silence_size_bytes: 100, ..Options::default() };
    let mut large = silence(&["a=b"], 0, 10);
    large.comment = "x".repeat(200);
    let error = silences.set(large, "new".into(), NOW, &options).unwrap_err();
    // ID 5, times 3 × 8, creator 4, comment 203, matcher set 10: 246 bytes, with 2 × 3 for framing
    // and the expiry.
    assert!(
        error.to_string().starts_with("silence exceeded maximum size: 2")
            && error.to_string().ends_with(" bytes (limit: 100 bytes)"),
        "{error}"
    );
    assert_eq!(silences.len(), 1, "nothing was changed");
}

#[test]
fn matcher_sets_are_ored_and_matchers_are_anded() {
    let mut silences = Silences::default();
    let mut both = silence(&["a=1", "b=~2.*"], -1, 10);
    both.matcher_sets.push(vec![silence_matcher("c!=3"), silence_matcher("d=4")]);
    set(&mut silences, both, "x").unwrap();
    let mut queries = 0;
    let mut mutes = |pairs: &[(&str, &str)]| {
        let set = labels(pairs);
        queries += 1;
        let muted = silences.muted_by(Root::Main, AlertId(queries), &set, NOW).is_some();
        assert_eq!(silences.muting(&set, NOW).len(), usize::from(muted));
        muted
    };
    assert!(mutes(&[("a", "1"), ("b", "22")]));
    assert!(!mutes(&[("a", "1")]));
    assert!(mutes(&[("d", "4")]));
    assert!(!mutes(&[("d", "4"), ("c", "3")]));
}

#[test]
fn a_silence_that_does_not_compile_is_kept_and_silences_nothing() {
    let mut silences = Silences::default();
    let mut poison = Silence { id: "x".into(), updated_at: NOW, ..silence(&["a=b"], -1, 10) };
    poison.matcher_sets[0].push(SilenceMatcher {
        kind: MatchType::Regex,
        name: "c".into(),
        value: "(".into(),
    });
    assert!(silences.merge(poison, after(100), NOW));
    assert_eq!(silences.compile_errors, 1);
    assert!(silences.muting(&labels(&[("a", "b"), ("c", "(")]), NOW).is_empty());
    assert_eq!(silences.iter().count(), 1);
}

#[test]
fn lists_active_then_pending_then_expired_ones() {
    let mut silences = Silences::default();
    for (id, starts, ends) in [
        ("e1", -9, -5),
        ("e2", -9, -3),
        ("p2", 8, 9),
        ("p1", 5, 20),
        ("a2", -1, 30),
        ("a1", -1, 10),
    ] {
        merged(&mut silences, id, starts, ends);
    }
    let ids = |query: &SilenceQuery| -> Vec<String> {
        silences.query(query, NOW).iter().map(|silence| silence.id.to_string()).collect()
    };
    assert_eq!(ids(&SilenceQuery::default()), ["a1", "a2", "p1", "p2", "e2", "e1"]);
    let pending = SilenceQuery { states: vec![SilenceState::Pending], ..SilenceQuery::default() };
    assert_eq!(ids(&pending), ["p1", "p2"]);
    let matchers = |texts: &[&str]| SilenceQuery {
        matchers: texts.iter().map(|text| silence_matcher(text)).collect(),
        ..SilenceQuery::default()
    };
    assert_eq!(ids(&matchers(&["a=b"])).len(), 6);
    assert_eq!(ids(&matchers(&["a=~b"])), Vec::<String>::new(), "compared as text, not evaluated");
    let by_id =
        SilenceQuery { ids: Some(vec!["e1".into(), "lost".into()]), ..SilenceQuery::default() };
    assert_eq!(ids(&by_id), ["e1"]);
}

#[test]
fn gc_removes_a_silence_and_its_index_entry_after_the_retention() {
    let mut silences = Silences::default();
    merged(&mut silences, "x", -10, 10);
    assert_eq!(silences.gc(after(10) + secs(3600) - Duration::from_nanos(1)), 0);
    assert_eq!(silences.gc(after(10) + secs(3600)), 1);
    assert!(silences.get("x").is_none() && silences.is_empty());
    assert!(silences.muting(&labels(&[("a", "b")]), NOW).is_empty());
}
