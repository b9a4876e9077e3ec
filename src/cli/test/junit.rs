//! The results as JUnit's XML, which CI systems read.

use crate::model::printable;
use crate::template::escape_html;

/// What became of the tests of a file.
pub(super) struct Suite {
    pub(super) file: String,
    /// Their names, and what was not as they say.
    pub(super) cases: Vec<(String, Vec<String>)>,
}

pub(super) fn xml(suites: &[Suite]) -> String {
    let suites: String = suites.iter().map(suite).collect();
    format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n{suites}</testsuites>\n")
}

fn suite(Suite { file, cases }: &Suite) -> String {
    let file = escaped(file);
    let shown = cases.iter().map(|(name, faults)| {
        let faults = escaped(&faults.join("\n"));
        let failure =
            if faults.is_empty() { faults } else { format!("<failure>{faults}</failure>") };
        format!(
            "    <testcase name=\"{}\" classname=\"{file}\">{failure}</testcase>\n",
            escaped(name)
        )
    });
    let (tests, shown) = (cases.len(), shown.collect::<String>());
    let failures = cases.iter().filter(|(_, faults)| !faults.is_empty()).count();
    format!(
        "  <testsuite name=\"{file}\" tests=\"{tests}\" failures=\"{failures}\" errors=\"0\">\n{shown}  </testsuite>\n"
    )
}

/// XML has no control characters, and for the rest HTML's escapes.
fn escaped(text: &str) -> String {
    String::from_utf8_lossy(&escape_html(printable(text).as_bytes())).into_owned()
}
