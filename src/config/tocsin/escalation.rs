//! `escalations`: rules that notify a second receiver.

use std::time::Duration;

use crate::config::alertmanager::{AlertmanagerFile, Purpose, ReceiverConfig, decode_matchers};
use crate::config::position::Position;
use crate::config::suggest::nearest;
use crate::config::warning::WarningCode;
use crate::config::yaml::{Decode, Fields, Value};
use crate::model::{EscalateWhen, MatcherMode, Matchers};

/// Each flush of a group is compared with all rules of its receiver.
const MAX_RULES: usize = 1_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EscalationConfig {
    /// Receiver names, each once. Like `to`, they need not exist.
    pub from: Vec<String>,
    pub to: String,
    pub when: EscalateWhen,
    /// Zero for `when: acknowledged`.
    pub after: Duration,
    pub matchers: Matchers,
    /// Names that the `alertmanager.yml` defines.
    pub active_time_intervals: Vec<String>,
    /// Never zero. `None` inherits that of the source route.
    pub repeat_interval: Option<Duration>,
    pub position: Position,
}

/// The receivers that rules can name.
pub(super) struct Receivers<'a> {
    pub(super) roots: &'a [&'a AlertmanagerFile],
    pub(super) extra: &'a [ReceiverConfig],
}

pub(super) fn decode_all(
    fields: &mut Fields<'_>,
    mode: MatcherMode,
    receivers: &Receivers<'_>,
) -> Vec<EscalationConfig> {
    let items = fields.items("escalations");
    if items.len() > MAX_RULES {
        fields.error_at_value("escalations", &format!("more than {MAX_RULES} rules"));
        return Vec::new();
    }
    let mut rules: Vec<EscalationConfig> = Vec::new();
    for item in items {
        let Some(rule) = item.fields(|fields| decode(fields, mode, receivers)).flatten() else {
            continue;
        };
        if let Some(other) = rules.iter().find(|other| rule.duplicates(other)) {
            let message = format!("duplicate of the rule in line {}", other.position.line());
            item.error_with_help(message, "remove one of them, or give it a longer `after`");
        }
        rules.push(rule);
    }
    rules
}

impl EscalationConfig {
    fn duplicates(&self, other: &Self) -> bool {
        (&self.to, self.when, self.after) == (&other.to, other.when, other.after)
            && self.matchers == other.matchers
            && self.active_time_intervals == other.active_time_intervals
            && self.from.iter().any(|name| other.from.contains(name))
    }
}

fn decode(
    fields: &mut Fields<'_>,
    mode: MatcherMode,
    receivers: &Receivers<'_>,
) -> Option<EscalationConfig> {
    let when = required(fields, "when", "unacknowledged").and_then(|value| decode_when(&value));
    let (after, repeat_interval) = decode_timers(fields, when);
    let to = required(fields, "to", "RECEIVER").and_then(|value| {
        let name = String::decode(&value)?;
        receivers.check_target(&value, &name);
        Some(name)
    });

    let items = required(fields, "from", "[RECEIVER]").map(|value| value.items());
    let mut from: Vec<String> = Vec::new();
    for item in items.iter().flatten() {
        let Some(name) = String::decode(item) else { continue };
        if to.as_ref() == Some(&name) && when != Some(EscalateWhen::Acknowledged) {
            let help = "remove it from `from`, or escalate to another receiver";
            item.error_with_help(format!("{name:?} cannot escalate to itself"), help);
        } else if from.contains(&name) {
            item.error_with_help(format!("{name:?} is listed twice"), "remove one");
        }
        receivers.check_source(item, &name, when);
        from.push(name);
    }
    if items.is_some() && from.is_empty() && !fields.value().has_errors() {
        fields.error_at_value("from", "from needs a receiver; write `from: [oncall]`, for example");
    }

    let matchers = decode_matchers(fields, "matchers", mode);
    let intervals = fields.items("active_time_intervals");
    let intervals = intervals.iter().filter_map(|item| interval_name(item, receivers, &from));
    let active_time_intervals = intervals.collect();
    Some(EscalationConfig {
        active_time_intervals,
        from,
        to: to?,
        when: when?,
        after: after?,
        matchers,
        repeat_interval,
        position: fields.position(),
    })
}

/// Reads `after` and `repeat_interval`.
fn decode_timers(
    fields: &mut Fields<'_>,
    when: Option<EscalateWhen>,
) -> (Option<Duration>, Option<Duration>) {
    if when == Some(EscalateWhen::Acknowledged) {
        for key in ["after", "repeat_interval"] {
            if let Some(value) = fields.non_null(key) {
                let message = format!("{key} does not apply to `when: acknowledged`");
                value.error_with_help(message, "remove it: such a rule notifies once, at once");
            }
        }
        return (Some(Duration::ZERO), None);
    }
    let after = required(fields, "after", "15m").and_then(|value| Duration::decode(&value));
    let repeat_interval = fields.pointer("repeat_interval", None);
    for (key, value) in [("after", after), ("repeat_interval", repeat_interval)] {
        if value == Some(Duration::ZERO) {
            let message = format!("{key} must be above zero; write `{key}: 2m`, for example");
            fields.error_at_value(key, &message);
        }
    }
    (after, repeat_interval)
}

