//! The audit's result. The field names are those of `tocsin audit --json`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;

use super::command::{self, Suggestion};
use super::options::AuditOptions;
use super::problems::{self, Problem};
use super::read::AuditedSetup;
use crate::daemon::protection::check::{Level, Receiver, Router, RuleAnswer, Watched};
use crate::engine::Paging;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AuditReport {
    pub(crate) prometheus: String,
    /// Their URLs, including those that could not be read.
    pub(crate) alertmanagers: Vec<String>,
    /// Errors first.
    pub(crate) problems: Vec<Problem>,
    /// Those that known labels reach. The likely pagers come first, and then the busiest.
    pub(crate) receivers: Vec<ReceiverRules>,
    pub(crate) rules: Vec<RuleAnswer>,
    /// `None` if no rule can reach an integration.
    pub(crate) suggestion: Option<Suggestion>,
}

#[derive(Serialize)]
pub(crate) struct ReceiverRules {
    #[serde(flatten)]
    pub(crate) receiver: Arc<Receiver>,
    pub(crate) rules: Vec<String>,
}

impl AuditReport {
    pub(crate) fn new(options: &AuditOptions, setup: &AuditedSetup) -> anyhow::Result<Self> {
        let mut plans = Vec::new();
        for alertmanager in &setup.alertmanagers {
            if !plans.contains(&alertmanager.plan) {
                plans.push(Arc::clone(&alertmanager.plan));
            }
        }
        let settings = setup.settings.clone().unwrap_or_default();
        let paging = Paging::with_plans(options.paging_flags(), &settings.entries(), &plans)?;
        let router = Router::new(&paging, Some(&settings.config), None);
        let rules = router.answers(&setup.rules, None);
        let watched = Watched::new(&paging, options.pagers.as_ref());
        let pagers = command::likely_pagers(options, &paging, &rules);

        let mut receivers = by_receiver(&rules);
        receivers.sort_by_cached_key(|ReceiverRules { receiver, rules }| {
            let is_pager =
                |kind: &String| pagers.iter().any(|it| it.contains(&receiver.name, kind));
            Reverse((receiver.integrations.iter().any(is_pager), rules.len()))
        });
        let read = setup.alertmanagers.iter().map(|alertmanager| &alertmanager.url);
        Ok(Self {
            prometheus: setup.url.clone(),
            alertmanagers: read
                .chain(setup.unreadable.iter().map(|(url, _)| url))
                .cloned()
                .collect(),
            problems: problems::find(setup, &paging, &router, &watched, &rules),
            receivers,
            rules,
            suggestion: pagers.map(|pagers| Suggestion::new(options, setup, &pagers)),
        })
    }

    pub(crate) fn has_errors(&self) -> bool {
        self.problems.iter().any(|problem| problem.level == Level::Error)
    }
}

fn by_receiver(rules: &[RuleAnswer]) -> Vec<ReceiverRules> {
    let mut names: BTreeMap<Arc<Receiver>, Vec<String>> = BTreeMap::new();
    for rule in rules {
        for receiver in rule.receivers.iter().filter(|receiver| receiver.notifies()) {
            names.entry(Arc::clone(receiver)).or_default().push(rule.name.clone());
        }
    }
    names.into_iter().map(|(receiver, rules)| ReceiverRules { receiver, rules }).collect()
}
