//! What can be known about the labels of a rule's alerts before any has fired.

use std::collections::BTreeSet;

use crate::config::{PrometheusConfig, RelabelConfigs};
use crate::model::{LabelSet, LabelSetBuilder, RelabelAction, RelabelConfig, relabel_builder};

/// Stands in for a templated value during relabeling, so that it follows its label's name.
const TEMPLATED: &str = "\0";

/// The labels of a rule's alerts. Any label that is in neither set may come from a series.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RuleLabels {
    /// The labels that all its alerts have.
    pub(crate) known: LabelSet,
    /// The labels whose value comes from a template, or from relabeling an unknown label.
    pub(crate) templated: BTreeSet<String>,
    /// Whether relabeling drops some of the alerts, depending on unknown labels.
    pub(crate) may_be_dropped: bool,
}

impl RuleLabels {
    /// The labels as the rule file has them.
    pub(super) fn written<'a>(
        name: &str,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        let mut all = LabelSetBuilder::new(&LabelSet::default());
        for (label, value) in labels {
            all.set(label, if value.contains("{{") { TEMPLATED } else { value });
        }
        all.set("alertname", name);
        Self::from_builder(&all, false)
    }

    /// Applies the external labels and the global relabeling. `None` if that drops all the alerts.
    pub(crate) fn relabel(self, config: &PrometheusConfig) -> Option<Self> {
        self.apply(&config.external_labels, &config.alerting.alert_relabel_configs)
    }

    /// Returns true if these relabeling rules drop none of the alerts.
    pub(super) fn is_kept_by(&self, configs: &RelabelConfigs) -> bool {
        self.apply(&LabelSet::default(), configs).is_some_and(|labels| !labels.may_be_dropped)
    }

    fn apply(&self, external_labels: &LabelSet, configs: &RelabelConfigs) -> Option<Self> {
        use RelabelAction::{Drop, DropEqual, Keep, KeepEqual, LabelMap};
        let mut labels = LabelSetBuilder::new(external_labels);
        for (name, value) in &self.known {
            labels.set(name, value);
        }
        for name in &self.templated {
            labels.set(name, TEMPLATED);
        }

        let mut may_be_dropped = self.may_be_dropped;
        // A `labelmap` with a variable `replacement` is assumed to overwrite no static label.
        for (config, rule) in configs.configured().0.iter().zip(configs.rules()) {
            match config.action {
                // Any label of a series may be copied to this name.
                Some(LabelMap) if !config.replacement.contains('$') => {
                    labels.set(&config.replacement, TEMPLATED);
                }
                _ if reads_only_known_labels(config, &labels) => {
                    if relabel_builder(std::slice::from_ref(rule), &mut labels).is_some() {
                        return None;
                    }
                }
                Some(Keep | Drop | KeepEqual | DropEqual) => may_be_dropped = true,
                _ => labels.set(&config.target_label, TEMPLATED),
            }
        }

        Some(Self::from_builder(&labels, may_be_dropped))
    }

    fn from_builder(labels: &LabelSetBuilder, may_be_dropped: bool) -> Self {
        let templated = labels.iter().filter(|(_, value)| *value == TEMPLATED);
        Self {
            known: labels.iter().filter(|(_, value)| *value != TEMPLATED).collect(),
            templated: templated.map(|(name, _)| name.to_owned()).collect(),
            may_be_dropped,
        }
    }
}

/// Returns true if a label's template prints the sample's value. A condition on the value only
/// chooses among a few strings, such as severities.
pub(super) fn prints_value(template: &str) -> bool {
    // This misses a value that passes through a template variable, and a series label that keeps
    // changing.
    template.split("{{").skip(1).any(|rest| {
        let action = rest.split("}}").next().unwrap_or_default();
        let words =
            Vec::from_iter(action.split(|it: char| it.is_whitespace() || "()|".contains(it)));
        let has_any = |wanted: &[&str]| words.iter().any(|word| wanted.contains(word));
        has_any(&["$value", ".Value", "$.Value"]) && !has_any(&["if", ":="])
    })
}

fn reads_only_known_labels(config: &RelabelConfig, labels: &LabelSetBuilder) -> bool {
    let is_known = |name: &str| labels.get(name).is_some_and(|value| value != TEMPLATED);
    let reads_target =
        matches!(config.action, Some(RelabelAction::KeepEqual | RelabelAction::DropEqual));
    if reads_target && !is_known(&config.target_label) {
        return false;
    }
    config.source_labels.iter().flatten().all(|name| is_known(name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::settings::Settings;
    use super::*;
    use crate::model::format_label_set;

    /// The labels of a rule with `severity: warning` and a templated `team`, after `relabeling`.
    fn relabeled(relabeling: &str) -> String {
        let yaml = format!(
            "global: {{external_labels: {{site: $eu, team: all}}}}\n\
             alerting: {{alert_relabel_configs: [{{separator: ';', {relabeling}}}]}}"
        );
        let settings = Settings::from_status(json!({ "yaml": yaml })).unwrap();
        let written = [("severity", "warning"), ("team", "{{ $labels.owner }}")];
        let Some(labels) = RuleLabels::written("A", written.into_iter()).relabel(&settings.config)
        else {
            return "dropped".to_owned();
        };
        let mark = if labels.may_be_dropped { "?" } else { "" };
        let templated = Vec::from_iter(labels.templated).join(",");
        format!("{}{mark} {templated}", format_label_set(&labels.known))
    }

    #[test]
    fn relabeling_makes_unknown_what_depends_on_an_unknown_label() {
        for (relabeling, expected) in [
            (
                "source_labels: [site], target_label: severity, replacement: critical",
                r#"{alertname="A", severity="critical", site="$eu"} team"#,
            ),
            (
                "source_labels: [team], target_label: severity, replacement: critical",
                r#"{alertname="A", site="$eu"} severity,team"#,
            ),
            (
                "source_labels: [site], target_label: site",
                r#"{alertname="A", severity="warning"} team"#,
            ),
            ("source_labels: [severity], regex: warning, action: drop", "dropped"),
            (
                "source_labels: [team], regex: db, action: drop",
                r#"{alertname="A", severity="warning", site="$eu"}? team"#,
            ),
            (
                "regex: team, replacement: $1, action: labeldrop",
                r#"{alertname="A", severity="warning", site="$eu"} "#,
            ),
        ] {
            assert_eq!(relabeled(relabeling), expected, "{relabeling}");
        }
    }

    #[test]
    fn only_an_action_that_prints_the_value_counts() {
        for template in [
            "{{$value}}",
            "{{- .Value|humanize -}}",
            r#"at {{ (printf "%.1f" $value) }}%"#,
            "{{ if $labels.a }}{{ $value }}{{ end }}",
        ] {
            assert!(prints_value(template), "{template}");
        }
        for template in [
            "$value {{ $labels.Value }} $value",
            "{{ if gt $value 9.0 }}critical{{ else if gt $value 5.0 }}warning{{ end }}",
            "{{ $high := gt $value 9.0 }}{{ $high }}",
        ] {
            assert!(!prints_value(template), "{template}");
        }
    }

    #[test]
    fn a_labelmap_hides_only_the_labels_that_it_writes() {
        assert_eq!(
            relabeled("regex: 'x_.*', replacement: site, action: labelmap"),
            r#"{alertname="A", severity="warning"} site,team"#
        );
        assert_eq!(
            relabeled("regex: '(site|team)', replacement: x_$1, action: labelmap"),
            r#"{alertname="A", severity="warning", site="$eu", x_site="$eu"} team,x_team"#
        );
    }
}
