//! The Coverage link: whether the fallback routes the alerts that must page, and whether the
//! Alertmanagers do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::routes::{Class, cases};
use super::verdict::{Finding, list};
use crate::config::Config;
use crate::daemon::confirm::Summary;
use crate::daemon::prometheus::{Rule, SILENT_ALERT};
use crate::engine::Plan;
use crate::model::{LabelSet, Matchers, Regex, format_label_set};

const CHAT: [&str; 8] =
    ["slack", "discord", "msteams", "msteamsv2", "mattermost", "rocketchat", "webex", "hipchat"];

/// A received alert for each selector that has matched one. This is a stored format.
pub(super) type Examples = BTreeMap<String, BTreeMap<String, String>>;

pub(super) struct Coverage<'a> {
    pub(super) fallback: &'a Plan,
    pub(super) config: &'a Config,
    pub(super) must_page: &'a [Matchers],
    pub(super) confirm_only: Option<&'a Regex>,
    pub(super) confirmation: Option<&'a Summary>,
    /// `None` without `--prometheus.url`.
    pub(super) rules: Option<&'a Result<Arc<[Rule]>, String>>,
    /// Whether tocsin applies its `prometheus.yml` to the labels that Prometheus sends.
    pub(super) relabels: bool,
    /// The labels of `RuleEngineSilent`.
    pub(super) silent: LabelSet,
}