fn interval_name(value: &Value<'_>, receivers: &Receivers<'_>, from: &[String]) -> Option<String> {
    let name = String::decode(value)?;
    if !from.iter().all(|from| receivers.define_interval(from, &name)) {
        let help = "define it under `time_intervals` in the alertmanager.yml, or correct the name";
        value.error_with_help(format!("undefined time interval {name:?}"), help);
    }
    Some(name)
}

fn required<'a>(fields: &mut Fields<'a>, key: &'static str, example: &str) -> Option<Value<'a>> {
    let value = fields.non_null(key);
    if value.is_none() {
        let help = format!("add `{key}: {example}`, for example");
        fields.value().error_with_help(format!("{key} is missing"), help);
    }
    value
}

fn decode_when(value: &Value<'_>) -> Option<EscalateWhen> {
    let text = String::decode(value)?;
    let all = [EscalateWhen::Undelivered, EscalateWhen::Unacknowledged, EscalateWhen::Acknowledged];
    let when = all.into_iter().find(|when| when.as_str() == text);
    if when.is_none() {
        let help = "write `acknowledged`, `undelivered` or `unacknowledged`";
        value.error_with_help(format!("unknown condition {text:?}"), help);
    }
    when
}

impl Receivers<'_> {
    pub(super) fn all(&self) -> impl Iterator<Item = &ReceiverConfig> {
        self.roots.iter().flat_map(|file| &file.receivers).chain(self.extra)
    }

    /// Returns true if each root that routes to the receiver defines the time interval. If none routes
    /// to it, any root's definition will do.
    pub(super) fn define_interval(&self, receiver: &str, name: &str) -> bool {
        let defines = |file: &&AlertmanagerFile| {
            file.mute_time_intervals.iter().chain(&file.time_intervals).any(|it| *it.name == *name)
        };
        self.roots.iter().any(defines)
            && self.roots.iter().filter(|file| file.is_routed(receiver)).all(defines)
    }

    /// Warns if there is no such receiver. That is no error, because a generated
    /// `alertmanager.yml` can lose one at any time.
    fn find(&self, value: &Value<'_>, name: &str, effect: &str) -> Option<&ReceiverConfig> {
        let found = self.all().find(|receiver| receiver.name == name);
        if found.is_none() {
            let fix = match nearest(name, self.all().map(|receiver| receiver.name.as_str())) {
                Some(near) => format!("did you mean {near:?}?"),
                None => "define the receiver, or correct the name".to_owned(),
            };
            value.warn(
                WarningCode::UnknownReceiver,
                format!("unknown receiver {name:?}, so {effect}; {fix}"),
            );
        }
        found
    }

    fn check_target(&self, value: &Value<'_>, name: &str) {
        let receiver = self.find(value, name, "this rule is disabled");
        if receiver.is_some_and(|receiver| receiver.integrations.is_empty()) {
            let message =
                format!("{name:?} has no integrations, so escalations are discarded; add one");
            value.warn(WarningCode::NoEffect, message);
        }
    }

    fn check_source(&self, value: &Value<'_>, name: &str, when: Option<EscalateWhen>) {
        let Some(receiver) = self.find(value, name, "nothing escalates from it") else { return };
        let mut kinds = receiver.integrations.iter().map(|integration| integration.kind);
        if !self.roots.iter().any(|file| file.is_routed(name)) {
            let message = format!(
                "no route uses {name:?}, and escalations do not chain; for a further level, add a \
                 rule from the first receiver with a longer `after`"
            );
            value.warn(WarningCode::NoEffect, message);
        } else if when.is_some_and(|when| when != EscalateWhen::Undelivered)
            && let Some(kind) = kinds.find(|kind| Purpose::of(kind).has_own_acknowledgements())
        {
            let message = format!(
                "{name:?} uses {kind}, whose acknowledgements tocsin cannot see; acknowledge in \
                 tocsin, or use that service's escalation policy instead"
            );
            value.warn(WarningCode::ExternalAcknowledgement, message);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::TocsinFile;

    const ALERTMANAGER: &str = "
global: {slack_api_url: 'http://slack/'}
route: {receiver: oncall, routes: [{receiver: pager}]}
receivers:
- {name: oncall, webhook_configs: [{url: 'http://a/'}]}
- {name: pager, pagerduty_configs: [{routing_key: k}]}
- {name: nobody}
time_intervals: [{name: nights}]";

    /// The rule is in line 5. `lead` is valid only with the `global` of the other file.
    fn parse(rule: &str) -> Result<TocsinFile, String> {
        let text = format!(
            "extra_receivers:\n- {{name: lead, slack_configs: [{{channel: a}}]}}\nescalations:\n\
             - {{from: [oncall], to: lead, when: undelivered, after: 2m}}\n- {{{rule}}}\n"
        );
        parse_text(&text, true)
    }

    fn parse_text(text: &str, with_alertmanager: bool) -> Result<TocsinFile, String> {
        let mode = MatcherMode::default();
        let alertmanager = AlertmanagerFile::parse(Path::new("a.yml"), ALERTMANAGER, mode).unwrap();
        let alertmanager = with_alertmanager.then_some(&alertmanager);
        TocsinFile::parse(Path::new("t.yml"), text, mode, alertmanager)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn errors_name_the_line_and_the_fix() {
        for (rule, expected) in [
            ("from: [pager, oncall], to: lead, when: undelivered, after: 2m", "rule in line 4"),
            ("from: [oncall], to: oncall, when: undelivered, after: 2m", "remove it from `from`"),
            ("from: [pager, pager], to: lead, when: undelivered, after: 2m", "listed twice"),
            ("from: [], to: lead, when: undelivered, after: 2m", "write `from: [oncall]`"),
            ("from: pager, to: lead, when: undelivered, after: 2m", "list"),
            ("to: lead, when: undelivered, after: 2m", "add `from: [RECEIVER]`"),
            ("from: [pager], when: undelivered, after: 2m", "add `to: RECEIVER`"),
            ("from: [pager], to: lead, when: unacked, after: 2m", "or `unacknowledged`"),
            ("from: [pager], to: lead, when: undelivered, after: 0s", "write `after: 2m`"),
            ("from: [pager], to: lead, when: undelivered", "add `after: 15m`"),
            ("from: [pager], to: lead, when: undelivered, after: 2m, matcher: []", "matchers"),
            ("from: [pager], to: lead, when: acknowledged, after: 2m", "notifies once"),
            ("from: [pager], to: lead, when: acknowledged, repeat_interval: 1h", "notifies once"),
            ("from: [pager], to: lead, when: undelivered, after: 2m, repeat_interval: 0s", "zero"),
            (
                "from: [pager], to: lead, when: acknowledged, active_time_intervals: [a]",
                "define it",
            ),
        ] {
            let error = parse(rule).unwrap_err();
            assert!(error.starts_with("t.yml:5:") && error.contains(expected), "{rule}: {error}");
        }
    }

    #[test]
    fn rules_may_differ_only_in_their_time_intervals() {
        let rule = "from: [oncall], to: lead, when: undelivered, after: 2m, repeat_interval: 1h";
        assert!(parse(rule).unwrap_err().contains("duplicate"));
        let file = parse(&format!("{rule}, active_time_intervals: [nights]")).unwrap();
        assert_eq!(file.escalations[1].active_time_intervals, ["nights"]);
        assert_eq!(file.escalations[1].repeat_interval, Some(Duration::from_hours(1)));
    }

    #[test]
    fn rules_that_cannot_work_cause_warnings() {
        for (rule, expected) in [
            ("from: [oncall], to: leed, when: undelivered", &["did you mean \"lead\"?"][..]),
            ("from: [gone], to: lead, when: undelivered", &["[unknown-receiver]"]),
            ("from: [oncall], to: nobody, when: undelivered", &["has no integrations"]),
            ("from: [lead], to: pager, when: undelivered", &["do not chain"]),
            ("from: [pager], to: lead, when: unacknowledged", &["[external-acknowledgement]"]),
            ("from: [pager], to: lead, when: undelivered", &[]),
        ] {
            let file = parse(&format!("{rule}, after: 5m")).unwrap();
            let warnings: Vec<String> =
                file.remarks.warnings.iter().map(ToString::to_string).collect();
            assert_eq!(
                (file.escalations.len(), warnings.len()),
                (2, expected.len()),
                "{warnings:?}"
            );
            for (warning, expected) in warnings.iter().zip(expected) {
                assert!(warning.starts_with("t.yml:5:") && warning.contains(expected), "{warning}");
            }
        }
    }

    #[test]
    fn extra_receivers_and_rules_depend_on_the_alertmanager_yml() {
        let error = parse_text("extra_receivers: [{name: a}, {name: pager}]", true).unwrap_err();
        assert!(error.starts_with("t.yml:1:30:") && error.contains("a.yml:6"), "{error}");
        for text in ["extra_receivers: [{name: a}]", "escalations: [{from: [a]}]"] {
            let error = parse_text(text, false).unwrap_err();
            assert!(
                error.starts_with("t.yml:1:") && error.contains("an alertmanager.yml"),
                "{error}"
            );
        }
        assert!(parse_text("escalations: []", false).is_ok());
    }
}
