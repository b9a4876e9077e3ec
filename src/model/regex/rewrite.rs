//! Rewrites RE2 syntax for the `regex` crate, token by token.
//!
//! There is no syntax tree and no recursion. Output is only appended, and each open group keeps a
//! summary of its contents that is enough to enforce the limits.

use std::fmt::Write as _;
use std::mem;

use super::class::write_char;
use super::error::{ErrorKind, RegexError};
use super::lexer::{Lexer, MAX_COUNT, Repeat, Token};
use super::literals::Literals;

/// The nesting limit for the crate's parser, which does not recurse. [`MAX_DEPTH`] protects its
/// compiler, which does.
pub(super) const NEST_LIMIT: u32 = u32::MAX;
/// How deeply captures, alternations, concatenations and repetitions may nest.
const MAX_DEPTH: u32 = 250;
/// The size after expanding counts at which Go rejects a pattern.
const MAX_SIZE: u64 = 3_355_443;
/// How many bytes of memory count as one unit of effort.
const BYTES_PER_EFFORT: usize = 100;

#[derive(Debug)]
pub(super) struct Rewritten {
    /// The pattern in the crate's syntax. Its groups are unnamed, because RE2's names may repeat.
    pub(super) pattern: String,
    /// Group names by group number; empty for unnamed groups.
    pub(super) names: Vec<String>,
    /// Every string that matches, if there are few and the pattern spells them out.
    pub(super) literals: Option<Vec<String>>,
    /// The estimated cost of parsing, here and in the crate, in units of about 0.5µs or 100 bytes.
    /// It excludes [`Self::plain_tokens`], which cost one unit each.
    pub(super) effort: u64,
    /// The number of literal characters, dots and bars, which are all that a list of names needs.
    pub(super) plain_tokens: u64,
}