impl Coverage<'_> {
    /// `received` is a sample of the stored alerts.
    pub(super) fn findings(&self, received: &[LabelSet], examples: &mut Examples) -> Vec<Finding> {
        let rules = self.rule_labels();
        let mut findings = self.matches(&rules, received, examples);
        findings.extend(self.must_page.iter().filter_map(|selector| self.gap(selector)));
        if !self.is_routed(&self.silent) {
            findings.push(Finding::failed(
                format!(
                    "the fallback does not route {}, so a dead Prometheus may page no one",
                    format_label_set(&self.silent)
                ),
                &format!("Add a route for alertname=\"{SILENT_ALERT}\" to the fallback's pager."),
            ));
        }
        findings.extend(self.near_misses(&rules));
        if let Some(Err(error)) = self.rules {
            findings.push(Finding::unknown(format!("the rules are unknown: {error}"), ""));
        }
        findings.extend(self.confirmation.iter().flat_map(|summary| self.audit(summary, &rules)));
        findings
    }

    /// Each rule's name and the labels that tocsin stores for its alerts.
    fn rule_labels(&self) -> Vec<(&str, LabelSet)> {
        let rules = self.rules.into_iter().flatten().flat_map(|rules| rules.iter());
        let stored = rules.filter_map(|rule| {
            let sent = rule.labels.clone()?;
            let file = self.config.prometheus.as_deref().filter(|_| self.relabels);
            let stored = if let Some(file) = file { sent.relabel(file)? } else { sent };
            Some((rule.name.as_str(), stored.known))
        });
        stored.collect()
    }

    /// Warns about the rules that look as if they must page, but never will.
    fn near_misses(&self, rules: &[(&str, LabelSet)]) -> impl Iterator<Item = Finding> {
        let all = self.rules.into_iter().flatten().flat_map(|rules| rules.iter());
        let dropped = all.filter(|rule| rule.labels.is_none() && self.must_page(&rule.written));
        let miscased = rules.iter().filter(|(_, labels)| {
            let lower =
                || labels.iter().map(|(name, value)| (name, value.to_lowercase())).collect();
            !self.must_page(labels) && self.must_page(&lower())
        });
        let warnings = [
            (
                list(dropped.map(|rule| rule.name.clone())),
                "Prometheus's alert_relabel_configs drop",
                "Correct them, unless these alerts should reach no one.",
            ),
            (
                list(miscased.map(|(name, _)| (*name).to_owned())),
                "only a label value's case keeps these from paging:",
                "Write it as in --delivery.must-page.",
            ),
        ];
        let found = warnings.into_iter().filter(|(names, ..)| !names.is_empty());
        found.map(|(names, what, fix)| Finding::warning(format!("{what} {names}"), fix))
    }

    fn is_routed(&self, labels: &LabelSet) -> bool {
        let mut routes = self.fallback.routes.matching(labels).into_iter();
        routes.any(|route| self.fallback.has_pager(route, None))
    }

    fn must_page(&self, known: &LabelSet) -> bool {
        let class = Class { known, assumed: &[] };
        self.must_page.iter().any(|selector| class.matches(selector) == Some(true))
    }

    /// Shows that the selectors, or else the fallback's routes, select something that exists.
    fn matches(
        &self,
        rules: &[(&str, LabelSet)],
        received: &[LabelSet],
        examples: &mut Examples,
    ) -> Vec<Finding> {
        let old = std::mem::take(examples);
        let mut selects = |key: String, is_selected: &dyn Fn(&LabelSet) -> bool| {
            let stored = old.get(&key).map(|labels| labels.iter().collect::<LabelSet>());
            let found = stored.iter().chain(received).find(|labels| is_selected(labels));
            let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
            examples.extend(found.map(|labels| (key, labels.iter().map(owned).collect())));
            found.is_some() || rules.iter().any(|(_, labels)| is_selected(labels))
        };
        if self.must_page.is_empty() {
            let fix = "Check the matchers in the fallback's routes, and set --delivery.must-page.";
            return vec![if selects(String::new(), &|labels| self.is_routed(labels)) {
                Finding::warning(
                    "an alert that Alertmanager misroutes, or that the fallback does not route, pages no one",
                    "Name the alerts that must page with --delivery.must-page.",
                )
            } else if matches!(self.rules, Some(Ok(_))) {
                Finding::failed("the fallback routes no rule or received alert to a pager", fix)
            } else {
                Finding::unknown("the fallback has routed no received alert to a pager", fix)
            }];
        }
        let unmatched: Vec<String> = (self.must_page.iter())
            .filter(|selector| !selects(selector.to_string(), &|labels| selector.matches(labels)))
            .map(ToString::to_string)
            .collect();
        let are_all_unmatched = unmatched.len() == self.must_page.len();
        let problem = (!unmatched.is_empty()).then(|| {
            let message = format!("no rule or received alert matches {}", list(unmatched));
            let fix = "Correct --delivery.must-page, or the labels of your rules.";
            match self.rules {
                _ if !are_all_unmatched => Finding::warning(message, fix),
                Some(Ok(_)) => Finding::failed(message, fix),
                _ => Finding::unknown(message, "tocsin needs --prometheus.url to see the rules."),
            }
        });
        let count = rules.iter().filter(|(_, labels)| self.must_page(labels)).count();
        let passed = Finding::ok(match self.rules {
            Some(Ok(all)) => format!("{count} of {} rules must page", all.len()),
            _ => "received alerts match --delivery.must-page".to_owned(),
        });
        problem.into_iter().chain((!are_all_unmatched).then_some(passed)).collect()
    }

    /// Fails if some alert of this selector would reach no integration of the fallback.
    fn gap(&self, selector: &Matchers) -> Option<Finding> {
        let (plan, cases) = (self.fallback, cases(selector));
        let find_miss = |is_wanted: &dyn Fn(usize) -> bool| {
            let class = |known| Class { known, assumed: selector.as_slice() };
            cases.iter().find_map(|known| class(known).reach(plan, is_wanted).miss)
        };
        let Some(miss) = find_miss(&|route| plan.has_pager(route, None)) else {
            let is_always_open = |route: usize| {
                plan.routes.get(route).map(|route| &route.options).is_some_and(|options| {
                    options.mute_time_intervals.is_empty()
                        && options.active_time_intervals.is_empty()
                })
            };
            find_miss(&|route| plan.has_pager(route, None) && is_always_open(route))?;
            let message = format!("time intervals can mute {selector} in the fallback");
            return Some(Finding::warning(message, ""));
        };
        let route = plan.routes.get(miss)?;
        let place =
            if miss == 0 { "root route".into() } else { format!("route {}", route.matchers) };
        let receiver = &route.options.receiver;
        Some(Finding::failed(
            format!(
                "an alert with {selector} can end at the fallback's {place}, whose receiver \
                 {receiver:?} has no integrations"
            ),
            "Give the fallback a first route with the same matchers as --delivery.must-page.",
        ))
    }

    /// Warns about the alerts that must page and that the Alertmanagers route to no pager.
    fn audit(&self, summary: &Summary, rules: &[(&str, LabelSet)]) -> Vec<Finding> {
        let mut findings = Vec::new();
        if summary.counts.misrouted > 0 {
            let count = summary.counts.misrouted;
            let message = format!("Alertmanager routes {count} of the firing alerts to no pager");
            findings.push(Finding::warning(message, "See `tocsin explain`."));
        }
        let mut entries =
            self.config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
        // With relabeling in an entry, its Alertmanagers receive other labels than these.
        if summary.excludes_all || entries.any(|it| !it.alert_relabel_configs.rules().is_empty()) {
            return findings;
        }
        let (mut misrouted, mut discarded, mut chats) = (Vec::new(), 0, BTreeSet::new());
        for (name, known) in rules.iter().filter(|(_, labels)| self.must_page(labels)) {
            let routes = summary.plans.iter().flat_map(|plan| {
                let reach = Class { known, assumed: &[] }.reach(plan, &|_| true);
                reach.routes.into_iter().map(move |route| (&**plan, route))
            });
            let routes: Vec<(&Plan, usize)> = routes.collect();
            let discards = routes.iter().filter(|(plan, route)| plan.discards(*route)).count();
            let receivers: BTreeSet<_> = routes.iter().filter_map(receiver_of).collect();
            if routes.iter().any(|(plan, route)| plan.has_pager(*route, self.confirm_only)) {
                chats.extend(receivers.into_iter().filter(|(_, has_chat)| *has_chat));
            } else if discards == 0 && !routes.is_empty() {
                let receivers = list(receivers.into_iter().map(|(receiver, _)| receiver));
                misrouted.push(format!("{name} only to {receivers}"));
            } else if discards > 0 && discards == routes.len() {
                discarded += 1;
            }
        }
        if !misrouted.is_empty() {
            let fix = match self.confirm_only {
                Some(_) => "That does not match --delivery.confirm-only. Correct it or the routes.",
                None => "Route these rules to a pager.",
            };
            findings.push(Finding::warning(format!("Alertmanager sends {}", list(misrouted)), fix));
        }
        if discarded > 0 {
            findings.push(Finding::ok(format!("Alertmanager deliberately discards {discarded}")));
        }
        if self.confirm_only.is_none() && !chats.is_empty() {
            let chats = list(chats.into_iter().map(|(receiver, _)| receiver));
            let fix = "Name your pagers with --delivery.confirm-only, such as '.*/pagerduty'.";
            findings.push(Finding::warning(format!("chat counts as a pager: {chats}"), fix));
        }
        findings
    }
}

/// A route's receiver as in `chat (slack)`, and whether it has a chat integration.
fn receiver_of((plan, route): &(&Plan, usize)) -> Option<(String, bool)> {
    let receiver = plan.receiver(&plan.routes.get(*route)?.options.receiver)?;
    let kinds: BTreeSet<&str> = receiver.integrations.iter().map(|(id, _)| &*id.kind).collect();
    let has_chat = CHAT.iter().any(|kind| kinds.contains(kind));
    let kinds =
        if kinds.is_empty() { "no integrations".into() } else { Vec::from_iter(kinds).join(", ") };
    Some((format!("{} ({kinds})", receiver.name), has_chat))
}
