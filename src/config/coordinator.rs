//! Reloads the configuration atomically.

use std::path::PathBuf;
use std::sync::Arc;

use super::error::ConfigError;
use super::files::Config;
use super::load::{LocalRoutes, Sources, StandIn, load};
use super::prometheus::PrometheusConfig;
use crate::model::{MatcherMode, Timestamp};

/// Looks up an environment variable.
pub type Environment = dyn Fn(&str) -> Option<String> + Send + Sync;

/// Applies what a subscriber has prepared. Runs once all subscribers have prepared, and must not
/// fail or block.
pub type Commit = Box<dyn FnOnce() + Send>;

/// A subscriber's reason for rejecting a configuration.
pub type SubscriberError = Box<dyn std::error::Error + Send + Sync>;

type Prepare = Box<dyn FnMut(&Arc<Config>) -> Result<Commit, SubscriberError> + Send>;

/// Reloads the config files on request and passes the result to its subscribers.
///
/// A reload parses and validates all files. Then every subscriber prepares by building whatever can
/// fail, such as HTTP clients. Then all of them commit. Any error aborts the reload with nothing
/// changed, whereas Alertmanager's `config.Coordinator` stops halfway.
pub struct Coordinator {
    paths: Vec<PathBuf>,
    local_routes: LocalRoutes,
    /// The paths that the command line names.
    with_flags: Vec<PathBuf>,
    environment: Box<Environment>,
    matcher_mode: MatcherMode,
    expand_env: bool,
    default_prometheus: Option<Arc<PrometheusConfig>>,
    subscribers: Vec<Prepare>,
    current: Arc<Config>,
    status: ReloadStatus,
}

/// The result of recent reloads.
#[derive(Debug, Clone, Default)]
pub struct ReloadStatus {
    /// The error of the last reload; `None` if it succeeded or there was none yet.
    pub last_error: Option<ConfigError>,
    /// When a reload last succeeded; `None` if none has.
    pub last_success: Option<Timestamp>,
    /// The value of `alertmanager_config_hash`: the first 48 bits of the MD5 of the active files,
    /// little-endian. It equals Alertmanager's if `alertmanager.yml` is the only file.
    pub hash: u64,
    /// [`Config::delivers`] for the active configuration.
    pub delivers: bool,
    /// [`Config::forwards`] for the active configuration.
    pub forwards: bool,
}

impl Coordinator {
    /// Creates a coordinator for these files. The configuration is empty until the first reload.
    #[must_use]
    pub fn new(paths: Vec<PathBuf>, environment: Box<Environment>) -> Self {
        Self {
            paths,
            local_routes: LocalRoutes::None,
            with_flags: Vec::new(),
            environment,
            matcher_mode: MatcherMode::default(),
            expand_env: false,
            default_prometheus: None,
            subscribers: Vec::new(),
            current: Arc::default(),
            status: ReloadStatus::default(),
        }
    }

    /// Adds the file of `--delivery.local-routes`. `is_always` stands for `--delivery.local=always`.
    #[must_use]
    pub fn with_local_routes(mut self, path: Option<PathBuf>, is_always: bool) -> Self {
        self.local_routes = match path {
            Some(_) => LocalRoutes::LastFile,
            None if is_always => LocalRoutes::AlertmanagerFile,
            None => LocalRoutes::None,
        };
        self.paths.extend(path);
        self
    }

    /// Sets the files that may have `flags`. In any other, that key would be ignored, so it is an error.
    #[must_use]
    pub fn with_flags_in(mut self, paths: Vec<PathBuf>) -> Self {
        self.with_flags = paths;
        self
    }

    /// Sets how matchers and label names in `alertmanager.yml` are parsed (`--enable-feature`).
    #[must_use]
    pub fn with_matcher_mode(mut self, mode: MatcherMode) -> Self {
        self.matcher_mode = mode;
        self
    }

    /// Sets whether `${NAME}` is expanded (`--config.expand-env`).
    #[must_use]
    pub fn with_expand_env(mut self, expand_env: bool) -> Self {
        self.expand_env = expand_env;
        self
    }

    /// Sets what applies if no file is a `prometheus.yml`.
    #[must_use]
    pub fn with_default_prometheus(mut self, config: Option<Arc<PrometheusConfig>>) -> Self {
        self.default_prometheus = config;
        self
    }

    #[must_use]
    pub fn paths(&self) -> &[PathBuf] {
        &self.paths
    }

