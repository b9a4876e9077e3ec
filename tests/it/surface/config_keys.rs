//! The keys of every kind of configuration file.
//!
//! The binary cannot list its keys, so each released key is offered to it in a file of its own.
//! That file also holds an unknown key: its error proves that the block was read, and keeps
//! anything from being started.

use std::path::Path;

use super::{Facts, released, run};

const UNKNOWN: &str = "zzzzzz";

struct Format {
    name: &'static str,
    /// A top-level key that tells the binary which format it is reading.
    marker: Option<&'static str>,
    /// The arguments that read one file, `{}`. `None` for `check-config`, which reads many at once.
    arguments: Option<&'static str>,
}

const FORMATS: [Format; 6] = [
    Format { name: "alertmanager.yml", marker: Some("route"), arguments: None },
    Format { name: "prometheus.yml", marker: Some("alerting"), arguments: None },
    Format {
        name: "tocsin.yml",
        marker: None,
        arguments: Some("check-config alertmanager.yml {}"),
    },
    Format { name: "tests.yml", marker: None, arguments: Some("test {}") },
    Format {
        name: "web.yml",
        marker: None,
        arguments: Some(
            "--web.config.file={} --web.listen-address=unix:api.sock --cluster.listen-address=",
        ),
    },
    Format {
        name: "cluster-tls.yml",
        marker: None,
        arguments: Some(
            "--cluster.tls-config={} --web.listen-address=unix:api.sock --cluster.listen-address=127.0.0.1:0",
        ),
    },
];

/// The released keys that the binary accepts.
pub(super) async fn facts() -> Facts {
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("prometheus.yml"), "alerting: {}").expect("a file");
    let minimal = "{route: {receiver: team}, receivers: [{name: team}]}";
    std::fs::write(directory.path().join("alertmanager.yml"), minimal).expect("a file");
    let candidates: Facts = released("config_keys.txt").into_iter().map(|(_, fact)| fact).collect();
    let mut facts = Facts::new();
    for format in &FORMATS {
        let prefix = format!("{} ", format.name);
        let keys: Vec<&str> =
            candidates.iter().filter_map(|fact| fact.strip_prefix(&prefix)).collect();
        for (key, errors) in keys.iter().zip(format.errors(directory.path(), &keys).await) {
            // An unknown or unsupported key is reported at the key, a wrong value at the value.
            if errors.contains(&format!("field {UNKNOWN} not found"))
                && !errors.contains(".yml:2:2: ")
            {
                facts.insert(format!("{prefix}{key}"));
            }
        }
    }
    facts
}

impl Format {
    /// A file with a key such as `receivers[].name` at line 2, column 2. Its value is 0, because an
    /// unsupported key is accepted while it is null. A key that cannot be set without another one
    /// is listed as `key=null`.
    fn document(&self, key: &str) -> String {
        let (path, value) = key.split_once('=').unwrap_or((key, "0"));
        let mut keys = path.rsplit('.');
        let mut entries = format!("\n {}: {value},\n {UNKNOWN}: 0", keys.next().expect("a key"));
        for key in keys {
            entries = match key.strip_suffix("[]") {
                Some(list) => format!("{list}: [{{{entries}}}]"),
                None => format!("{key}: {{{entries}}}"),
            };
        }
        match self.marker.filter(|marker| path.split('.').next() != Some(marker)) {
            Some(marker) => format!("{{{entries}, {marker}: null}}"),
            None => format!("{{{entries}}}"),
        }
    }

    /// What the binary prints about the file of each key.
    async fn errors(&self, directory: &Path, keys: &[&str]) -> Vec<String> {
        let names: Vec<String> =
            (0..keys.len()).map(|number| format!("probe-{number}.yml")).collect();
        for (name, key) in names.iter().zip(keys) {
            std::fs::write(directory.join(name), self.document(key)).expect("a file");
        }
        let runs: Vec<String> = match self.arguments {
            None => {
                names.chunks(100).map(|names| format!("check-config {}", names.join(" "))).collect()
            }
            Some(arguments) => names.iter().map(|name| arguments.replace("{}", name)).collect(),
        };
        let mut printed = String::new();
        for arguments in runs {
            let output = run(directory, &arguments).await;
            printed.extend(
                [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes)),
            );
        }
        names
            .iter()
            .map(|name| printed.lines().filter(|line| line.contains(name)).collect())
            .collect()
    }
}
