//! Shared by the benchmarks: a server process with its resource usage, a connection to it, and a
//! sink.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;

/// Alerts per request.
pub(crate) const BATCH: usize = 256;

/// A directory on the same disk as the build.
pub(crate) const DISK: &str = env!("CARGO_TARGET_TMPDIR");
/// The longest wait for a startup, a response or an exit. Valgrind on a loaded machine is slow.
const TIMEOUT: Duration = Duration::from_mins(5);

/// A server process with its own directory. It is killed when dropped.
pub(crate) struct Server {
    pub(crate) child: Child,
    program: Command,
    port: u16,
    pub(crate) directory: PathBuf,
    pub(crate) ready_after: Duration,
}

impl Drop for Server {
    fn drop(&mut self) {
        // Errors mean that the process has already exited.
        if std::env::var_os("LLVM_PROFILE_FILE").is_some() {
            // An instrumented build writes its profile when it exits.
            let _exited = kill_process(Pid::from_child(&self.child), Signal::TERM);
            let deadline = Instant::now() + TIMEOUT;
            while matches!(self.child.try_wait(), Ok(None)) && Instant::now() < deadline {
                thread::sleep(Duration::from_millis(10));
            }
        }
        drop(self.child.kill());
        drop(self.child.wait());
        drop(std::fs::remove_dir_all(&self.directory));
    }
}

impl Server {
    /// The real Alertmanager.
    pub(crate) fn alertmanager(program: &Path, configuration: &str) -> Self {
        Self::start(command(program), configuration, &["--log.level=error"])
    }

    /// Starts a program that accepts Alertmanager's flags, with clustering disabled.
    pub(crate) fn start(program: Command, configuration: &str, flags: &[&str]) -> Self {
        Self::start_in(Path::new(DISK), program, &[configuration], flags)
    }