    /// The active configuration.
    #[must_use]
    pub fn current(&self) -> &Arc<Config> {
        &self.current
    }

    #[must_use]
    pub fn status(&self) -> &ReloadStatus {
        &self.status
    }

    /// Adds a subscriber. `prepare` receives each new configuration, and the closure it returns
    /// runs if no subscriber rejects that configuration.
    pub fn subscribe(
        &mut self,
        prepare: impl FnMut(&Arc<Config>) -> Result<Commit, SubscriberError> + Send + 'static,
    ) {
        self.subscribers.push(Box::new(prepare));
    }

    /// Reads the files and applies them. On error nothing changes, and the status keeps the error
    /// until a reload succeeds.
    pub fn reload(&mut self, now: Timestamp) -> Result<(), ConfigError> {
        self.reload_with(now, &[], |_config| {})
    }

    /// Like [`Self::reload`]. `on_parsed` sees the new configuration before any subscriber does,
    /// even if one then rejects it.
    pub fn reload_with(
        &mut self,
        now: Timestamp,
        stand_ins: &[StandIn],
        on_parsed: impl FnOnce(&Config),
    ) -> Result<(), ConfigError> {
        let result = self.prepare(stand_ins, on_parsed).map(|(config, hash, commits)| {
            commits.into_iter().for_each(|commit| commit());
            self.current = config;
            hash
        });
        match &result {
            Ok(hash) => {
                self.status = ReloadStatus {
                    last_error: None,
                    last_success: Some(now),
                    hash: *hash,
                    delivers: self.current.delivers(),
                    forwards: self.current.forwards(),
                };
            }
            Err(error) => self.status.last_error = Some(error.clone()),
        }
        result.map(|_| ())
    }

    /// Returns what a reload would apply, and changes nothing.
    pub fn validate(&mut self, stand_ins: &[StandIn]) -> Result<Arc<Config>, ConfigError> {
        self.prepare(stand_ins, |_config| {}).map(|(config, ..)| config)
    }

