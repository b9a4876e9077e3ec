//! Matchers and their regexes: parsing never panics, and parsed matchers survive a round trip.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tocsin::model::{LabelSet, MatcherMode, Regex, Replacement};

fuzz_target!(|input: &str| {
    for mode in [MatcherMode::Classic, MatcherMode::Fallback, MatcherMode::Utf8Strict] {
        let Ok(parsed) = mode.parse_list(input) else { continue };
        let labels = LabelSet::from_iter([("a", input)]);
        let _matched = parsed.value.matches(&labels);
        // A matcher with an empty name prints in a form that does not parse.
        if parsed.value.iter().any(|matcher| matcher.name().is_empty()) {
            continue;
        }
        let printed = parsed.value.to_string();
        let again = mode.parse_list(&printed);
        assert_eq!(again.map(|parsed| parsed.value), Ok(parsed.value), "{printed}");
    }
    if let Ok(regex) = Regex::relabel(input) {
        let template = Replacement::new(input, &regex);
        let _replaced = regex.replace_all(input, &template, 1 << 20);
        assert_eq!(regex.source(), input);
    }
});
