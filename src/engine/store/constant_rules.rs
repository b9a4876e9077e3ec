//! Recognizes the alerts of constant rules, such as `vector(1)`.
//!
//! Such a rule always fires, so its likely use is to feed a dead man's switch. Suppose that its
//! rule engine dies at 03:00. tocsin can keep an alert firing for 15m after its `endsAt`, in case
//! its rule engine is restarting. For this alert, the switch would then page 15m late.

use std::collections::BTreeSet;

use serde_json::Value;
use url::form_urlencoded;

use crate::model::Alert;

/// The alert names that only constant rules have, in the rule engine of `--prometheus.url`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConstantRules(BTreeSet<String>);

impl ConstantRules {
    /// Takes each rule's alert name, and whether its expression [`is_constant`].
    pub(crate) fn new<'a>(rules: impl Iterator<Item = (&'a str, bool)>) -> Self {
        let (constant, others): (BTreeSet<_>, BTreeSet<_>) = rules.partition(|rule| rule.1);
        let names = constant.into_iter().filter(|(name, _)| !others.contains(&(*name, false)));
        Self(names.map(|(name, _)| name.to_owned()).collect())
    }

    /// Returns true if the alert's rule is constant. The name decides only if its `generatorURL`
    /// has no expression. The sender does not count, because it is unknown at the first pushes.
    pub(in crate::engine) fn produce(&self, alert: &Alert) -> bool {
        links_to_constant(&alert.generator_url).unwrap_or_else(|| self.0.contains(alert.name()))
    }
}

/// Returns true if the expression has only numbers, operators and `vector()`. Its rule engine has
/// already checked the syntax.
pub(crate) fn is_constant(expression: &str) -> bool {
    let bare = expression.replace("vector(", "(");
    let is_separator = |it: char| it.is_whitespace() || "()+-*/%^<>=!".contains(it);
    let mut words = bare.split(is_separator).filter(|word| !word.is_empty()).peekable();

    // `1e+06` has been split at its sign.
    let is_number = |word: &str| {
        !word.starts_with(char::is_alphabetic) && word.trim_end_matches('e').parse::<f64>().is_ok()
    };
    words.peek().is_some()
        && words.all(|word| is_number(word) || ["bool", "and", "or", "unless"].contains(&word))
}

/// `None` if the link has no expression.
fn links_to_constant(url: &str) -> Option<bool> {
    let (_, query) = url.split_once('?')?;
    // This runs for each pushed alert, and most expressions start with a metric or another function.
    if let Some(start) = query.strip_prefix("g0.expr=")
        && start.starts_with(char::is_alphabetic)
        && !start.starts_with("vector")
    {
        return Some(false);
    }

    let (name, value) = form_urlencoded::parse(query.as_bytes()).next()?;
    match &*name {
        // Prometheus and Thanos
        "g0.expr" => Some(is_constant(&value)),
        // Loki
        "left" => {
            let pane: Value = serde_json::from_str(&value).ok()?;
            pane["queries"][0]["expr"].as_str().map(is_constant)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{LabelSet, Timestamp};

    #[test]
    fn an_expression_is_constant_unless_it_reads_data_or_the_time() {
        for expression in [
            "1",
            "vector(1)",
            "vector(1) > 0",
            "(vector(1.000000) > 0)",
            "vector(-.5) < bool 1e+06 or vector(2 * 3)\n",
        ] {
            assert!(is_constant(expression), "{expression}");
        }
        for expression in [
            "",
            "up",
            "inf",
            "vector > 0",
            "bitvector(1)",
            "vector(time()) > 0",
            "1 - up",
            "vector(1) unless up",
            r#"{job="1"}"#,
            "1.cpu.load",
        ] {
            assert!(!is_constant(expression), "{expression}");
        }
    }

    #[test]
    fn the_link_decides_and_otherwise_the_polled_rules_of_that_name() {
        let polled = [("Beat", true), ("Mixed", true), ("Mixed", false)];
        let rules = ConstantRules::new(polled.into_iter());
        let loki = |expression: &str| {
            let pane = format!(r#"{{"queries":[{{"expr":"{expression}","queryType":"range"}}]}}"#);
            format!(
                "/explore?left={}",
                String::from_iter(form_urlencoded::byte_serialize(pane.as_bytes()))
            )
        };
        let vmalert = "http://vm/vmalert/alert?group_id=1&alert_id=2";

        for (name, link, expected) in [
            ("A", "http://p/graph?g0.expr=vector%281%29+%3E+0&g0.tab=1", true),
            ("A", "http://p/graph?g0.expr=1&g0.tab=1", true),
            ("Beat", "http://p/graph?g0.expr=up&g0.tab=1", false),
            ("A", &loki(r"(vector(1.000000) \u003e 0)"), true),
            ("Beat", &loki(r#"rate({job=\"a\"}[1m])"#), false),
            ("Beat", vmalert, true),
            ("Beat", "", true),
            ("Mixed", vmalert, false),
            ("A", vmalert, false),
        ] {
            let labels = LabelSet::from_iter([("alertname", name)]);
            let alert =
                Alert { generator_url: link.into(), ..Alert::ended(labels, Timestamp::ZERO) };
            assert_eq!(rules.produce(&alert), expected, "{name} {link}");
        }
    }
}
