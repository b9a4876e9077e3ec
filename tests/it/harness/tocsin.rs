//! Runs the tocsin binary as a child process.

use std::net::TcpListener;
use std::ops::Deref;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::{Api, DEADLINE, eventually, free_port, plain_client, send_signal};

#[derive(Debug, Default)]
struct Launch {
    flags: Vec<String>,
    environment: Vec<(String, String)>,
    /// A wrapper command that executes tocsin, with its own arguments.
    launcher: Vec<String>,
    stdin: Option<OwnedFd>,
    is_socket_only: bool,
}

/// Prepares the files and flags of a [`Tocsin`].
#[derive(Debug)]
pub(crate) struct TocsinBuilder {
    directory: TempDir,
    api: Api,
    port: u16,
    launch: Launch,
}

impl TocsinBuilder {
    /// Uses `prometheus_yml` as the config file. It may also be an `alertmanager.yml`.
    pub(crate) fn new(prometheus_yml: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::write(directory.path().join("prometheus.yml"), prometheus_yml)
            .expect("the configuration");
        let port = free_port();
        Self { directory, api: Api::new(port), port, launch: Launch::default() }
    }

    /// Forwards to the Alertmanagers at these addresses, through file discovery in
    /// `alertmanagers.json`.
    pub(crate) fn forwarding_to(addresses: &[String]) -> Self {
        let builder = Self::new(
            "alerting:\n  alertmanagers:\n    - timeout: 10s\n      file_sd_configs:\n        - files: [alertmanagers.json]\n",
        );
        write_targets(builder.directory.path(), addresses);
        builder
    }

    pub(crate) fn flag(mut self, flag: impl Into<String>) -> Self {
        self.launch.flags.push(flag.into());
        self
    }

    pub(crate) fn environment(mut self, name: &str, value: impl Into<String>) -> Self {
        self.launch.environment.push((name.to_owned(), value.into()));
        self
    }

    /// Writes a file next to the config file.
    pub(crate) fn file(self, name: &str, text: impl AsRef<[u8]>) -> Self {
        std::fs::write(self.directory().join(name), text).expect("a file");
        self
    }

    /// Starts tocsin through a wrapper command, which gets tocsin's command line as its last
    /// arguments.
    pub(crate) fn launched_by(mut self, launcher: &[&str]) -> Self {
        self.launch.launcher = launcher.iter().map(|&word| word.to_owned()).collect();
        self
    }

    /// Passes `listener` as stdin, for a launcher that imitates systemd's socket activation.
    pub(crate) fn listener_as_stdin(mut self, listener: TcpListener) -> Self {
        self.port = listener.local_addr().expect("a local address").port();
        self.api = Api::new(self.port);
        self.launch.stdin = Some(listener.into());
        self
    }

    /// Makes tocsin listen only on its Unix socket.
    pub(crate) fn without_tcp(mut self) -> Self {
        self.launch.is_socket_only = true;
        self
    }

    /// Makes the test use this client and URL scheme.
    pub(crate) fn with_client(mut self, client: reqwest::Client, scheme: &str) -> Self {
        self.api = Api::with_client(client, format!("{scheme}://127.0.0.1:{}", self.port));
        self
    }

    /// Sets `--web.route-prefix`, and makes the test's requests use it.
    pub(crate) fn route_prefix(mut self, prefix: &str) -> Self {
        let client = plain_client().build().expect("a client");
        self.api = Api::with_client(client, format!("http://127.0.0.1:{}{prefix}", self.port));
        self.flag(format!("--web.route-prefix={prefix}"))
    }

    /// The working directory, which holds all files.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Starts it and waits until it is ready.
    pub(crate) async fn start(self) -> Tocsin {
        let mut tocsin = self.build();
        tocsin.start().await;
        tocsin
    }

    /// Returns the instance without starting it.
    pub(crate) fn build(self) -> Tocsin {
        Tocsin {
            child: None,
            directory: self.directory,
            api: self.api,
            port: self.port,
            launch: self.launch,
        }
    }
}