    /// Like [`Self::start`], with any number of config files, in a directory under `parent`.
    pub(crate) fn start_in(
        parent: &Path,
        mut program: Command,
        configurations: &[&str],
        flags: &[&str],
    ) -> Self {
        let directory = parent.join(format!("tocsin-bench-{}", std::process::id()));
        drop(std::fs::remove_dir_all(&directory));
        std::fs::create_dir_all(&directory).expect("a directory");
        for (index, configuration) in configurations.iter().enumerate() {
            let file = format!("config-{index}.yml");
            std::fs::write(directory.join(&file), configuration).expect("a file");
            program.arg(format!("--config.file={file}"));
        }
        let port = TcpListener::bind("127.0.0.1:0")
            .and_then(|listener| listener.local_addr())
            .expect("a port")
            .port();
        let began = Instant::now();
        let child = program
            .current_dir(&directory)
            .arg("--cluster.listen-address=")
            .args(flags)
            .arg("--storage.path=data")
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(directory.join("log")).expect("a log"))
            .spawn()
            .unwrap_or_else(|error| panic!("cannot run {:?}: {error}", program.get_program()));
        let mut server = Self { child, program, port, directory, ready_after: Duration::ZERO };
        server.wait_until_ready(began);
        server
    }

    /// Kills the process and restarts it on the same data.
    pub(crate) fn restart(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).expect("the process exits");
        let began = Instant::now();
        self.child = self.program.spawn().expect("the server");
        self.wait_until_ready(began);
    }

    fn wait_until_ready(&mut self, began: Instant) {
        while !self.raw_get("/-/ready").is_ok_and(|response| response.starts_with(b"HTTP/1.1 200"))
        {
            let exit = self.child.try_wait().expect("the server's status");
            assert!(exit.is_none(), "the server exited with {exit:?}:\n{}", self.log());
            assert!(began.elapsed() < TIMEOUT, "the server did not become ready:\n{}", self.log());
            thread::sleep(Duration::from_micros(500));
        }
        self.ready_after = began.elapsed();
        self.settle();
    }

    /// What the process has written to stderr.
    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.directory.join("log")).unwrap_or_default()
    }

    /// The value of a series on `/metrics`.
    pub(crate) fn metric(&self, series: &str) -> f64 {
        let response = self.raw_get("/metrics").expect("the metrics");
        String::from_utf8_lossy(&response)
            .lines()
            .find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
            .unwrap_or_else(|| panic!("/metrics has no {series}"))
    }

    /// Sends a GET request. Returns the raw response, including its headers.
    pub(crate) fn raw_get(&self, path: &str) -> std::io::Result<Vec<u8>> {
        self.raw_get_with(path, "")
    }

    fn raw_get_with(&self, path: &str, headers: &str) -> std::io::Result<Vec<u8>> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port))?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(
            format!("GET {path} HTTP/1.1\r\nHost: bench\r\n{headers}Connection: close\r\n\r\n")
                .as_bytes(),
        )?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response)?;
        Ok(response)
    }

    /// Sends a GET request and asserts a 200.
    pub(crate) fn get(&self, path: &str) {
        self.get_with(path, "");
    }

    /// Like [`Self::get`], with more headers. Each must end in CRLF.
    pub(crate) fn get_with(&self, path: &str, headers: &str) {
        let response = self.raw_get_with(path, headers).expect("a response");
        assert!(response.starts_with(b"HTTP/1.1 200"), "{:?}", String::from_utf8_lossy(&response));
    }

    /// The CPU seconds that the process spends on `work` and until it is idle again.
    pub(crate) fn cost(&self, work: impl FnOnce()) -> f64 {
        let before = self.cpu_seconds();
        work();
        self.settle();
        self.cpu_seconds() - before
    }

    /// Opens a new connection.
    pub(crate) fn connect(&self) -> Connection {
        let stream = TcpStream::connect(("127.0.0.1", self.port)).expect("a connection");
        stream.set_nodelay(true).expect("TCP_NODELAY");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        Connection { stream, pending: Vec::new() }
    }

    /// Waits until the process is idle.
    pub(crate) fn settle(&self) {
        let mut last = self.cpu_seconds();
        for _attempt in 0..1000 {
            // The history batches its writes for 500ms.
            thread::sleep(Duration::from_millis(600));
            let now = self.cpu_seconds();
            if now - last < 0.011 && !self.is_runnable() {
                return;
            }
            last = now;
        }
    }

    /// Returns true if a thread waits for a core or the disk. On a loaded machine, a busy process
    /// may get no CPU time.
    fn is_runnable(&self) -> bool {
        let threads =
            std::fs::read_dir(format!("/proc/{}/task", self.child.id())).expect("its threads");
        threads
            .filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("stat")).ok())
            .any(|stat| stat.rsplit(") ").next().is_some_and(|state| state.starts_with(['R', 'D'])))
    }

    /// The CPU time of the process so far.
    pub(crate) fn cpu_seconds(&self) -> f64 {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.child.id()))
            .expect("the process's stat file");
        let fields: Vec<&str> =
            stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
        let ticks: u64 = fields[11..13].iter().filter_map(|field| field.parse::<u64>().ok()).sum();
        ticks as f64 / 100.0
    }

    pub(crate) fn resident_kib(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id()))
            .expect("the process's status file");
        let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap_or_default();
        line.split_whitespace().nth(1).and_then(|kib| kib.parse().ok()).unwrap_or_default()
    }
}

/// The binary that was built with the benchmark, unless `TOCSIN_BINARY` names another.
pub(crate) fn program() -> String {
    std::env::var("TOCSIN_BINARY").unwrap_or_else(|_| env!("CARGO_BIN_EXE_tocsin").to_owned())
}

/// Debian's builds read their templates from `/usr/share/prometheus`. If the package is only
/// unpacked, its copy is bind-mounted there, in a private mount namespace.
fn command(program: &Path) -> Command {
    let share = program
        .ancestors()
        .nth(2)
        .map(|usr| usr.join("share/prometheus"))
        .filter(|share| share.is_dir());
    let Some(share) = share else { return Command::new(program) };
    let script =
        r#"mkdir -p /usr/share/prometheus && mount --bind "$0" /usr/share/prometheus && exec "$@""#;
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", script]).arg(share).arg(program);
    command
}

