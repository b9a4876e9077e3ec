//! One of the twins: an exporter, a Prometheus, an Alertmanager, their pager, and maybe a tocsin.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::setup::Setup;
use crate::harness::{
    Alertmanager, Api, DEADLINE, MockServer, Prometheus, Release, Sink, Tocsin, TocsinBuilder,
    eventually, eventually_within, free_addr,
};
use crate::protection::prove;

/// Whether the condition of each alert holds.
type Problems = BTreeMap<&'static str, bool>;

pub(super) struct Site {
    pub(super) setup: Setup,
    pub(super) sink: Sink,
    /// The sink's path that the current Alertmanager pages.
    pub(super) pager: &'static str,
    pub(super) alertmanager: Alertmanager,
    pub(super) prometheus: Prometheus,
    pub(super) tocsin: Option<Tocsin>,
    /// How long each expected notification took.
    pub(super) waits: Vec<(String, Duration)>,
    exporter: MockServer,
    problems: watch::Sender<Problems>,
    random: Rng,
}

pub(super) async fn start_alertmanager(setup: &Setup, sink: &Sink, pager: &str) -> Alertmanager {
    let flags = [
        format!("--cluster.listen-address={}", free_addr()),
        "--cluster.settle-timeout=0s".to_owned(),
    ];
    Alertmanager::start_with(
        Release::Newest,
        &setup.alertmanager_yml(sink.address(), pager),
        &flags,
    )
    .await
}

async fn start_exporter(problems: watch::Receiver<Problems>, warnings: usize) -> MockServer {
    MockServer::start(move |_request| {
        let warning = |number| format!("problem{{name=\"Warning\",number=\"{number}\"}} 1\n");
        let mut lines: Vec<String> = (0..warnings).map(warning).collect();
        for (name, holds) in &*problems.borrow() {
            lines.push(format!("problem{{name=\"{name}\"}} {}\n", u8::from(*holds)));
        }
        (200, vec![("content-type", "text/plain; version=0.0.4".to_owned())], lines.concat())
    })
    .await
}

async fn wait_until_listed(api: &Api, address: &str) {
    eventually(&format!("{address} in the list of {}", api.address()), || async {
        api.get("/api/v1/alertmanagers").await.filter(|list| list.contains(address))
    })
    .await;
}

impl Site {
    /// Returns when tocsin is PROTECTED.
    pub(super) async fn start(setup: Setup, has_tocsin: bool) -> Self {
        let (sink, pager) = (Sink::start().await, "/pager");
        let problems = watch::Sender::<Problems>::default();
        let exporter = start_exporter(problems.subscribe(), setup.warnings).await;
        let alertmanager = start_alertmanager(&setup, &sink, pager).await;
        let fallback = setup.fallback_yml(sink.address(), "backup", "first");
        let mut tocsin = has_tocsin.then(|| TocsinBuilder::new(&fallback).build());
        let sidecar = tocsin.as_ref().map(|tocsin| tocsin.address());
        let config = setup.prometheus_yml(&exporter.address(), &alertmanager.address(), sidecar);
        let rules = setup.rules_yml(&[("Page", 0)], has_tocsin);
        let prometheus =
            Prometheus::start_with(setup.prometheus, &config, &rules, &setup.prometheus_flags())
                .await;
        if let Some(tocsin) = &mut tocsin {
            let flags = setup.tocsin_flags(&prometheus.api().url(""));
            tocsin.set_flags(&Vec::from_iter(flags.iter().map(String::as_str)));
            tocsin.start().await;
            wait_until_listed(tocsin, &alertmanager.address()).await;
            prove(tocsin).await;
        }
        wait_until_listed(prometheus.api(), &alertmanager.address()).await;
        let (waits, random) = (Vec::new(), Rng::with_seed(setup.seed));
        Self {
            setup,
            sink,
            pager,
            alertmanager,
            prometheus,
            tocsin,
            waits,
            exporter,
            problems,
            random,
        }
    }