/// The binary that was built with the tests, unless `TOCSIN_BINARY` names another.
pub(crate) fn binary() -> String {
    std::env::var("TOCSIN_BINARY").unwrap_or_else(|_| env!("CARGO_BIN_EXE_tocsin").to_owned())
}

/// Replaces `alertmanagers.json`, a file for file discovery.
pub(super) fn write_targets(directory: &Path, addresses: &[String]) {
    replace(&directory.join("alertmanagers.json"), &json!([{ "targets": addresses }]).to_string());
}

/// Replaces a file by an atomic rename.
fn replace(path: &Path, text: &str) {
    let partial = path.with_extension("partial");
    std::fs::write(&partial, text).expect("a file");
    std::fs::rename(partial, path).expect("a rename");
}

/// Returns true if the process's log thread is runnable or waits for the disk.
fn is_writing_log(process: u32) -> bool {
    let threads =
        std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    threads
        .filter_map(|thread| std::fs::read_to_string(thread.path().join("stat")).ok())
        .any(|stat| stat.contains("(log) R") || stat.contains("(log) D"))
}

/// A tocsin instance with its own directory and port. It can be stopped and restarted.
#[derive(Debug)]
pub(crate) struct Tocsin {
    child: Option<Child>,
    directory: TempDir,
    api: Api,
    port: u16,
    launch: Launch,
}

impl Deref for Tocsin {
    type Target = Api;

    fn deref(&self) -> &Api {
        &self.api
    }
}

impl Tocsin {
    /// Starts it (again) and waits until it is ready.
    pub(crate) async fn start(&mut self) {
        self.spawn();
        eventually("tocsin is ready", || async {
            self.get("/-/ready").await.filter(|response| response == "OK")
        })
        .await;
    }

    /// Replaces the flags for the next startup.
    pub(crate) fn set_flags(&mut self, flags: &[&str]) {
        self.launch.flags = flags.iter().map(ToString::to_string).collect();
    }

