use std::collections::BTreeMap;

use tokio::sync::mpsc;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::*;
use crate::config::{FileSdConfig, HttpClientConfig, HttpSdConfig, Source, Url};
use crate::discovery::{DiscoverySet, Manager, TargetSets};
use crate::net::testing::Server;

/// A running manager and the targets that it last published.
struct Running {
    manager: Manager,
    registry: Registry,
    targets: mpsc::Receiver<TargetSets>,
    state: TargetSets,
    _stop: DropGuard,
}

fn set(id: &str, service_discovery: Vec<SdConfig>) -> DiscoverySet {
    DiscoverySet { id: id.to_owned(), config: format!("config-{id}"), service_discovery }
}

impl Running {
    fn start() -> Self {
        let (metrics, registry) = metrics();
        let (manager, task, targets) = Manager::new(metrics);
        let stop = CancellationToken::new();
        tokio::spawn(task.run(stop.clone()));
        Self { manager, registry, targets, state: TargetSets::new(), _stop: stop.drop_guard() }
    }

    fn apply(&self, sets: &[DiscoverySet]) {
        self.manager.commit(self.manager.prepare(sets.to_vec()).unwrap());
    }

    async fn next(&mut self) -> BTreeMap<&str, Vec<&str>> {
        self.state = tokio::time::timeout(Duration::from_secs(60), self.targets.recv())
            .await
            .unwrap()
            .unwrap();
        self.state
            .iter()
            .map(|(id, groups)| {
                let targets = groups.iter().flat_map(|group| &group.targets);
                (id.as_str(), targets.map(|target| target.get("__address__").unwrap()).collect())
            })
            .collect()
    }

    /// Waits until the targets are `expected`.
    async fn expect(&mut self, expected: &[(&str, &[&str])]) {
        let expected: BTreeMap<&str, Vec<&str>> =
            expected.iter().map(|(id, all)| (*id, all.to_vec())).collect();
        for _ in 0..50 {
            if self.next().await == expected {
                return;
            }
        }
        panic!("{:?} instead of {expected:?}", self.state);
    }
}

