//! A world, the checker of its answers, and a reference Alertmanager with the same alerts.

use super::checker::{AnswerChecker, Totals};
use super::told::{ToldChecker, batches, told_names};
use super::verdict::{Objection, Violation};
use crate::engine::Input;
use crate::engine::tests::sim::START;
use crate::engine::tests::world::{Alertmanager, MINUTE, STEP, World};
use crate::model::{Alert, PageEvidence, PageStage, PagerFacts};

pub(super) struct Run {
    pub(super) world: World,
    pub(super) answers: AnswerChecker,
    /// It gets every push, silence and reload, and has no faults.
    reference: Alertmanager,
}

impl Run {
    pub(super) fn new(mut world: World, names: &'static [&'static str]) -> Self {
        world.poll_prometheus();
        let reference = Alertmanager::new(world.alertmanagers[0].definition(), 0, START);
        let answers = AnswerChecker::attach(&mut world, names);
        world.step();
        Self { world, answers, reference }
    }

    pub(super) fn silence(&mut self, name: &str, seconds: u64) {
        let silence = self.world.copy_silence(name, self.world.elapsed() + seconds);
        self.reference.advance_to(self.world.now());
        self.reference.sim.handle(Input::Delivery(silence));
    }

    pub(super) fn reload(&mut self) {
        let now = self.world.now();
        let running = self.world.alertmanagers.iter_mut().filter(|it| it.started_at.is_some());
        running.chain([&mut self.reference]).for_each(|it| it.reload_and_flush(now));
    }

    pub(super) fn step(&mut self) {
        let now = self.world.now();
        let stored = self.world.sidecar.engine.alerts().iter().map(|stored| &*stored.alert);
        let pushed = stored.filter(|it| it.updated_at == now && it.labels.get("name").is_some());
        let pushed: Vec<Alert> = pushed.cloned().collect();
        if !pushed.is_empty() {
            self.reference.receive(pushed, now);
        }

        self.world.step();
        self.reference.advance_to(self.world.now());
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds / STEP {
            self.step();
            self.answers.observe(&mut self.world);
        }
    }

    /// Repairs the backup, ends every firing, and waits for the last `PagesMissed`.
    pub(super) fn drain(&mut self) {
        self.world.sidecar.answers.clear();
        self.world.firing.clone().into_keys().for_each(|name| self.world.resolve(name));
        self.wait(25 * MINUTE);
    }

    pub(super) fn check_told(&self, totals: &mut Totals) -> Vec<Objection> {
        let Self { world, answers, reference } = self;
        ToldChecker { answers, world, reference }.check(totals)
    }

    /// `history --failed` must list every firing that a `PagesMissed` has named. The exception is one that
    /// was named during an outage, and whose late page is still due or has arrived since.
    pub(super) fn check_history(&mut self) -> Result<(), Objection> {
        let query = "failures=true&outcome=missed,possibly_missed&limit=1000";
        let history = self.answers.views.get(&mut self.world, "history", query);
        let mut listed = Vec::new();
        for row in history["events"].as_array().unwrap() {
            for it in row["names"].as_array().unwrap() {
                let count = it["count"].as_u64().unwrap() as usize;
                listed.extend(vec![it["name"].as_str().unwrap(); count]);
            }
        }

        for firing in &self.answers.firings {
            let paged_at = firing.sent_at(&firing.at_pager(&self.world));
            let is_late = |page: &PagerFacts| match page.evidence {
                PageEvidence::Logged => page.obstacle.is_some() && paged_at >= firing.ended_at,
                _ => page.stage == PageStage::Late,
            };
            listed.extend(
                self.answers.shown(firing).pagers.iter().any(is_late).then_some(firing.name),
            );
        }

        for name in told_names(&self.world) {
            let Some(index) = listed.iter().position(|it| *it == name) else {
                let firings = self.answers.firings.iter().enumerate();
                let described = (firings.filter(|(_, it)| it.name == name))
                    .map(|(index, _)| self.answers.describe(&self.world, index, name));
                let told = batches(&self.world).map(|it| format!("{:?}", it.annotations));
                let details = Vec::from_iter(described.chain(told)).join("\n");
                return Err(Violation::NamedButNotInHistory.with(details));
            };
            listed.swap_remove(index);
        }
        Ok(())
    }
}
