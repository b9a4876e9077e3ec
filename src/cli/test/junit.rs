//! Test results as JUnit XML, for CI systems.

use crate::model::printable;
use crate::template::escape_html;

/// The results of one test file.
pub(super) struct Suite {
    pub(super) file: String,
    /// Each test's name and failure messages.
    pub(super) cases: Vec<(String, Vec<String>)>,
}

pub(super) fn xml(suites: &[Suite]) -> String {
    let suites: String = suites.iter().map(suite).collect();
    format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n{suites}</testsuites>\n")
}

fn suite(Suite { file, cases }: &Suite) -> String {
    let file = escaped(file);
    let shown = cases.iter().map(|(name, failures)| {
        let failures = escaped(&failures.join("\n"));
        let failure =
            if failures.is_empty() { failures } else { format!("<failure>{failures}</failure>") };
        format!(
            "    <testcase name=\"{}\" classname=\"{file}\">{failure}</testcase>\n",
            escaped(name)
        )
    });
    let tests = cases.len();
    let shown = shown.collect::<String>();
    let failures = cases.iter().filter(|(_, failures)| !failures.is_empty()).count();
    format!(
        "  <testsuite name=\"{file}\" tests=\"{tests}\" failures=\"{failures}\" \
         errors=\"0\">\n{shown}  </testsuite>\n"
    )
}

/// XML forbids control characters. For everything else HTML's escapes work.
fn escaped(text: &str) -> String {
    String::from_utf8_lossy(&escape_html(printable(text).as_bytes())).into_owned()
}
