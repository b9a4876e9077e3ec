//! Separates the wrapper's flags from the alert's name, its labels and the job.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;

use super::AlertOnFailure;
use super::job::is_label;

const INCLUDE_STDERR: &str = "--include-stderr";
const URL: &str = "--tocsin.url";
/// The name of an alert about a command line that has none.
const UNNAMED: &str = "AlertOnFailureMisused";

impl AlertOnFailure {
    /// Recognizes a command line that runs a job. It must bypass the flag parser, which would drop
    /// the `--`, interpret the job's flags, and fire no alert for a mistake.
    pub(in crate::cli) fn recognize(command_line: &[OsString]) -> Option<Self> {
        let [_, command, words @ ..] = command_line else { return None };
        if command != "alert-on-failure" {
            return None;
        }

        let mut this = Self::default();
        let mut rest = words;
        // The flags stand before the name, or among the labels.
        while let [word, after @ ..] = rest {
            rest = if let Some(after) = this.take_flag(rest) {
                after
            } else if this.arguments.is_empty() && is_flag(word) {
                this.take_unknown_flag(word, after)
            } else if this.arguments.is_empty() && word == "--" && words.len() > rest.len() {
                this.arguments.push(UNNAMED.into());
                break;
            } else if this.arguments.is_empty() || is_label(word) {
                this.arguments.push(word.clone());
                after
            } else {
                break;
            };
        }
        this.arguments.extend_from_slice(rest);

        let is_mistake = this.unknown_flag.is_some() && words.len() > 1;
        if is_mistake && this.arguments.is_empty() {
            this.arguments.push(UNNAMED.into());
        }
        (is_mistake || this.arguments.len() > 1).then_some(this)
    }

    /// Returns the words after the flag, if they start with a known one.
    fn take_flag<'a>(&mut self, words: &'a [OsString]) -> Option<&'a [OsString]> {
        let (word, after) = words.split_first()?;
        let word = word.to_str()?;
        if word == INCLUDE_STDERR {
            self.include_stderr = true;
            return Some(after);
        }

        let (url, after) = match word.strip_prefix(URL)? {
            "" => after.split_first().and_then(|(url, after)| Some((url.to_str()?, after)))?,
            value => (value.strip_prefix('=')?, after),
        };
        // As with TOCSIN_URL, an empty value counts as unset.
        self.url = (!url.is_empty()).then(|| url.to_owned());
        Some(after)
    }

    /// Returns the words after the flag. In `--timeout 5s Name -- job`, those after its value.
    fn take_unknown_flag<'a>(&mut self, flag: &OsString, after: &'a [OsString]) -> &'a [OsString] {
        // The value may be a password.
        let flag = flag.to_string_lossy();
        let (name, value) = flag.split_once('=').map_or((&*flag, None), |it| (it.0, Some(it.1)));
        self.unknown_flag.get_or_insert_with(|| name.to_owned());

        let is_plain = |word: &OsString| !is_flag(word) && !is_label(word) && word != "--";
        match after {
            [first, name, rest @ ..]
                if value.is_none()
                    && is_plain(first)
                    && is_plain(name)
                    && rest.iter().find(|word| !is_label(word)).is_some_and(|it| it == "--") =>
            {
                &after[1..]
            }
            _ => after,
        }
    }
}

fn is_flag(word: &OsString) -> bool {
    word.as_bytes().starts_with(b"-") && word != "--"
}
