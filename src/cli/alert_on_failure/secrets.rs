//! Keeps passwords out of the alert.

use std::sync::LazyLock;

use regex::Regex;

/// A variable whose name contains one of these probably holds a secret.
const WORDS: [&str; 3] = ["PASSW", "SECRET", "TOKEN"];

pub(super) fn is_secret(name: &str) -> bool {
    WORDS.iter().any(|word| name.contains(word))
}

/// Hides the rest of a line that assigns a secret. `timeout 1h PGPASSWORD=x job` prints the
/// password in its error.
pub(super) fn redact(text: &str) -> String {
    static ASSIGNMENT: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(&format!("((?:{})[A-Z0-9_]*=).*", WORDS.join("|"))).expect("a valid regex")
    });
    ASSIGNMENT.replace_all(text, "${1}<secret>").into_owned()
}
