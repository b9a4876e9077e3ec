//! One of the twins: a site with or without tocsin, and the traffic that drives it.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::setup::Setup;
use crate::harness::{
    Alertmanager, Api, DEADLINE, MockServer, Release, Sink, Site, Tocsin, cluster_flags,
    eventually, eventually_within, prove,
};

/// Whether the condition of each alert holds.
type Problems = BTreeMap<&'static str, bool>;

pub(super) struct Twin {
    pub(super) site: Site,
    pub(super) has_tocsin: bool,
    pub(super) setup: Setup,
    /// The sink's path that the current Alertmanager pages.
    pub(super) pager: &'static str,
    /// How long each expected notification took.
    pub(super) waits: Vec<(String, Duration)>,
    exporter: MockServer,
    problems: watch::Sender<Problems>,
    random: Rng,
}

pub(super) async fn start_alertmanager(setup: &Setup, sink: &Sink, pager: &str) -> Alertmanager {
    let config = setup.alertmanager_yml(sink.address(), pager);
    Alertmanager::start_with(Release::Newest, &config, &cluster_flags(&[])).await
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

impl Twin {
    /// Returns when tocsin is PROTECTED.
    pub(super) async fn start(setup: Setup, has_tocsin: bool) -> Self {
        let (mut site, pager) = (Site::new().await, "/pager");
        let problems = watch::Sender::<Problems>::default();
        let exporter = start_exporter(problems.subscribe(), setup.warnings).await;
        site.alertmanagers.push(start_alertmanager(&setup, &site.sink, pager).await);
        let alertmanager = site.alertmanagers[0].address();
        let sidecar = has_tocsin.then(|| site.tocsin.address());
        let config = setup.prometheus_yml(&exporter.address(), &alertmanager, sidecar);
        let rules = setup.rules_yml(&[("Page", 0)], has_tocsin);
        site.prometheus.launch(setup.prometheus, &config, &rules, &setup.prometheus_flags()).await;
        if has_tocsin {
            let backup = setup.fallback_yml(site.sink.address(), "backup", "first");
            site.start_tocsin(&backup, &setup.tocsin_flags(&site.prometheus.api().url(""))).await;
            wait_until_listed(&site.tocsin, &alertmanager).await;
            prove(&site.tocsin).await;
        }
        wait_until_listed(site.prometheus.api(), &alertmanager).await;
        let (waits, random) = (Vec::new(), Rng::with_seed(setup.seed));
        Self { site, has_tocsin, setup, pager, waits, exporter, problems, random }
    }

    pub(super) fn tocsin(&mut self) -> Option<&mut Tocsin> {
        self.has_tocsin.then_some(&mut self.site.tocsin)
    }

    pub(super) fn rules_yml(&self, rules: &[(&str, u32)]) -> String {
        self.setup.rules_yml(rules, self.has_tocsin)
    }

    pub(super) fn prometheus_yml(&self, alertmanager: &str) -> String {
        let sidecar = self.has_tocsin.then(|| self.site.tocsin.address());
        self.setup.prometheus_yml(&self.exporter.address(), alertmanager, sidecar)
    }

    /// Points Prometheus at another Alertmanager, and waits for tocsin's next poll.
    pub(super) async fn list(&self, alertmanager: &str) {
        self.site.prometheus.set_config(&self.prometheus_yml(alertmanager)).await;
        wait_until_listed(self.site.prometheus.api(), alertmanager).await;
        if self.has_tocsin {
            wait_until_listed(&self.site.tocsin, alertmanager).await;
        }
    }

    /// Waits until tocsin has found the Alertmanager's present address.
    pub(super) async fn wait_until_discovered(&self) {
        if self.has_tocsin {
            wait_until_listed(&self.site.tocsin, &self.site.alertmanagers[0].address()).await;
        }
    }

    /// Adds a second replica to Prometheus's list, and waits for tocsin's next poll.
    pub(super) async fn list_pair(&self, replica: &str) {
        let config = self.prometheus_yml(&self.site.alertmanagers[0].address());
        let mut config: serde_json::Value = serde_json::from_str(&config).expect("JSON");
        let targets = &mut config["alerting"]["alertmanagers"][0]["static_configs"][0]["targets"];
        targets.as_array_mut().expect("a list").push(replica.into());

        self.site.prometheus.set_config(&config.to_string()).await;
        wait_until_listed(self.site.prometheus.api(), replica).await;
        if self.has_tocsin {
            wait_until_listed(&self.site.tocsin, replica).await;
        }
    }

    /// Restarts the Alertmanager without its volume.
    pub(super) async fn replace_alertmanager(&mut self) {
        self.site.alertmanagers[0].kill().await;
        std::fs::remove_dir_all(self.site.alertmanagers[0].directory().join("data"))
            .expect("its data");
        self.site.alertmanagers[0].start_again().await;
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
        let what = format!("{name} {last} at {pager}; with tocsin: {}", self.has_tocsin);
        eventually_within(DEADLINE + self.setup.timers.minute * 15, &what, || async {
            self.notifications().remove(&key).filter(|all| all.ends_with(last))
        })
        .await;
        self.waits.push((format!("{name} {last}"), began.elapsed()));
    }

    /// By the sink's path and the alert: `+` for each page, and `-` for each resolve.
    pub(super) fn notifications(&self) -> BTreeMap<(String, String), String> {
        let mut all: BTreeMap<_, String> = BTreeMap::new();
        for request in self.site.sink.received() {
            let name = request.body["commonLabels"]["alertname"].as_str().expect("a name");
            if name != "TocsinTestNotification" {
                let sign = if request.body["status"] == "firing" { '+' } else { '-' };
                all.entry((request.path, name.to_owned())).or_default().push(sign);
            }
        }
        all
    }
}