/// Sets appear, disappear, and share or swap sections at random. Some have no targets.
#[tokio::test(start_paused = true)]
async fn the_first_update_after_each_reload_matches_the_config() {
    let sections: [&[&str]; 3] = [&[], &["eu-0:9093", "eu-1:9093"], &["us-0:9093"]];
    let mut random = fastrand::Rng::with_seed(1);
    let mut running = Running::start();
    for reload in 0..200 {
        let mut sets = Vec::new();
        let mut expected = BTreeMap::new();
        for id in ["0", "1", "2"] {
            if random.bool() {
                let chosen: Vec<_> = sections.into_iter().filter(|_| random.bool()).collect();
                sets.push(set(id, chosen.iter().copied().map(statics).collect()));
                expected.insert(id, chosen.concat());
            }
        }
        running.apply(&sets);
        assert_eq!(running.next().await, expected, "reload {reload}");
        let gauge = "prometheus_sd_discovered_targets";
        let series = expected.iter().map(|(id, targets)| {
            format!("{gauge}{{config=\"config-{id}\",name=\"notify\"}} {}", targets.len())
        });
        assert_eq!(metric_lines(&running.registry, gauge), series.collect::<Vec<_>>().join("\n"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_section_is_started_although_a_second_reload_overtakes_its_own() {
    let mut running = Running::start();
    let (first, second) = (statics(&["first:9093"]), statics(&["second:9093"]));
    running.apply(&[set("0", vec![first.clone()])]);
    running.apply(&[set("0", vec![first, second])]);
    running.expect(&[("0", &["first:9093", "second:9093"])]).await;
}

#[tokio::test]
async fn equal_sections_share_a_provider_that_survives_reloads() {
    let server = Server::start(|_| {
        (
            200,
            vec![("content-type", "application/json".to_owned())],
            r#"[{"targets":["h:1"]}]"#.to_owned(),
        )
    })
    .await;
    let http = SdConfig::Http(Box::new(HttpSdConfig {
        url: Url::parse(server.url("/sd").as_str()).unwrap(),
        refresh_interval: Duration::from_secs(3600),
        http_client: HttpClientConfig::default(),
        position: Position::default(),
    }));
    let mut running = Running::start();
    let sets = [
        set("0", vec![http.clone(), http.clone()]),
        set("1", vec![statics(&["s:1"]), http.clone()]),
    ];
    running.apply(&sets);
    running.expect(&[("0", &["h:1"]), ("1", &["s:1", "h:1"])]).await;
    running.apply(&[set("2", vec![http])]);
    running.expect(&[("2", &["h:1"])]).await;
    assert_eq!(server.requests().len(), 1);
    let refreshed =
        metric_lines(&running.registry, "prometheus_sd_refresh_duration_histogram_seconds_count");
    assert_eq!(
        refreshed,
        "prometheus_sd_refresh_duration_histogram_seconds_count{mechanism=\"http\"} 1"
    );
}

#[tokio::test(start_paused = true)]
async fn groups_and_their_sources_are_those_of_the_file() {
    let mut running = Running::start();
    let group_of = |address: &str, label: &str| StaticConfig {
        targets: vec![address.to_owned()],
        labels: LabelSet::from_iter([("l", label)]),
        position: Position::default(),
    };
    let groups: Vec<StaticConfig> =
        (0..12).map(|i| group_of(&format!("h{i}:1"), &i.to_string())).collect();
    running.apply(&[set("0", vec![SdConfig::Static(groups)])]);
    running.next().await;
    let expected: Vec<TargetGroup> = (0..12)
        .map(|i| group(&i.to_string(), &[&format!("h{i}:1")], &[("l", &i.to_string())]))
        .collect();
    assert_eq!(running.state["0"], expected);
}

/// Unlike in Prometheus, the reload fails and the old config stays in effect.
#[tokio::test(start_paused = true)]
async fn a_section_that_cannot_be_built_changes_nothing() {
    let mut running = Running::start();
    let good = vec![set("0", vec![statics(&["am:9093"])])];
    running.apply(&good);
    running.expect(&[("0", &["am:9093"])]).await;
    let broken = |port: u16| {
        let mut http_client = HttpClientConfig::default();
        http_client.tls_config.ca = Some(Source::File("/no/such/ca.crt".into()));
        SdConfig::Http(Box::new(HttpSdConfig {
            url: Url::parse(&format!("https://sd:{port}")).unwrap(),
            refresh_interval: NEVER,
            http_client,
            position: Position::default(),
        }))
    };
    let error = running
        .manager
        .prepare(vec![set("0", vec![broken(1), broken(2), statics(&["x:1"])])])
        .unwrap_err();
    assert!(error.to_string().starts_with("(built in):1:1: unable to read CA cert"), "{error}");
    let failed =
        |running: &Running| metric_lines(&running.registry, "prometheus_sd_failed_configs");
    assert_eq!(failed(&running), "prometheus_sd_failed_configs{name=\"notify\"} 2");
    running.apply(&good);
    running.expect(&[("0", &["am:9093"])]).await;
    assert_eq!(failed(&running), "prometheus_sd_failed_configs{name=\"notify\"} 0");
}

#[tokio::test(start_paused = true)]
async fn a_slow_receiver_gets_the_newest_state() {
    let mut running = Running::start();
    for round in 0..5 {
        running.apply(&[set("0", vec![statics(&[&format!("round{round}:1")])])]);
        tokio::time::sleep(Duration::from_secs(10)).await;
    }
    let delayed = metric_lines(&running.registry, "prometheus_sd_updates_delayed_total");
    assert_ne!(delayed, "prometheus_sd_updates_delayed_total{name=\"notify\"} 0");
    assert_eq!(running.next().await["0"], ["round0:1"]);
    assert_eq!(running.next().await["0"], ["round4:1"]);
}

/// The first update is immediate, a lone change is quick, and a burst becomes few updates.
#[tokio::test(start_paused = true)]
async fn emissions_are_throttled() {
    let mut running = Running::start();
    let begin = tokio::time::Instant::now();
    running.apply(&[set("0", vec![statics(&["a:1"])])]);
    running.next().await;
    assert_eq!(begin.elapsed(), Duration::ZERO);
    running.apply(&[set("0", vec![statics(&["b:1"])])]);
    running.next().await;
    let waited = begin.elapsed();
    assert!(
        (Duration::from_millis(50)..=Duration::from_millis(151)).contains(&waited),
        "{waited:?}"
    );
    let mut emissions = 0;
    let end = begin + Duration::from_secs(60);
    let mut round = 0;
    while tokio::time::Instant::now() < end {
        round += 1;
        running.apply(&[set("0", vec![statics(&[&format!("r{round}:1")])])]);
        tokio::time::sleep(Duration::from_millis(10)).await;
        emissions += usize::from(running.targets.try_recv().is_ok());
    }
    assert!(
        (12..=40).contains(&emissions),
        "{emissions} emissions for {round} changes in a minute"
    );
}

#[tokio::test]
async fn stopping_closes_the_targets_channel() {
    let directory = tempfile::tempdir().unwrap();
    let running = Running::start();
    for round in 0..20 {
        let files = vec![directory.path().join(format!("{round}-*.json"))];
        let file = FileSdConfig {
            files,
            refresh_interval: Duration::from_millis(10),
            position: Position::default(),
        };
        running.apply(&[set("0", vec![SdConfig::File(file), statics(&["a:1"])])]);
        tokio::task::yield_now().await;
    }
    let Running { mut targets, _stop, .. } = running;
    drop(_stop);
    while targets.recv().await.is_some() {}
}
