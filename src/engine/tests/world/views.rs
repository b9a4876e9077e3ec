//! Asks the views' own code about a simulated world.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::World;
use crate::api::v1::testing;
use crate::engine::Report;
use crate::engine::tests::sim::{START, matcher, secs};
use crate::history::{History, HistoryEvent, Rules, Scope, Settings, Zone};
use crate::model::{
    FiringFacts, FiringPhase, IntegrationId, Matchers, PageEvidence, Timestamp, hash_labels,
};
use crate::views::explain::{ExplainError, Question, Sources, gather, render};
use crate::views::report::{Request, report};

pub(crate) struct Views {
    history: History,
    rules: Rules,
    unwritten: Vec<HistoryEvent>,
    /// The last facts that the history was given, by alert and `startsAt`.
    pub(crate) recorded: BTreeMap<(u64, Timestamp), Arc<FiringFacts>>,
    /// Each page in an Alertmanager's log: the alert, the time and the pager.
    logged: BTreeSet<(u64, Timestamp, IntegrationId)>,
    _directory: TempDir,
}

impl Views {
    pub(crate) fn attach(world: &mut World) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let settings = Settings {
            directory: directory.path().to_owned(),
            retention_time: Duration::from_hours(24 * 365),
            retention_bytes: u64::MAX,
            rebuild_memory_bytes: usize::MAX,
            clock: || START,
        };
        world.recorded = Some(vec![(START, Report::Configured)]);
        world.start();
        if world.flags.backup.confirm {
            world.confirm();
        }
        let tenants =
            world.alertmanagers.iter().filter_map(|it| Some((it.destination.set, it.tenant?)));
        Self {
            history: History::start(&settings, Rules::default(), false).unwrap(),
            rules: Rules::for_tenants(world.sidecar.engine.delivery().plan().cloned(), tenants),
            unwritten: Vec::new(),
            recorded: BTreeMap::new(),
            logged: BTreeSet::new(),
            _directory: directory,
        }
    }

    pub(crate) fn record(&mut self, world: &mut World) {
        world.take_reports();
        for (at, report) in world.recorded.as_mut().unwrap().drain(..) {
            if let Report::Facts(all) = &report {
                self.recorded
                    .extend(all.iter().map(|it| ((it.alert, it.starts_at), Arc::clone(&it.facts))));
            } else if let Report::NotifiedByAlertmanager(entry) = &report {
                let alerts = entry.firing.iter().map(|alert| hash_labels(&alert.labels));
                self.logged.extend(alerts.map(|it| (it, entry.at, entry.integration.clone())));
            }
            self.unwritten.push(HistoryEvent::new(at, report, &self.rules));
        }
    }

    /// The facts that the views must show of the firing that began at `period.start`. They include the
    /// pages that were logged in that period, even if they were read after the last facts.
    pub(crate) fn shown(&self, alert: u64, period: Range<Timestamp>) -> FiringFacts {
        let mut facts = FiringFacts::clone(&self.recorded[&(alert, period.start)]);
        let has_ended = facts.phase != FiringPhase::Firing;
        for page in facts.pagers.iter_mut().filter(|_| has_ended) {
            let is_its_page = |(of, at, to): &(u64, Timestamp, IntegrationId)| {
                *of == alert && period.contains(at) && page.pager.integration() == Some(to)
            };
            if self.logged.iter().any(is_its_page) {
                page.evidence = PageEvidence::Logged;
            }
        }
        facts
    }

    fn write(&mut self, world: &mut World) {
        self.record(world);
        self.history.record(self.unwritten.drain(..));
        while !self.history.is_written() {
            std::thread::yield_now();
        }
    }

    /// Returns true if the history has a firing of the alert that had arrived by `at`.
    pub(crate) fn knows(&mut self, world: &mut World, name: &str, at: Option<Timestamp>) -> bool {
        self.write(world);
        !self.history.alerts(&by_name(name), at).unwrap().is_empty()
    }

    /// Explains the alert's firing at `at`, or its latest.
    pub(crate) fn explain(
        &mut self,
        world: &mut World,
        name: &str,
        at: Option<Timestamp>,
    ) -> Value {
        self.try_explain(world, name, at).unwrap()
    }

    pub(crate) fn try_explain(
        &mut self,
        world: &mut World,
        name: &str,
        at: Option<Timestamp>,
    ) -> Result<Value, ExplainError> {
        self.write(world);
        let (now, paging) = (world.sidecar.now, world.confirmer.paging());
        let sources = Sources {
            now,
            live: Arc::new(world.sidecar.engine.live(now)),
            history: Some(self.history.clone()),
            rules: self.rules.clone(),
            alertmanager_plans: paging.plans().cloned().collect(),
            confirmations: world.flags.backup.confirm.then(|| world.confirmer.states()),
            paging: world.flags.backup.confirm.then_some(paging),
            has_failed_reload: false,
            drops: Vec::new(),
            last_push_at: None,
            lacks_alertmanagers: false,
            targets_dropped_by: Vec::new(),
            discovery_errors: Vec::new(),
            forwarding_errors: HashMap::new(),
            overdue_jobs: Vec::new(),
            has_peers: false,
            has_failed_peers: false,
        };
        let question = Question { matchers: by_name(name), at, ..Question::default() };
        let evidence = gather(&Arc::new(sources), &question)?;
        Ok(json!(render(&evidence, &Zone::named(None))))
    }

    /// `GET /api/v1/{route}?{query}`
    pub(crate) fn get(&mut self, world: &mut World, route: &str, query: &str) -> Value {
        self.write(world);
        let live = Arc::new(world.sidecar.engine.live(world.now()));
        testing::get((route, query), &live, &self.history, world.flags.paging_flags().pagers)
    }

    pub(crate) fn report(&mut self, world: &mut World) -> Value {
        self.write(world);
        let paging = world.confirmer.paging();
        let request = Request {
            since: START,
            until: world.sidecar.now + secs(1),
            pagers: paging.flags().pagers.clone(),
            scope: Scope {
                paging: world.flags.backup.confirm.then_some(paging),
                pending: world.sidecar.engine.live(world.sidecar.now).pending_hashes(),
                ..Scope::default()
            },
            zone: Zone::named(None),
            rules: self.rules.clone(),
            confirms: world.flags.backup.confirm,
            alertmanagers: Vec::new(),
            has_peers: false,
        };
        json!(report(&self.history, &request).unwrap())
    }
}

fn by_name(name: &str) -> Matchers {
    Matchers::from(vec![matcher(&format!("name={name}")).compile().unwrap()])
}

impl Drop for Views {
    fn drop(&mut self) {
        self.history.stop();
    }
}