/// Rewrites `source`. It is rejected as too large as soon as the effort exceeds `max_effort`.
pub(super) fn rewrite(source: &str, max_effort: u64) -> Result<Rewritten, RegexError> {
    let mut lexer = Lexer::new(source, max_effort);
    let mut rewriter = Rewriter { source, names: vec![String::new()], ..Rewriter::default() };
    // Where the previous token starts, if it is a repetition operator.
    let mut previous_repeat = None;
    loop {
        let start = lexer.position();
        let Some(token) = lexer.next_token()? else { return rewriter.finish(max_effort) };
        let is_repeat = matches!(token, Token::Repeat(_));
        if is_repeat && let Some(previous) = previous_repeat {
            return Err(ErrorKind::DoubleRepetition.at(lexer.since(previous)));
        }
        previous_repeat = is_repeat.then_some(start);
        rewriter.push(token, lexer.since(start))?;
        if rewriter.effort > max_effort {
            return Err(RegexError::too_large(source));
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Flags {
    ignore_case: bool,
    multi_line: bool,
    dot_matches_newline: bool,
    swap_greed: bool,
    /// The state of `i` in the output. It is the only flag that the crate sees, and is written
    /// just before the next operand, because the crate rejects `a(?i)*`.
    output_ignores_case: bool,
}

impl Flags {
    fn apply(&mut self, letters: &str) {
        let (on, off) = letters.split_once('-').unwrap_or((letters, ""));
        for (letter, flag) in [
            ('i', &mut self.ignore_case),
            ('m', &mut self.multi_line),
            ('s', &mut self.dot_matches_newline),
            ('U', &mut self.swap_greed),
        ] {
            *flag = (*flag || on.contains(letter)) && !off.contains(letter);
        }
    }
}

/// What the limits need to know about a part of a pattern.
#[derive(Debug, Clone, Copy, Default)]
struct Extent {
    depth: u32,
    /// The number of characters and operators after expanding counts.
    size: u64,
    /// The largest product of nested counts.
    copies: u32,
}

impl Extent {
    const SINGLE: Self = Self { depth: 0, size: 1, copies: 1 };

    fn repeated(self, Repeat { min, max, .. }: Repeat) -> Self {
        let count = max.unwrap_or_else(|| min.max(1));
        let choices = max.map_or(1, |max| max - min);
        Self {
            depth: self.depth + 1,
            size: self.size.saturating_mul(count.into()).saturating_add(choices.into()),
            copies: self.copies.max(1) * count,
        }
    }
}

/// The operands of a concatenation or the branches of an alternation.
#[derive(Debug, Default)]
struct Siblings {
    count: usize,
    earlier: Extent,
    /// Kept apart, because a repetition operator may still apply to it.
    last: Option<Extent>,
}

impl Siblings {
    fn push(&mut self, extent: Extent) {
        self.earlier = self.side_by_side();
        self.last = Some(extent);
        self.count += 1;
    }

    fn side_by_side(&self) -> Extent {
        let last = self.last.unwrap_or_default();
        Extent {
            depth: self.earlier.depth.max(last.depth),
            size: self.earlier.size.saturating_add(last.size),
            copies: self.earlier.copies.max(last.copies),
        }
    }

    fn combined(&self) -> Extent {
        let extent = self.side_by_side();
        Extent { depth: extent.depth + u32::from(self.count > 1), ..extent }
    }
}

/// An open group, or the whole pattern.
#[derive(Debug)]
struct Scope {
    flags: Flags,
    captures: bool,
    branches: Siblings,
    operands: Siblings,
    /// What the finished branches match; `None` if that cannot be enumerated.
    branch_literals: Option<Literals>,
    /// What the current branch matches before `pending_text`.
    prefix_literals: Option<Literals>,
    /// The trailing literal characters, which are appended to all prefixes in one step.
    pending_text: String,
}

impl Default for Scope {
    fn default() -> Self {
        Self {
            flags: Flags::default(),
            captures: false,
            branches: Siblings::default(),
            operands: Siblings::default(),
            branch_literals: Some(Literals::default()),
            prefix_literals: Some(Literals::text(String::new())),
            pending_text: String::new(),
        }
    }
}

#[derive(Default)]
struct Rewriter<'a> {
    source: &'a str,
    pattern: String,
    names: Vec<String>,
    effort: u64,
    plain_tokens: u64,
    scope: Scope,
    outer_scopes: Vec<Scope>,
}

impl Rewriter<'_> {
    fn push(&mut self, token: Token<'_>, text: &str) -> Result<(), RegexError> {
        let flags = self.scope.flags;
        match token {
            Token::Char(c) => self.literal(c),
            Token::Quoted(text) => text.chars().for_each(|c| self.literal(c)),
            Token::Class(class) => {
                self.operand("", None);
                self.effort += class.effort(flags.ignore_case);
                class.write(&mut self.pattern);
            }
            Token::Dot => {
                self.operand("", None);
                self.write_plain(if flags.dot_matches_newline { "(?s:.)" } else { "." });
            }
            Token::Caret if flags.multi_line => self.operand("(?m:^)", None),
            Token::Dollar if flags.multi_line => self.operand("(?m:$)", None),
            Token::Caret | Token::TextStart => self.operand("^", Some(Literals::text_start())),
            Token::Dollar | Token::TextEnd => self.operand("$", Some(Literals::text_end())),
            Token::WordBoundary { negated: false } => self.operand(r"(?-u:\b)", None),
            Token::WordBoundary { negated: true } => self.operand(r"(?-u:\B)", None),
            Token::Repeat(repeat) => self.repeat(repeat, text)?,
            Token::Bar => {
                self.end_branch();
                self.write_plain("|");
            }
            Token::OpenCapture(name) => {
                self.names.push(name.to_owned());
                self.open(true);
            }
            Token::Open(letters) => {
                self.open(false);
                self.scope.flags.apply(letters);
            }
            Token::SetFlags(letters) => self.scope.flags.apply(letters),
            Token::Close => self.close()?,
        }
        Ok(())
    }

    fn write(&mut self, syntax: &str) {
        self.effort += u64::from(!syntax.is_empty());
        self.pattern.push_str(syntax);
    }

    fn write_plain(&mut self, syntax: &str) {
        self.plain_tokens += 1;
        self.pattern.push_str(syntax);
    }

    fn begin_operand(&mut self) {
        let flags = &mut self.scope.flags;
        if mem::replace(&mut flags.output_ignores_case, flags.ignore_case) != flags.ignore_case {
            self.pattern.push_str(if flags.ignore_case { "(?i)" } else { "(?-i)" });
        }
        self.scope.operands.push(Extent::SINGLE);
    }

    fn literal(&mut self, c: char) {
        self.begin_operand();
        self.plain_tokens += 1;
        write_char(c, &mut self.pattern);
        if self.scope.flags.ignore_case {
            self.scope.prefix_literals = None;
        } else {
            self.scope.pending_text.push(c);
        }
    }

    fn operand(&mut self, syntax: &str, literals: Option<Literals>) {
        self.begin_operand();
        self.write(syntax);
        self.append_literals(literals);
    }

    /// Extends what the current branch matches by the pending text and then by `next`.
    fn append_literals(&mut self, next: Option<Literals>) {
        let pending = Literals::text(mem::take(&mut self.scope.pending_text));
        let bytes = |scope: &Scope| scope.prefix_literals.as_ref().map_or(0, Literals::bytes);
        let before = bytes(&self.scope);
        let prefixes = self.scope.prefix_literals.take();
        self.scope.prefix_literals =
            prefixes.and_then(|prefixes| prefixes.followed_by(&pending)?.followed_by(&next?));
        self.effort += (bytes(&self.scope).saturating_sub(before) / BYTES_PER_EFFORT) as u64;
    }

    fn repeat(&mut self, repeat: Repeat, text: &str) -> Result<(), RegexError> {
        let operand =
            self.scope.operands.last.ok_or_else(|| ErrorKind::NothingToRepeat.at(text))?;
        let extent = operand.repeated(repeat);
        if extent.copies > MAX_COUNT {
            return Err(ErrorKind::RepetitionCount.at(text));
        }
        self.scope.operands.last = Some(self.within_depth(extent)?);
        self.scope.prefix_literals = None;
        self.effort += 1;
        // Always the counted form, so that a `?` operator cannot be read as a laziness suffix.
        let max = repeat.max.map(|max| max.to_string()).unwrap_or_default();
        let suffix = if repeat.is_lazy == self.scope.flags.swap_greed { "" } else { "?" };
        let _ = write!(self.pattern, "{{{},{max}}}{suffix}", repeat.min);
        Ok(())
    }

    fn open(&mut self, captures: bool) {
        self.write(if captures { "(" } else { "(?:" });
        let inner = Scope { flags: self.scope.flags, captures, ..Scope::default() };
        self.outer_scopes.push(mem::replace(&mut self.scope, inner));
    }

    fn end_branch(&mut self) {
        self.append_literals(Some(Literals::text(String::new())));
        let scope = &mut self.scope;
        scope.branches.push(mem::take(&mut scope.operands).combined());
        let branch = scope.prefix_literals.replace(Literals::text(String::new()));
        let finished = scope.branch_literals.take();
        scope.branch_literals = finished.zip(branch).and_then(|(all, branch)| all.or(branch));
    }

    fn close(&mut self) -> Result<(), RegexError> {
        let outer =
            self.outer_scopes.pop().ok_or_else(|| ErrorKind::UnopenedGroup.at(self.source))?;
        self.end_branch();
        self.write(")");
        let group = mem::replace(&mut self.scope, outer);
        let mut extent = group.branches.combined();
        if group.captures {
            extent.depth += 1;
            extent.size = extent.size.saturating_add(2);
        }
        self.scope.operands.push(self.within_depth(extent)?);
        self.append_literals(group.branch_literals);
        Ok(())
    }

    fn within_depth(&self, extent: Extent) -> Result<Extent, RegexError> {
        if extent.depth > MAX_DEPTH { Err(ErrorKind::TooDeep.at(self.source)) } else { Ok(extent) }
    }

    fn finish(mut self, max_effort: u64) -> Result<Rewritten, RegexError> {
        if !self.outer_scopes.is_empty() {
            return Err(ErrorKind::UnclosedGroup.at(self.source));
        }
        self.end_branch();
        if self.scope.branches.combined().size > MAX_SIZE || self.effort > max_effort {
            return Err(RegexError::too_large(self.source));
        }
        let literals = self.scope.branch_literals.and_then(Literals::into_exact);
        let Self { pattern, names, effort, plain_tokens, .. } = self;
        Ok(Rewritten { pattern, names, literals, effort, plain_tokens })
    }
}
