//! What regular expressions may cost that come from outside.

use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, Hir, HirKind};
use regex_syntax::utf8::Utf8Sequences;

use super::RegexError;
use super::translate::{NEST_LIMIT, Translation, translate};

/// Some hundred host names, or a word that may stand anywhere; 20 letters of any script.
const STEPS: u64 = 50_000;
/// Thousands of short expressions: a whole configuration file.
const STEPS_OF_FILE: u64 = 250_000;
/// What the smallest automaton costs.
const LEAST: u64 = 80;
/// The longest expression, in bytes.
const MOST_TEXT: usize = 64 << 10;

/// What the expressions of one request, one silence or one message of a peer may cost together, in steps of the automaton
/// that they become. An expression of a dozen characters can have millions, and each costs memory for good and time for
/// every character that is matched.
#[derive(Debug, Clone)]
pub struct Allowance(u64);

impl Default for Allowance {
    fn default() -> Self {
        Self(STEPS)
    }
}

impl Allowance {
    /// For all expressions of a configuration file.
    #[must_use]
    pub fn of_file() -> Self {
        Self(STEPS_OF_FILE)
    }

    /// Reads an expression, and takes the effort off.
    pub(super) fn read(&mut self, source: &str) -> Result<Translation, RegexError> {
        // Who fails may have used all.
        let left = std::mem::take(&mut self.0);
        if source.len() > MOST_TEXT {
            return Err(RegexError::too_large(source));
        }
        let translated = translate(source, left)?;
        self.0 = left - translated.effort;
        Ok(translated)
    }

    /// Takes off what the automaton of an expression costs beyond reading it, and gives its steps; `None` if too little is left.
    pub(super) fn compile(&mut self, translated: &Translation) -> Option<u64> {
        if translated.texts.is_some() {
            return Some(0);
        }
        let left = std::mem::take(&mut self.0);
        let steps = steps(
            &ParserBuilder::new().nest_limit(NEST_LIMIT).build().parse(&translated.pattern).ok()?,
        );
        self.0 = left.checked_sub(steps.max(LEAST).saturating_sub(translated.effort))?;
        Some(steps)
    }

    /// What is gone of one that began as the default.
    #[must_use]
    pub fn spent(&self) -> u64 {
        STEPS.saturating_sub(self.0)
    }
}

/// About how many steps the automaton has.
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
    fn what_takes_long_to_read_is_too_large() {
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
            let error = Regex::check(&slow, &mut Allowance::default()).unwrap_err();
            assert!(error.to_string().contains("expression too large"), "{error}");
        }
        assert!(
            Regex::from_outside(r"(?i)[\s\S]*disk[^/]+\S\pL[\s\S]*", &mut Allowance::default())
                .is_ok()
        );
    }

    #[test]
    fn expressions_share_what_there_is() {
        let hosts: Vec<String> =
            (0..500).map(|number| format!("host-{number}.example.org:9100")).collect();
        for fits in [&hosts.join("|"), ".*disk.*", r"(?i)[a-z\d]+-\w{1,50}", r"\pL{10}"] {
            assert!(Regex::from_outside(fits, &mut Allowance::default()).is_ok(), "{fits}");
        }
        for too_large in [r"\pL{450}", "(a{100}){10}(b{100}){10}.{1000}.{1000}.{1000}"] {
            let error = Regex::from_outside(too_large, &mut Allowance::default()).unwrap_err();
            assert!(error.to_string().contains("expression too large"), "{error}");
        }
        let mut allowance = Allowance::default();
        let taken = (0..100)
            .take_while(|_| Regex::from_outside(r"\pL{10}", &mut allowance).is_ok())
            .count();
        assert!((1..10).contains(&taken), "{taken}");
    }
}
