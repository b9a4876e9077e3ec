//! Cost limits for untrusted regexes.

use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, Hir, HirKind};
use regex_syntax::utf8::Utf8Sequences;

use super::error::RegexError;
use super::rewrite::{NEST_LIMIT, Rewritten, rewrite};

/// Enough for about 20 Unicode letter classes.
const STEPS: u64 = 50_000;
/// Enough for the thousands of short regexes of a config file.
const FILE_STEPS: u64 = 250_000;
/// Enough for 2,000 long host names with unescaped dots.
const LIST_STEPS: u64 = 500_000;
/// A dot has 28 steps, so this covers a list of IPv4 addresses.
const LIST_STEPS_PER_TOKEN: u64 = 10;
/// The cost of even the smallest automaton.
const MIN_STEPS: u64 = 80;
const MAX_PATTERN_BYTES: usize = 256 << 10;

/// A larger automaton is compiled only for the lazy DFA, which needs a quarter of the memory.
pub(super) const MAX_PROGRAM_STEPS: u64 = STEPS;

/// The remaining budget, in automaton steps, for all regexes of one request, silence or peer
/// message. A pattern of a dozen characters can have millions of steps. Each costs memory while the
/// regex exists, and time for every character matched.
#[derive(Debug, Clone)]
pub struct RegexBudget {
    steps: u64,
    /// A reserve that a pattern can use only in proportion to its plain text. It admits long lists
    /// of names, but no short pattern that expands.
    list_steps: u64,
    spent: u64,
}

impl Default for RegexBudget {
    fn default() -> Self {
        Self { steps: STEPS, list_steps: LIST_STEPS, spent: 0 }
    }
}

impl RegexBudget {
    /// The budget for all regexes of a config file.
    #[must_use]
    pub fn for_file() -> Self {
        Self { steps: FILE_STEPS, ..Self::default() }
    }

    /// Parses a pattern and charges the effort.
    pub(super) fn parse(&mut self, source: &str) -> Result<Rewritten, RegexError> {
        // A failed attempt may have used the whole budget.
        let left = std::mem::take(&mut self.steps);
        let too_large = || RegexError::too_large(source);
        if source.len() > MAX_PATTERN_BYTES {
            return Err(too_large());
        }
        let rewritten = rewrite(source, left)?;
        self.list_steps =
            self.list_steps.checked_sub(rewritten.plain_tokens).ok_or_else(too_large)?;
        self.steps = left - rewritten.effort;
        self.spent += rewritten.effort + rewritten.plain_tokens;
        Ok(rewritten)
    }

    /// Charges what the automaton costs beyond parsing, and returns its size. Returns `None` if
    /// that exceeds the budget.
    pub(super) fn compile(&mut self, rewritten: &Rewritten) -> Option<u64> {
        if rewritten.literals.is_some() {
            return Some(0);
        }
        let left = std::mem::take(&mut self.steps);
        let steps = steps(
            &ParserBuilder::new().nest_limit(NEST_LIMIT).build().parse(&rewritten.pattern).ok()?,
        );
        let paid = rewritten.effort + rewritten.plain_tokens;
        let due = steps.max(MIN_STEPS).saturating_sub(paid);
        let earned = rewritten.plain_tokens * (LIST_STEPS_PER_TOKEN - 1);
        let from_reserve = due.min(earned).min(self.list_steps);
        self.steps = left.checked_sub(due - from_reserve)?;
        self.list_steps -= from_reserve;
        self.spent += due;
        if steps > MAX_PROGRAM_STEPS {
            self.spent -= steps / 4 * 3;
        }
        Some(steps)
    }

    /// The memory of the regexes so far, in units of about 100 bytes.
    #[must_use]
    pub fn spent(&self) -> u64 {
        self.spent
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
    #[ignore = "slow"]
    fn a_list_of_2000_hosts_fits() {
        let list = |host: fn(u32) -> String| (0..2000).map(host).collect::<Vec<_>>().join("|");
        let long = list(|n| format!("ip-10-20-{}-{n}.eu-central-1.compute.internal:9100", n % 7));
        let addresses = list(|n| format!("10.0.{}.{}", n / 250, n % 250));
        let names = list(|n| format!("web-{n}.prod.example.org"));
        for (source, member) in [
            (long, "ip-10-20-4-1999.eu-central-1.compute.internal:9100"),
            (format!(r"({addresses}):\d+"), "10.0.7.249:9100"),
            (format!("(?i).*({names}).*"), "https://WEB-1999éprod.example.org/health"),
        ] {
            let regex = Regex::untrusted_matcher(&source, &mut RegexBudget::default()).unwrap();
            assert_eq!(regex.try_match(member), Some(true), "{member}");
            assert_eq!(regex.try_match(&member.replace('9', "x")), Some(false), "{member}");
        }
    }

    #[test]
    fn plain_text_is_limited_too() {
        let fits =
            |source: &str| Regex::untrusted_matcher(source, &mut RegexBudget::default()).is_ok();
        assert!(!fits(&"a.".repeat(10_000)));
        let (mut budget, text) = (RegexBudget::default(), "a".repeat(200_000));
        assert_eq!([(); 3].map(|()| Regex::check(&text, &mut budget).is_ok()), [true, true, false]);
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