    /// Returns the new configuration, its hash, and what applies it.
    fn prepare(
        &mut self,
        stand_ins: &[StandIn],
        on_parsed: impl FnOnce(&Config),
    ) -> Result<(Arc<Config>, u64, Vec<Commit>), ConfigError> {
        let Self { paths, local_routes, with_flags, .. } = &*self;
        let (loaded, hash) = load(
            Sources { paths, local_routes: *local_routes, with_flags, stand_ins },
            &self.current,
            &self.environment,
            self.matcher_mode,
            self.expand_env,
        )?;
        let prometheus = loaded.prometheus.or_else(|| self.default_prometheus.clone());
        let config = Arc::new(Config { prometheus, ..loaded });
        on_parsed(&config);
        // At startup, the other entries must work meanwhile.
        if let Some(error) = config.tenant_error().filter(|_| self.status.last_success.is_some()) {
            return Err(ConfigError::UnknownTenant(error));
        }

        let prepared = self.subscribers.iter_mut().map(|prepare| {
            prepare(&config).map_err(|rejection| match rejection.downcast::<ConfigError>() {
                Ok(error) => *error,
                Err(rejection) => ConfigError::Rejected(Arc::from(rejection)),
            })
        });
        let commits = prepared.collect::<Result<Vec<Commit>, _>>();
        let commits = commits.map_err(|error| error.redacted(|text| config.redact(text)))?;
        Ok((config, hash, commits))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    /// A coordinator over a temporary directory, with a log of subscriber calls.
    struct Fixture {
        directory: tempfile::TempDir,
        coordinator: Coordinator,
        calls: Arc<Mutex<Vec<String>>>,
    }

    impl Fixture {
        fn new(files: &[(&str, &str)]) -> Self {
            let directory = tempfile::tempdir().unwrap();
            let paths = files.iter().map(|(name, text)| {
                let path = directory.path().join(name);
                std::fs::write(&path, text).unwrap();
                path
            });
            let coordinator = Coordinator::new(paths.collect(), Box::new(|_| None));
            Self { directory, coordinator, calls: Arc::default() }
        }

        fn write(&self, name: &str, text: &str) {
            std::fs::write(self.directory.path().join(name), text).unwrap();
        }

        /// Adds a subscriber that logs its calls and rejects a config whose label `bad` equals
        /// `name`.
        fn subscribe(&mut self, name: &'static str) {
            let calls = Arc::clone(&self.calls);
            self.coordinator.subscribe(move |config| {
                let prometheus = config.prometheus.as_ref().unwrap();
                let cluster =
                    prometheus.external_labels.get("cluster").unwrap_or_default().to_owned();
                if prometheus.external_labels.get("bad") == Some(name) {
                    return Err("something happened".into());
                }
                calls.lock().unwrap().push(format!("{name} prepares {cluster}"));
                let calls = Arc::clone(&calls);
                Ok(Box::new(move || {
                    calls.lock().unwrap().push(format!("{name} commits {cluster}"))
                }))
            });
        }

        fn calls(&self) -> Vec<String> {
            std::mem::take(&mut self.calls.lock().unwrap())
        }
    }

    fn labels(labels: &str) -> String {
        format!("global: {{external_labels: {{{labels}}}}}")
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_unix(second, 0)
    }

    #[test]
    fn subscribers_prepare_and_then_all_commit() {
        let mut fixture = Fixture::new(&[("p.yml", &labels("cluster: a"))]);
        fixture.subscribe("one");
        fixture.subscribe("two");
        fixture.coordinator.reload(at(5)).unwrap();
        assert_eq!(
            fixture.calls(),
            ["one prepares a", "two prepares a", "one commits a", "two commits a"]
        );
        let status = fixture.coordinator.status();
        assert_eq!(status.last_success, Some(at(5)));
        assert!(status.last_error.is_none() && status.hash != 0 && status.hash < 1 << 48);
    }

    #[test]
    fn rejected_reload_changes_nothing() {
        let mut fixture = Fixture::new(&[("p.yml", &labels("cluster: a"))]);
        fixture.subscribe("one");
        fixture.subscribe("two");
        fixture.coordinator.reload(at(5)).unwrap();
        let (before, hash) =
            (Arc::clone(fixture.coordinator.current()), fixture.coordinator.status().hash);
        fixture.calls();

        fixture.write("p.yml", &labels("cluster: b, bad: two"));
        let error = fixture.coordinator.reload(at(6)).unwrap_err();
        assert_eq!(error.to_string(), "something happened");
        assert_eq!(fixture.calls(), ["one prepares b"]);
        assert!(Arc::ptr_eq(&before, fixture.coordinator.current()));
        let status = fixture.coordinator.status();
        assert_eq!((status.last_success, status.hash), (Some(at(5)), hash));
        assert!(status.last_error.is_some());

        fixture.write("p.yml", &labels("cluster: c"));
        fixture.coordinator.reload(at(7)).unwrap();
        assert!(fixture.coordinator.status().last_error.is_none());
        assert_eq!(fixture.calls().last().unwrap(), "two commits c");
    }

    #[test]
    fn subscriber_error_keeps_its_position() {
        let mut fixture =
            Fixture::new(&[("p.yml", "alerting: {alertmanagers: [{tls_config: {ca_file: x}}]}")]);
        fixture.coordinator.subscribe(|config| {
            let prometheus = config.prometheus.as_ref().unwrap();
            let position = &prometheus.alerting.alertmanagers[0].http_client.tls_config.position;
            Err(Box::new(ConfigError::at(position, "unable to read CA cert")))
        });
        let error = fixture.coordinator.reload(at(1)).unwrap_err().to_string();
        assert!(error.ends_with("p.yml:1:41: unable to read CA cert"), "{error}");
    }

    #[test]
    fn a_bad_file_reaches_no_subscriber() {
        let mut fixture = Fixture::new(&[("p.yml", "alertng: {}")]);
        fixture.subscribe("one");
        assert!(fixture.coordinator.reload(at(1)).unwrap_err().to_string().contains("p.yml:1:1: "));
        std::fs::remove_file(fixture.directory.path().join("p.yml")).unwrap();
        assert!(matches!(fixture.coordinator.reload(at(1)), Err(ConfigError::Read { .. })));
        assert!(fixture.calls().is_empty());
        assert!(fixture.coordinator.current().prometheus.is_none());
    }

    #[test]
    fn two_files_of_one_kind_are_an_error() {
        let mut fixture = Fixture::new(&[("a.yml", "alerting:"), ("b.yml", "scrape_configs:")]);
        let error = fixture.coordinator.reload(at(1)).unwrap_err().to_string();
        assert!(error.contains("are both prometheus.yml files"), "{error}");
        fixture.write("a.yml", "");
        let error = fixture.coordinator.reload(at(1)).unwrap_err().to_string();
        assert!(error.contains("a.yml:1:1: the file is empty"), "{error}");
    }

    #[test]
    fn reload_rejects_a_truncated_file_or_a_changed_kind() {
        const ROUTING: &str =
            "global: {resolve_timeout: 5m}\nroute: {receiver: a}\nreceivers: [{name: a}]\n";
        let mut fixture = Fixture::new(&[("a.yml", ROUTING)]);
        fixture.coordinator.reload(at(1)).unwrap();
        let before = Arc::clone(fixture.coordinator.current());
        for (text, expected) in [
            ("", "a.yml:1:1: the file is empty"),
            ("global:", "a.yml:1:1: neither a prometheus.yml nor an alertmanager.yml"),
            ("global: {resolve_timeout: 5m}", "a.yml:1:1: no route provided in config"),
            ("alerting: {}", "a.yml: was alertmanager.yml and is now prometheus.yml"),
        ] {
            fixture.write("a.yml", text);
            let error = fixture.coordinator.reload(at(2)).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
            assert!(Arc::ptr_eq(&before, fixture.coordinator.current()));
        }
        fixture.write("a.yml", ROUTING);
        fixture.coordinator.reload(at(3)).unwrap();

        // Only a successful load fixes a file's kind.
        let mut fixture = Fixture::new(&[("a.yml", "alerting: 1")]);
        fixture.coordinator.reload(at(1)).unwrap_err();
        fixture.write("a.yml", ROUTING);
        fixture.coordinator.reload(at(2)).unwrap();
    }

    #[test]
    fn delivers_requires_an_alertmanager_or_a_routed_integration() {
        let delivers = |text: &str| {
            let fixture = Fixture::new(&[("a.yml", text)]);
            let paths = fixture.coordinator.paths();
            Config::load(paths, &|_| None, MatcherMode::default(), false).unwrap().delivers()
        };
        assert!(!delivers("alerting:"));
        assert!(delivers("alerting: {alertmanagers: [{dns_sd_configs: [{names: [a]}]}]}"));
        let receivers = |route: &str| {
            format!(
                "route: {{receiver: {route}}}\nreceivers: [{{name: a}}, {{name: b, webhook_configs: [{{url: 'http://x/'}}]}}]"
            )
        };
        assert!(!delivers(&receivers("a")) && delivers(&receivers("b")));
    }

    #[test]
    fn both_files_reload_together() {
        let routing = |wait: &str| {
            format!(
                "route: {{receiver: a, group_wait: {wait}, group_by: ['a b']}}\nreceivers: [{{name: a}}]"
            )
        };
        let mut fixture =
            Fixture::new(&[("a.yml", &routing("1s")), ("p.yml", &labels("cluster: a"))]);
        fixture.subscribe("one");
        fixture.coordinator.reload(at(1)).unwrap();
        let config = Arc::clone(fixture.coordinator.current());
        assert!(config.alertmanager.is_some() && config.prometheus.is_some());
        fixture.calls();

        // An error in one file blocks the other, and the errors of both are reported.
        fixture.write("a.yml", &routing("1x"));
        fixture.write("p.yml", &labels("cluster: b"));
        assert!(
            fixture
                .coordinator
                .reload(at(2))
                .unwrap_err()
                .to_string()
                .contains("a.yml:1:34: route.group_wait")
        );
        fixture.write("p.yml", "alertng: {}");
        let error = fixture.coordinator.reload(at(2)).unwrap_err();
        assert_eq!(error.diagnostics().len(), 2, "{error}");
        assert!(fixture.calls().is_empty() && Arc::ptr_eq(&config, fixture.coordinator.current()));

        let paths = fixture.coordinator.paths().to_vec();
        fixture.write("a.yml", &routing("1s"));
        fixture.write("p.yml", "alerting:");
        let classic =
            Config::load(&paths, &|_| None, MatcherMode::Classic, false).unwrap_err().to_string();
        assert!(classic.contains("invalid label name \"a b\" in group_by list"), "{classic}");
        fixture.write("p.yml", &routing("1s"));
        let two =
            Config::load(&paths, &|_| None, MatcherMode::default(), false).unwrap_err().to_string();
        assert!(two.contains("are both alertmanager.yml files"), "{two}");
    }

    #[test]
    fn config_hash_matches_alertmanager() {
        let mut fixture =
            Fixture::new(&[("a.yml", "route: {receiver: a}\nreceivers: [{name: a}]\n")]);
        fixture.coordinator.reload(at(1)).unwrap();
        assert_eq!(fixture.coordinator.status().hash, 184_816_797_860_636);
    }
}
