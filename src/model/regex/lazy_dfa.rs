//! Time-limited matching of large untrusted regexes against long strings.
//!
//! The `regex` crate never gives up, and can take one step per state and character: a minute for
//! 50,000 states and 64 KiB. This lazy DFA builds states on demand in a fixed-size cache, and gives
//! up after a few milliseconds when the cache is full. Ordinary patterns rarely fill it.

use std::sync::OnceLock;

use regex_automata::Input;
use regex_automata::hybrid::dfa::DFA;
use regex_automata::nfa::thompson;
use regex_automata::util::syntax;

use super::rewrite::NEST_LIMIT;

/// The memory limit for one compiled regex, in bytes.
pub(super) const SIZE_LIMIT: usize = 32 << 20;

/// The work (states times characters, about 20ms) from which the lazy DFA is used.
pub(super) const MAX_WORK: u64 = 1_000_000;

/// The size of the state cache, in bytes.
const CACHE_BYTES: usize = 256 << 10;

/// A lazy DFA that is compiled on first use.
#[derive(Default)]
pub(super) struct LazyDfa(OnceLock<Option<Box<DFA>>>);

impl LazyDfa {
    /// Compiles `pattern`, unless that has been done. Returns `None` if it is too large.
    pub(super) fn compiled(&self, pattern: &str) -> Option<&DFA> {
        self.0.get_or_init(|| build(pattern)).as_deref()
    }

    /// Whether `text` matches `pattern`, which must be the same in every call. Returns `None` if
    /// the search gives up.
    pub(super) fn is_match(&self, pattern: &str, text: &str) -> Option<bool> {
        let automaton = self.compiled(pattern)?;
        // A new cache every time, so that the result does not depend on earlier searches.
        let mut cache = automaton.create_cache();
        let found = automaton.try_search_fwd(&mut cache, &Input::new(text).earliest(true));
        found.ok().map(|found| found.is_some())
    }
}

fn build(pattern: &str) -> Option<Box<DFA>> {
    let limits = DFA::config()
        .cache_capacity(CACHE_BYTES)
        .skip_cache_capacity_check(true)
        .minimum_cache_clear_count(Some(0));
    DFA::builder()
        .configure(limits)
        .syntax(syntax::Config::new().nest_limit(NEST_LIMIT))
        .thompson(thompson::Config::new().nfa_size_limit(Some(SIZE_LIMIT)))
        .build(pattern)
        .map(Box::new)
        .ok()
}

#[cfg(test)]
mod tests {
    use super::super::{Regex, RegexBudget};

    #[test]
    fn matching_a_long_string_is_cheap_or_gives_up() {
        // Random letters, so that each needs new states.
        let mut state = 1_u32;
        let text: String = (0..60_000)
            .map(|_| {
                state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                ["a", "b", "c"][(state >> 16) as usize % 3]
            })
            .collect();
        let try_match = |source: &str, text: &str| {
            Regex::untrusted_matcher(source, &mut RegexBudget::default()).unwrap().try_match(text)
        };
        let worst = format!("{}d.*", ".*a[abc]{990}".repeat(20));
        assert_eq!(try_match(&worst, &text), None);
        assert_eq!(try_match(&worst, "abc"), Some(false));
        for (source, found) in [(".*ab.*ca.*", true), (".*disk.*", false), ("a.*|b.*|c.*", true)] {
            assert_eq!(try_match(source, &text), Some(found), "{source}");
        }
        // Each branch has only one anchor.
        assert_eq!(try_match("x)|(c*b+a*", &format!("{text}cba")), Some(true));
    }
}
