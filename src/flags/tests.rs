use std::path::PathBuf;

use serde_json::{Map, json};
use tempfile::TempDir;

use super::*;
use crate::config::ConfigError;
use crate::config::flags::{is_list, is_path};
use crate::seeds;

/// A directory with a `tocsin.yml`.
struct Site(TempDir);

impl Site {
    fn new(text: &str) -> Self {
        let site = Self(tempfile::tempdir().unwrap());
        std::fs::write(site.path("tocsin.yml"), text).unwrap();
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// `arguments` follow `--config.file=tocsin.yml`.
    fn options(&self, arguments: &[impl AsRef<str>]) -> anyhow::Result<Options> {
        let file = format!("--config.file={}", self.path("tocsin.yml").display());
        let arguments = arguments.iter().map(AsRef::as_ref).chain([file.as_str()]);
        let matches = definition().try_get_matches_from(arguments)?;
        Options::from_command_line(Flags::given(&definition(), &matches))
    }

    /// The error on one line, and as a terminal shows it.
    fn error(&self) -> (String, String) {
        let error = self.options(&[""; 0]).unwrap_err();
        let rendered = error.downcast_ref::<ConfigError>().map(|error| error.render(false));
        let line = format!("{error:#}").replace(&format!("{}/", self.0.path().display()), "");
        (line, rendered.unwrap_or_default())
    }
}

#[test]
fn paths_are_relative_to_the_file_and_the_command_line_wins() {
    let site = Site::new(
        "\u{feff}flags:\r\n  config.file: [a.yml, ./a.yml, tocsin.yml, /b.yml]\r\n  storage.path: data\r\n  \
         web.listen-address: unix:run/s\r\n  web.socket-mode: 0600\r\n  history.enabled: no\r\n  \
         alerts.max: 1\r\n  alerts.dead-mans-switch: [A]\r\n  cluster.peer:\r\n",
    );
    let options = site.options(&["--alerts.max=2", "--alerts.dead-mans-switch=B"]).unwrap();

    assert_eq!(
        options.config.files,
        [site.path("a.yml"), site.path("tocsin.yml"), "/b.yml".into()]
    );
    assert_eq!(options.storage.path, site.path("data"));
    assert_eq!(options.web.listen_addresses, [ListenAddress::Unix(site.path("run/s"))]);
    assert_eq!(
        (options.web.socket_mode, options.storage.history, options.alerts.max),
        (0o600, false, 2)
    );
    assert_eq!(options.alerts.dead_mans_switches, ["A", "B"]);
    assert_eq!(options.sources.overridden, ["alerts.max"]);
}

#[test]
fn a_flag_may_need_one_from_the_other_place() {
    let credentials = ["--prometheus.http.config.file=http.yml"];
    let options = Site::new("flags: {prometheus.url: 'localhost:9090'}").options(&credentials);
    assert!(options.unwrap().backup.confirm);
    let error = Site::new("flags:").options(&credentials).unwrap_err();
    assert!(format!("{error:#}").ends_with("needs --prometheus.url"), "{error:#}");
}

#[test]
fn a_mistake_has_its_position_and_a_fix() {
    for (line, expected) in [
        (
            "delivery.pager: a",
            "2:3: flags.delivery.pager: unknown flag (did you mean delivery.pagers?)",
        ),
        ("--log.level: info", "2:3: flags.--log.level: unknown flag (did you mean log.level?)"),
        ("help: true", "2:3: flags.help: unknown flag (`tocsin --help` lists the flags)"),
        ("web.page: ful", "2:13: flags.web.page: unknown web UI mode \"ful\": expected full or"),
        ("alerts.relabel: nope", "2:19: flags.alerts.relabel: must be true or false"),
        ("alerts.max: [1]", "2:15: flags.alerts.max: must be one value, not a list"),
        ("alerts.max:", "2:3: flags.alerts.max: the value is missing"),
        ("web.listen-address: [':1', x]", "2:30: flags.web.listen-address[1]: "),
        ("alerts.max: 1\n  alerts.max: 2", "3:3: flags: field alerts.max is set twice"),
        ("heartbeat.url: a:1\n  heartbeat.url-file: b", " flags: the argument '--heartbeat.url"),
    ] {
        let (error, _) = Site::new(&format!("flags:\n  {line}\n")).error();
        assert!(error.starts_with(&format!("tocsin.yml:{expected}")), "{line}: {error}");
    }
}

#[test]
fn an_unindented_flag_is_an_error_that_says_to_indent_it() {
    for first_line in ["flags:", "flags: {log.level: info}", "expected_alerts:", "# flags:"] {
        let site = Site::new(&format!("{first_line}\nheartbeat.url: http://a/hunter2\n"));
        let (line, rendered) = site.error();
        assert_eq!(
            line,
            "tocsin.yml:2:1: heartbeat.url: this is a flag (indent it under `flags` in tocsin.yml)"
        );
        assert!(!rendered.contains("hunter2"), "{rendered}");
    }
}

#[test]
fn no_error_shows_a_secret() {
    for line in [
        "heartbeat.url: ftp://a/hunter2",
        "heartbeat.url: [http://a/hunter2]",
        "heartbeat.url: {http://a/hunter2: b}",
        "heartbeat.ur: http://a/hunter2",
        "heartbeat.url-file: http://a/hunter2",
        "heartbeat.http.config.file: http://a/hunter2",
        "delivery.local-routes: http://a/hunter2",
        "prometheus.url: http://a:hunter2@b",
        "--heartbeat.url=http://a/hunter2",
        "- --heartbeat.url=http://a/hunter2",
        "{heartbeat.url=http://a/hunter2}",
        "heartbeat.url: http://a/hunter2\n  heartbeat.url-file: b",
    ] {
        let error = Site::new(&format!("flags:\n  {line}\n")).error();
        assert!(!format!("{error:?}").contains("hunter2"), "{error:?}");
    }
    let options = Site::new("flags: {heartbeat.url: 'http://a/hunter2'}").options(&[""; 0]);
    assert!(!format!("{:?}", options.unwrap()).contains("hunter2"));
}

#[test]
fn variables_are_expanded_on_request() {
    let name = "cluster.peer-name: '${TOCSIN_UNSET_VARIABLE:-a}'";
    let peer_name =
        |text: &str, flags: &[&str]| Site::new(text).options(flags).unwrap().cluster.peer_name;
    let (plain, expanding) =
        (format!("flags: {{{name}}}"), format!("flags: {{{name}, config.expand-env: true}}"));

    assert_eq!(peer_name(&plain, &["--config.expand-env"]), "a");
    assert_eq!(peer_name(&expanding, &[]), "a");
    assert!(peer_name(&plain, &[]).starts_with('$'));
    assert!(peer_name(&expanding, &["--config.expand-env=false"]).starts_with('$'));
}

#[test]
fn only_one_file_has_flags() {
    let site = Site::new("flags:");
    let file = |name| [format!("--config.file={}", site.path(name).display())];
    assert_eq!(site.options(&file("./tocsin.yml")).unwrap().config.files.len(), 1);

    std::fs::write(site.path("other.yml"), "flags:").unwrap();
    let error = site.options(&file("other.yml")).unwrap_err().to_string();
    assert!(error.contains("already set in"), "{error}");
}

/// Some of these suit each flag, and most do not.
const VALUES: [&str; 30] = [
    "",
    "0",
    "1",
    "640",
    "-1",
    "0.5",
    "true",
    "false",
    "9s",
    "1d",
    "9MB",
    "a",
    "a,b",
    "a=b",
    "a b",
    "{a=\"b\"}",
    "/a",
    "/b",
    ":1",
    "unix:/a",
    "http://a/b",
    "pagerduty",
    "classic-mode",
    "always",
    "read-only",
    "basic-auth",
    "POST",
    "warn",
    "json",
    "é#",
];

#[test]
fn the_file_and_the_command_line_give_the_same_options() {
    let (known, mut parser) = (definition(), definition());
    let mut is_valid = |name: &str, value: &str| {
        parser.try_get_matches_from_mut([format!("--{name}={value}")]).is_ok()
    };
    let mut flags = Vec::new();
    for flag in known.get_arguments() {
        let name = flag.get_long().unwrap();
        // A relative path, and YAML's other words for a boolean, differ by design.
        let values =
            VALUES.into_iter().filter(|it| !is_path(flag) || it.is_empty() || it.starts_with('/'));
        let (valid, invalid): (Vec<_>, Vec<_>) = values.partition(|value| is_valid(name, value));
        assert!(!valid.is_empty(), "add a valid value for --{name}");
        flags.push((name, is_list(flag), valid, invalid));
    }

    let mut accepted = 0;
    for seed in seeds::up_to(96) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (mut section, mut arguments) = (Map::new(), Vec::new());
        for (name, is_list, valid, invalid) in rng.choose_multiple(&flags, 12) {
            let pool = if rng.u8(..40) == 0 && !invalid.is_empty() { invalid } else { valid };
            let count = if *is_list { rng.usize(1..=3) } else { 1 };
            let values = Vec::from_iter((0..count).map(|_| pool[rng.usize(..pool.len())]));
            arguments.extend(values.iter().map(|value| format!("--{name}={value}")));
            let value = match values[0].parse::<bool>() {
                _ if *is_list => json!(values),
                Ok(boolean) => json!(boolean),
                Err(_) => json!(values[0]),
            };
            section.insert((*name).to_owned(), value);
        }

        let site = Site::new(&json!({ "flags": section }).to_string());
        let in_file = site.options(&[""; 0]);
        std::fs::write(site.path("tocsin.yml"), "flags:").unwrap();
        let [in_file, given] = [in_file, site.options(&arguments)].map(|options| {
            let options = options.ok()?;
            let secret = options.heartbeat.url.as_ref().map(|url| url.expose().to_owned());
            let requests = options.sources.requests();
            Some(format!(
                "{:?} {secret:?} {requests:?}",
                Options { sources: FlagSources::default(), ..options }
            ))
        });
        assert_eq!(in_file, given, "seed {seed}: {arguments:?}");
        accepted += u32::from(given.is_some());
    }
    assert!(seeds::is_sample() || (24..96).contains(&accepted), "{accepted} of 96 are valid");
}
