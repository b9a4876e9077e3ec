//! Cost limits for untrusted regexes.

use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, Hir, HirKind};
use regex_syntax::utf8::Utf8Sequences;

use super::error::RegexError;
use super::rewrite::{NEST_LIMIT, Rewritten, rewrite};

/// Enough for several hundred host names, or for about 20 Unicode letter classes.
const STEPS: u64 = 50_000;
/// Enough for the thousands of short regexes of a config file.
const FILE_STEPS: u64 = 250_000;
/// The cost of even the smallest automaton.
const MIN_STEPS: u64 = 80;
const MAX_PATTERN_BYTES: usize = 64 << 10;

/// The remaining budget, in automaton steps, for all regexes of one request, silence or peer
/// message. A pattern of a dozen characters can have millions of steps. Each costs memory while the
/// regex exists, and time for every character matched.
#[derive(Debug, Clone)]
pub struct RegexBudget(u64);

impl Default for RegexBudget {
    fn default() -> Self {
        Self(STEPS)
    }
}

impl RegexBudget {
    /// The budget for all regexes of a config file.
    #[must_use]
    pub fn for_file() -> Self {
        Self(FILE_STEPS)
    }

    /// Parses a pattern and charges the effort.
    pub(super) fn parse(&mut self, source: &str) -> Result<Rewritten, RegexError> {
        // A failed attempt may have used the whole budget.
        let left = std::mem::take(&mut self.0);
        if source.len() > MAX_PATTERN_BYTES {
            return Err(RegexError::too_large(source));
        }
        let rewritten = rewrite(source, left)?;
        self.0 = left - rewritten.effort;
        Ok(rewritten)
    }

    /// Charges what the automaton costs beyond parsing, and returns its size. Returns `None` if
    /// that exceeds the budget.
    pub(super) fn compile(&mut self, rewritten: &Rewritten) -> Option<u64> {
        if rewritten.literals.is_some() {
            return Some(0);
        }
        let left = std::mem::take(&mut self.0);
        let steps = steps(
            &ParserBuilder::new().nest_limit(NEST_LIMIT).build().parse(&rewritten.pattern).ok()?,
        );
        self.0 = left.checked_sub(steps.max(MIN_STEPS).saturating_sub(rewritten.effort))?;
        Some(steps)
    }

    /// How much of a default budget has been used.
    #[must_use]
    pub fn spent(&self) -> u64 {
        STEPS.saturating_sub(self.0)
    }
}

/// Estimates the size of the automaton.
fn steps(expression: &Hir) -> u64 {
    let inner = match expression.kind() {
        HirKind::Empty | HirKind::Look(_) => 0,
        HirKind::Literal(literal) => literal.0.len() as u64,
        HirKind::Class(Class::Unicode(class)) => {
            let sequences =
                class.iter().flat_map(|range| Utf8Sequences::new(range.start(), range.end()));
            sequences.map(|sequence| sequence.len() as u64).sum()
        }
        HirKind::Class(Class::Bytes(class)) => class.ranges().len() as u64,
        HirKind::Repetition(repetition) => {
            let copies = repetition.max.unwrap_or(repetition.min).max(1);
            steps(&repetition.sub).saturating_mul(u64::from(copies))
        }
        HirKind::Capture(capture) => steps(&capture.sub),
        HirKind::Concat(parts) | HirKind::Alternation(parts) => {
            parts.iter().map(steps).fold(0, u64::saturating_add)
        }
    };
    inner.saturating_add(1)
}

#[cfg(test)]
mod tests {
    use super::super::Regex;
    use super::*;

    #[test]
    fn patterns_that_are_slow_to_parse_are_rejected() {
        let folded = |class: &str| format!("(?i){}", class.repeat(10));
        let ranges: String = ('\u{1000}'..).step_by(2).take(10_000).collect();
        let texts = format!("(?:{}{})", "(?:a|b)".repeat(8), "x".repeat(200));
        for slow in [
            r"\pL{0}".repeat(5000),
            folded("[ -\u{10ffff}]"),
            folded(r"\P{Any}"),
            folded(r"[^\W]"),
            format!("[{ranges}]"),
            format!("[{}a]", "[:".repeat(20_000)),
            texts.repeat(100),
        ] {
            let error = Regex::check(&slow, &mut RegexBudget::default()).unwrap_err();
            assert!(error.to_string().contains("expression too large"), "{error}");
        }
        assert!(
            Regex::untrusted_matcher(
                r"(?i)[\s\S]*disk[^/]+\S\pL[\s\S]*",
                &mut RegexBudget::default()
            )
            .is_ok()
        );
    }

    #[test]
    fn regexes_share_one_budget() {
        let hosts: Vec<String> =
            (0..500).map(|number| format!("host-{number}.example.org:9100")).collect();
        for fits in [&hosts.join("|"), ".*disk.*", r"(?i)[a-z\d]+-\w{1,50}", r"\pL{10}"] {
            assert!(Regex::untrusted_matcher(fits, &mut RegexBudget::default()).is_ok(), "{fits}");
        }
        for too_large in [r"\pL{450}", "(a{100}){10}(b{100}){10}.{1000}.{1000}.{1000}"] {
            let error =
                Regex::untrusted_matcher(too_large, &mut RegexBudget::default()).unwrap_err();
            assert!(error.to_string().contains("expression too large"), "{error}");
        }
        let mut budget = RegexBudget::default();
        let accepted = (0..100)
            .take_while(|_| Regex::untrusted_matcher(r"\pL{10}", &mut budget).is_ok())
            .count();
        assert!((1..10).contains(&accepted), "{accepted}");
    }
}
