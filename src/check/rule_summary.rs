//! Takes each alerting rule through the Alertmanagers' routes and the backup's.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use super::common::OWN_RULES;
use super::protection::{Judge, Protection, RuleJudge};
use crate::config::{Config, Purpose};
use crate::engine::Paging;
use crate::model::{LabelSet, Matchers};
use crate::remote::prometheus::{Rule, RuleLabels};

/// The result for all rules. Sets hold rule names unless noted.
#[derive(Debug, Default)]
pub(super) struct RuleSummary {
    pub(super) rules: usize,
    /// How many rules page.
    pub(super) paging: usize,
    pub(super) undetermined: usize,
    pub(super) unprotected: BTreeSet<String>,
    /// Undetermined, and unprotected unless a series or a template adds a label.
    pub(super) doubtful: BTreeSet<String>,
    pub(super) timed: BTreeSet<String>,
    /// Rules that page and cannot be evaluated, each with Prometheus's error.
    pub(super) failing: BTreeSet<(String, String)>,
    /// They must page as written, but Prometheus's relabeling drops them.
    pub(super) dropped: BTreeSet<String>,
    /// They would have to page if their label values were in lower case.
    pub(super) miscased: BTreeSet<String>,
    /// Alertmanager discards them, but without named pagers an outage pages for them.
    pub(super) needless: BTreeSet<String>,
    /// The chat receivers of the rules that must page.
    pub(super) chats: BTreeSet<String>,
    /// The IDs of the Alertmanagers' routes that the rules that must page take.
    pub(super) required_routes: HashSet<Arc<str>>,
    pub(super) users: UserRules,
}

/// What the rules other than tocsin's own show. Only they are evidence that the setup is right.
#[derive(Debug, Default)]
pub(super) struct UserRules {
    /// How many page, whether or not the backup would get them.
    pub(super) paging: usize,
    pub(super) protected: usize,
    /// How many of the protected ones Prometheus can evaluate.
    pub(super) working: usize,
    /// The undetermined ones, as in `DiskFull (its severity is a template)`.
    pub(super) undetermined: BTreeSet<String>,
    pub(super) must_page: usize,
    /// How many of those that must page may reach a pager.
    pub(super) routed: usize,
}

impl RuleSummary {
    /// `relabels` tells whether tocsin applies the `config`'s `prometheus.yml` to pushed alerts.
    pub(super) fn new(judge: Judge<'_>, rules: &[Rule], config: &Config, relabels: bool) -> Self {
        let file = config.prometheus.as_deref();
        let rule_judge = RuleJudge::new(judge.paging, file);
        let mut summary = Self { rules: rules.len(), ..Self::default() };
        for rule in rules {
            if let Some(labels) = rule.stored_labels(file.filter(|_| relabels)) {
                summary.add(judge, &rule_judge, rule, &labels);
            } else if rule.labels.is_none() && judge.paging.must_page(&rule.written) {
                summary.dropped.insert(rule.name.clone());
            }
        }
        summary
    }

    fn add(&mut self, judge: Judge<'_>, rules: &RuleJudge<'_>, rule: &Rule, labels: &RuleLabels) {
        let (name, known) = (&rule.name, &labels.known);
        let flags = judge.paging.flags();
        let protection = judge.protection(known);
        let spread = rules.spread(known);
        let is_determined = judge.is_determined(known, protection, &spread);
        let pages = matches!(
            protection,
            Protection::Protected | Protection::Timed | Protection::Unprotected
        );
        if !is_determined {
            self.undetermined += 1;
        } else if pages {
            self.paging += 1;
        }

        let must_page = judge.paging.must_page(known);
        match protection {
            Protection::Unprotected if is_determined => self.unprotected.extend([name.clone()]),
            Protection::Unprotected => self.doubtful.extend([name.clone()]),
            // Each `--delivery.must-page` has its own warning.
            Protection::Timed if !must_page => self.timed.extend([name.clone()]),
            _ => {}
        }

        let error = rule.repeated_error();
        if pages && let Some(error) = error {
            self.failing.insert((name.clone(), error.to_owned()));
        }

        if must_page {
            self.add_must_page(judge, known);
        } else if flags.must_page.iter().any(|it| matches_in_lower_case(it, known)) {
            self.miscased.insert(name.clone());
        } else if !flags.pagers.are_followed()
            && is_discarded(judge.paging, known)
            && matches!(judge.in_backup(known), Protection::Protected | Protection::Timed)
        {
            self.needless.insert(name.clone());
        }

        // tocsin's own rules do not show that the user's alerts are protected.
        if name.starts_with(OWN_RULES) {
            return;
        }

        self.users.paging += usize::from(judge.paging.of(known).may_page());
        if matches!(protection, Protection::Protected | Protection::Timed) {
            self.users.protected += 1;
            self.users.working += usize::from(error.is_none());
        }
        if !is_determined {
            self.users.undetermined.insert(match labels.templated.first() {
                Some(label) => format!("{name} (its {label} is a template)"),
                None => name.clone(),
            });
        }
        self.users.must_page += usize::from(must_page);
        self.users.routed += usize::from(must_page && spread.may_reach_pager);
    }

    fn add_must_page(&mut self, judge: Judge<'_>, known: &LabelSet) {
        let paging = judge.paging;
        for entry in paging.entries() {
            let Some(received) = entry.receives(known) else { continue };
            for plan in entry.plans() {
                for index in plan.routes.matching(&received) {
                    self.required_routes
                        .extend(plan.routes.get(index).map(|it| Arc::clone(&it.id)));
                    let integrations = plan.integrations_of(index);
                    let chats = integrations.filter(|id| Purpose::of(&id.kind) == Purpose::Chat);
                    self.chats.extend(chats.map(|id| format!("{} ({})", id.receiver, id.kind)));
                }
            }
        }
    }
}

/// Lower case must not satisfy a matcher such as `alertname!="Alive"`, which excludes on purpose.
fn matches_in_lower_case(selector: &Matchers, labels: &LabelSet) -> bool {
    selector.iter().all(|matcher| {
        let lower = labels.get(matcher.name()).unwrap_or_default().to_lowercase();
        matcher.matches(labels) || (matcher.kind().is_positive() && matcher.matches_value(&lower))
    })
}

/// Returns true if the Alertmanagers receive the alert, and route it to no integration.
fn is_discarded(paging: &Paging, labels: &LabelSet) -> bool {
    let mut notifies = Vec::new();
    for entry in paging.entries() {
        let Some(received) = entry.receives(labels) else { continue };
        for plan in entry.plans() {
            let routes = plan.routes.matching(&received).into_iter();
            notifies.extend(routes.map(|route| plan.integrations_of(route).next().is_some()));
        }
    }
    !notifies.is_empty() && !notifies.contains(&true)
}