    /// Starts it (again) without waiting.
    pub(crate) fn spawn(&mut self) {
        let log = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.log_path())
            .expect("a log");
        let binary = binary();
        let mut words = self.launch.launcher.iter().chain([&binary]);
        let stdin =
            self.launch.stdin.as_ref().map(|stdin| stdin.try_clone().expect("a descriptor"));
        // `TOCSIN_BINARY` may be a release that clusters by default, on a port that all tests
        // would share.
        let in_cluster = self.launch.flags.iter().any(|flag| flag.starts_with("--cluster."));
        let cluster = (!in_cluster).then_some("--cluster.listen-address=");
        let has_storage = self.launch.flags.iter().any(|flag| flag.starts_with("--storage.path="));
        let tcp = format!("--web.listen-address=127.0.0.1:{}", self.port);
        let child = Command::new(words.next().expect("a program"))
            .args(words)
            .current_dir(self.directory.path())
            .arg("--config.file=prometheus.yml")
            .args((!has_storage).then_some("--storage.path=data"))
            .args((!self.launch.is_socket_only).then_some(tcp))
            .arg("--web.listen-address=unix:tocsin.sock")
            .args(cluster)
            .args(&self.launch.flags)
            .envs(self.launch.environment.iter().map(|(name, value)| (name, value)))
            .stdin(stdin.map_or_else(Stdio::null, Stdio::from))
            .stdout(Stdio::null())
            .stderr(log)
            .kill_on_drop(true)
            .spawn()
            .expect("the binary");
        self.child = Some(child);
    }

    /// Waits for the process to exit, and returns its exit code.
    pub(crate) async fn exit_code(&mut self) -> Option<i32> {
        let mut child = self.child.take()?;
        tokio::time::timeout(DEADLINE, child.wait())
            .await
            .expect("the process exits in time")
            .expect("a status")
            .code()
    }

    /// Waits until an Alertmanager's first refill has ended and its start time is saved, which
    /// happens in the background. After an earlier kill, tocsin resends every firing alert.
    pub(crate) async fn wait_for_refill(&self) {
        let file = self.directory().join("data/targets.json");
        eventually("the end of the refill is saved", || async {
            std::fs::read_to_string(&file).ok().filter(|text| text.contains("refilledStart"))
        })
        .await;
    }

    /// Sends SIGKILL and waits for the exit.
    pub(crate) async fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().await.expect("a process to kill");
        }
    }

    /// Kills it and starts it again.
    pub(crate) async fn crash_and_restart(&mut self) {
        self.kill().await;
        self.start().await;
    }

    /// Sends SIGTERM, waits for the exit, and returns the exit code.
    pub(crate) async fn stop(&mut self) -> Option<i32> {
        self.signal("TERM").await;
        self.exit_code().await
    }

    /// The process ID.
    pub(crate) fn id(&self) -> u32 {
        self.child.as_ref().and_then(Child::id).expect("a running tocsin")
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// Sends a signal by name.
    pub(crate) async fn signal(&self, name: &str) {
        send_signal(self.id(), name);
        if name == "STOP" {
            // The other threads keep running until one thread has handled the signal.
            eventually("the process is suspended", || async {
                let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.id()))
                    .expect("a process");
                stat.contains(") T ").then_some(())
            })
            .await;
        }
    }

    /// Replaces the targets of the file discovery, by an atomic rename.
    pub(crate) fn set_targets(&self, addresses: &[String]) {
        write_targets(self.directory.path(), addresses);
    }

    /// The working directory, which holds all files.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The path of its Unix socket.
    pub(crate) fn socket(&self) -> PathBuf {
        self.directory.path().join("tocsin.sock")
    }

    /// The log, including earlier runs of this instance.
    pub(crate) fn log(&self) -> String {
        // A response can overtake the lines that its request has queued.
        while self.child.as_ref().and_then(Child::id).is_some_and(is_writing_log) {
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        std::fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    fn log_path(&self) -> PathBuf {
        self.directory.path().join("tocsin.log")
    }

    /// Replaces the config file atomically.
    pub(crate) fn set_config(&self, prometheus_yml: &str) {
        self.set_file("prometheus.yml", prometheus_yml);
    }

    /// Replaces a file next to the config file atomically.
    pub(crate) fn set_file(&self, name: &str, text: &str) {
        replace(&self.directory().join(name), text);
    }

    /// Waits for a log line that contains all of `parts`, and returns it.
    pub(crate) async fn wait_for_log(&self, parts: &[&str]) -> String {
        eventually(&format!("a log line with {parts:?}"), || async {
            let log = self.log();
            log.lines().find(|line| parts.iter().all(|part| line.contains(part))).map(str::to_owned)
        })
        .await
    }

    /// Points a subcommand at this instance. Queries run at a low priority, so they can outlast the
    /// default timeout on a busy machine.
    pub(crate) fn connection_flags(&self) -> [String; 2] {
        [format!("--tocsin.url={}", self.url("")), format!("--timeout={}s", DEADLINE.as_secs())]
    }

    /// Runs a tocsin subcommand against this instance.
    pub(crate) async fn command(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
        command.args(arguments).args(self.connection_flags()).output().await.expect("the binary")
    }

    /// Asserts that `tocsin replay` reproduces exactly the notifications in the history.
    pub(crate) async fn assert_replayed(&self) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
        let output =
            command.current_dir(self.directory()).arg("replay").output().await.expect("the binary");
        let report = String::from_utf8_lossy(&output.stdout);
        println!("{report}");
        assert!(
            report.contains("match the history, 0 do not")
                && !report.starts_with("0 notifications"),
            "{output:?}"
        );
    }

    /// Returns the stdout of [`Self::command`].
    pub(crate) async fn printed(&self, arguments: &[&str]) -> String {
        String::from_utf8(self.command(arguments).await.stdout).expect("UTF-8")
    }

    /// Pushes alerts over the Unix socket, and returns the status.
    pub(crate) async fn push_over_socket(&self, alerts: &Value) -> u16 {
        let client = plain_client().unix_socket(self.socket()).build().expect("a client");
        let response = client
            .post("http://tocsin/api/v2/alerts")
            .json(alerts)
            .send()
            .await
            .expect("a response");
        response.status().as_u16()
    }
}
