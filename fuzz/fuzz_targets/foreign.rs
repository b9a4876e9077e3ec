//! Untrusted strings that get parsed: annotations in a payload, and the filters of a request. They
//! must take little memory and time, so run this with a small `-rss_limit_mb` and `-timeout`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tocsin::config::yaml::reinterpret;
use tocsin::model::{LabelSet, MatcherMode, RegexBudget, printable};

fuzz_target!(|text: &str| {
    let read = serde_json::to_string(&reinterpret(text.to_owned())).expect("JSON");
    assert!(read.len() <= 64 * (text.len() + 1), "{} bytes became {}", text.len(), read.len());

    let mut budget = RegexBudget::default();
    let labels = LabelSet::from_iter([("a", text.repeat(10))]);
    for filter in text.split('&') {
        if let Ok(matcher) = MatcherMode::Fallback.parse_filter(filter, &mut budget) {
            let _passes = matcher.passes_filter(&labels);
        }
    }
    assert!(!printable(text).contains(['\u{1b}', '\u{9b}', '\u{202e}', '\r']));
});