/// The newest Alertmanager in `$TOCSIN_PEERS`.
pub(crate) fn real_alertmanager() -> Option<PathBuf> {
    let peers = std::env::var_os("TOCSIN_PEERS")?;
    let packages = std::fs::read_dir(peers).ok()?.filter_map(Result::ok);
    let found = packages.filter_map(|package| {
        let program = package.path().join("usr/bin/prometheus-alertmanager");
        let name = package.file_name().into_string().ok()?;
        let numbers = name.split(|it: char| !it.is_ascii_digit()).filter_map(|it| it.parse().ok());
        program.exists().then(|| (numbers.collect::<Vec<u64>>(), program))
    });

    let (_, program) = found.max()?;
    eprintln!("Using {}", program.display());
    Some(program)
}

/// A keep-alive connection.
pub(crate) struct Connection {
    stream: TcpStream,
    pending: Vec<u8>,
}

impl Connection {
    /// Posts JSON and asserts a 200.
    pub(crate) fn post(&mut self, path: &str, body: &str) {
        let request = format!(
            "POST {path} HTTP/1.1\r\nHost: bench\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.stream.write_all(request.as_bytes()).expect("a request");
        let mut piece = [0; 4096];
        loop {
            if let Some(end) = message_end(&self.pending) {
                let response: Vec<u8> = self.pending.drain(..end).collect();
                assert!(
                    response.starts_with(b"HTTP/1.1 200"),
                    "{:?}",
                    String::from_utf8_lossy(&response)
                );
                return;
            }
            let length = self.stream.read(&mut piece).expect("a response");
            assert!(length > 0, "the connection was closed");
            self.pending.extend_from_slice(&piece[..length]);
        }
    }

    /// Posts `count` alerts, [`BATCH`] per request.
    pub(crate) fn post_alerts(&mut self, count: usize, alert: impl Fn(usize) -> String) {
        for first in (0..count).step_by(BATCH) {
            let alerts: Vec<String> = (first..count.min(first + BATCH)).map(&alert).collect();
            self.post("/api/v2/alerts", &format!("[{}]", alerts.join(",")));
        }
    }
}

/// The length of the first HTTP message in `bytes`, if it is complete.
fn message_end(bytes: &[u8]) -> Option<usize> {
    let head = bytes.windows(4).position(|window| window == b"\r\n\r\n")? + 4;
    let text = String::from_utf8_lossy(&bytes[..head]).to_ascii_lowercase();
    let length =
        text.lines().find_map(|line| line.strip_prefix("content-length:")?.trim().parse().ok());
    Some(head + length.unwrap_or(0)).filter(|end| *end <= bytes.len())
}

/// A minimal HTTP server that passes each raw request to a function and responds with 200.
pub(crate) struct Sink {
    pub(crate) port: u16,
}

impl Sink {
    pub(crate) fn start(on_request: impl Fn(&[u8]) + Clone + Send + 'static) -> Self {
        Self::responding(move |request| {
            on_request(request);
            ""
        })
    }

    /// `on_request` returns the body of the response.
    pub(crate) fn responding(
        on_request: impl Fn(&[u8]) -> &'static str + Clone + Send + 'static,
    ) -> Self {
        Self::serving(move |stream| serve_connection(stream, on_request.clone()))
    }

    /// Runs `serve` for each connection, in any protocol.
    pub(crate) fn serving<F>(serve: impl Fn(tokio::net::TcpStream) -> F + Send + 'static) -> Self
    where
        F: Future<Output = std::io::Result<()>> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        listener.set_nonblocking(true).expect("a listener");
        let port = listener.local_addr().expect("a local address").port();
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
            runtime.expect("a runtime").block_on(async move {
                let listener = tokio::net::TcpListener::from_std(listener).expect("a listener");
                while let Ok((stream, _peer)) = listener.accept().await {
                    tokio::spawn(serve(stream));
                }
            });
        });
        Self { port }
    }
}

async fn serve_connection(
    mut stream: tokio::net::TcpStream,
    on_request: impl Fn(&[u8]) -> &'static str,
) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    let mut pending = Vec::new();
    loop {
        while let Some(end) = message_end(&pending) {
            let body = on_request(&pending[..end]);
            pending.drain(..end);
            let response =
                format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.write_all(response.as_bytes()).await?;
        }
        if stream.read_buf(&mut pending).await? == 0 {
            return Ok(());
        }
    }
}