    pub(super) fn rules_yml(&self, rules: &[(&str, u32)]) -> String {
        self.setup.rules_yml(rules, self.tocsin.is_some())
    }

    pub(super) fn prometheus_yml(&self, alertmanager: &str) -> String {
        let sidecar = self.tocsin.as_ref().map(|tocsin| tocsin.address());
        self.setup.prometheus_yml(&self.exporter.address(), alertmanager, sidecar)
    }

    /// Points Prometheus at another Alertmanager, and waits for tocsin's next poll.
    pub(super) async fn list(&self, alertmanager: &str) {
        self.prometheus.set_config(&self.prometheus_yml(alertmanager)).await;
        wait_until_listed(self.prometheus.api(), alertmanager).await;
        if let Some(tocsin) = &self.tocsin {
            wait_until_listed(tocsin, alertmanager).await;
        }
    }

    /// Restarts the Alertmanager without its volume.
    pub(super) async fn replace_alertmanager(&mut self) {
        self.alertmanager.kill().await;
        std::fs::remove_dir_all(self.alertmanager.directory().join("data")).expect("its data");
        self.alertmanager.start_again().await;
    }

    pub(super) async fn wait_minutes(&self, minutes: f32) {
        sleep(self.setup.timers.minute.mul_f32(minutes)).await;
    }

    pub(super) fn set_problem(&self, name: &'static str, holds: bool) {
        self.problems.send_modify(|problems| {
            problems.insert(name, holds);
        });
    }

    /// The alerts of the traffic that are firing.
    pub(super) fn traffic(&self) -> Vec<&'static str> {
        let names = self.setup.traffic.iter().copied();
        names.filter(|name| self.problems.borrow().get(name) == Some(&true)).collect()
    }

    /// Fires an alert, and waits for its page.
    pub(super) async fn fire(&mut self, name: &'static str) {
        self.set_problem(name, true);
        self.expect(name, "+").await;
    }

    /// Fires or resolves half of the traffic, and waits for the pager.
    pub(super) async fn change_traffic(&mut self) {
        let firing = self.traffic();
        let mut changed = self.setup.traffic.to_vec();
        self.random.shuffle(&mut changed);
        changed.truncate(changed.len() / 2);
        for name in &changed {
            self.set_problem(name, !firing.contains(name));
        }
        // Pages come first, so that their waits include no resolve's.
        changed.sort_by_key(|name| firing.contains(name));
        for name in changed {
            self.expect(name, if firing.contains(&name) { "-" } else { "+" }).await;
        }
    }

    /// Waits until the pager's notifications about an alert end with `last`.
    pub(super) async fn expect(&mut self, name: &str, last: &str) {
        self.expect_at(self.pager, name, last).await;
    }

    pub(super) async fn expect_at(&mut self, pager: &str, name: &str, last: &str) {
        let (began, key) = (Instant::now(), (pager.to_owned(), name.to_owned()));
        let what = format!("{name} {last} at {pager}; with tocsin: {}", self.tocsin.is_some());
        eventually_within(DEADLINE + self.setup.timers.minute * 15, &what, || async {
            self.notifications().remove(&key).filter(|all| all.ends_with(last))
        })
        .await;
        self.waits.push((format!("{name} {last}"), began.elapsed()));
    }

    /// By the sink's path and the alert: `+` for each page, and `-` for each resolve.
    pub(super) fn notifications(&self) -> BTreeMap<(String, String), String> {
        let mut all: BTreeMap<_, String> = BTreeMap::new();
        for request in self.sink.received() {
            let name = request.body["commonLabels"]["alertname"].as_str().expect("a name");
            if name != "TocsinTestNotification" {
                let sign = if request.body["status"] == "firing" { '+' } else { '-' };
                all.entry((request.path, name.to_owned())).or_default().push(sign);
            }
        }
        all
    }
}
