//! Runs a script against real processes on the wall clock, and measures whether the machine stalled
//! meanwhile.

use std::time::Duration;

use http::Method;
use tokio::time::{Instant, sleep_until};

use super::player::{EXTERNAL_URL, LIKE_ALERTMANAGER, System, play};
use super::script::Script;
use super::transcript::Transcript;
use crate::harness::{
    Alertmanager, Api, Release, Sink, Tocsin, TocsinBuilder, eventually, free_port,
};

/// A delay this long can move a command past a flush: the scripts leave a margin of 500ms.
const STALL: Duration = Duration::from_millis(300);
/// How often the processes are probed while a script waits.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Program {
    Alertmanager,
    Tocsin,
}

/// Returns the transcript of one run. If the machine stalled during it, `accept_stalled` must accept
/// the transcript.
pub(super) async fn run(
    program: Program,
    script: &Script,
    accept_stalled: impl Fn(&Transcript) -> bool,
) -> Result<Transcript, String> {
    let mut processes = Processes::start(program, script).await;
    let transcript = play(&mut processes, script).await;
    if let [Peer { process: Process::Tocsin(_), api }] = processes.peers.as_slice() {
        api.assert_balance().await;
    }
    if processes.longest_delay < STALL || accept_stalled(&transcript) {
        return Ok(transcript);
    }
    Err(format!(
        "{}: {program:?}: the machine stalled for {:?}. Reduce its load.",
        script.name, processes.longest_delay
    ))
}

enum Process {
    Alertmanager(Box<Alertmanager>),
    Tocsin(Box<Tocsin>),
}

struct Peer {
    process: Process,
    api: Api,
}

struct Processes {
    peers: Vec<Peer>,
    sink: Sink,
    next_probe: Instant,
    /// The longest that a timer of the harness was late or a process took to respond.
    longest_delay: Duration,
}

impl Processes {
    async fn start(program: Program, script: &Script) -> Self {
        let sink = Sink::start().await;
        let config = script.config_for(&sink);
        let ports: Vec<u16> = (0..script.members).map(|_| free_port()).collect();
        let mut peers = Vec::new();
        for port in &ports {
            let mut flags = vec![format!("--web.external-url={EXTERNAL_URL}")];
            flags.extend_from_slice(&script.flags);
            if script.members == 1 {
                flags.push("--cluster.listen-address=".to_owned());
            } else {
                flags.push(format!("--cluster.listen-address=127.0.0.1:{port}"));
                flags.push("--cluster.settle-timeout=0s".to_owned());
                let earlier = ports.iter().take_while(|peer| *peer != port);
                flags.extend(earlier.map(|peer| format!("--cluster.peer=127.0.0.1:{peer}")));
            }
            peers.push(Peer::start(program, script, &config, flags).await);
        }
        if script.members > 1 {
            for peer in &peers {
                eventually("all peers know each other", || async {
                    let status = peer.api.json("/api/v2/status").await;
                    (status["cluster"]["peers"].as_array()?.len() == script.members).then_some(())
                })
                .await;
            }
        }
        Self { peers, sink, next_probe: Instant::now(), longest_delay: Duration::ZERO }
    }

    fn measure_delay(&mut self, since: Instant) {
        self.longest_delay = self.longest_delay.max(since.elapsed());
    }
}

impl System for Processes {
    fn sink(&self) -> &Sink {
        &self.sink
    }

    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::now()
    }

    async fn pass(&mut self, duration: Duration) {
        let end = Instant::now() + duration;
        while Instant::now() < end {
            if Instant::now() >= self.next_probe {
                // The scheduler can starve one process while the harness runs on time.
                for peer in 0..self.peers.len() {
                    self.request(peer, Method::GET, "/-/healthy", String::new()).await;
                }
                self.next_probe = Instant::now() + PROBE_INTERVAL;
            }
            let wake = end.min(self.next_probe);
            sleep_until(wake).await;
            self.measure_delay(wake);
        }
    }

    async fn request(
        &mut self,
        peer: usize,
        method: Method,
        path: &str,
        body: String,
    ) -> (u16, String) {
        let sent = Instant::now();
        let mut request = self.peers[peer].api.request(method, path);
        if !body.is_empty() {
            request = request.header("content-type", "application/json").body(body);
        }
        let response = request.send().await.expect("a response");
        let result = (response.status().as_u16(), response.text().await.expect("a body"));
        self.measure_delay(sent);
        result
    }

    async fn reload(&mut self, config: &str) -> Result<(), String> {
        for peer in &self.peers {
            match &peer.process {
                Process::Alertmanager(alertmanager) => alertmanager.set_config(config),
                Process::Tocsin(tocsin) => tocsin.set_config(config),
            }
            let (status, text) = peer.api.reload().await;
            if status != 200 {
                return Err(text);
            }
        }
        Ok(())
    }

    async fn restart(&mut self) {
        for peer in &mut self.peers {
            match &mut peer.process {
                Process::Alertmanager(alertmanager) => {
                    alertmanager.stop().await;
                    alertmanager.start_again().await;
                }
                Process::Tocsin(tocsin) => {
                    assert_eq!(tocsin.stop().await, Some(0));
                    tocsin.start().await;
                }
            }
        }
    }
}

impl Peer {
    async fn start(
        program: Program,
        script: &Script,
        config: &str,
        mut flags: Vec<String>,
    ) -> Self {
        let prefix = script.prefix.as_deref();
        if program == Program::Alertmanager {
            flags.extend(prefix.map(|prefix| format!("--web.route-prefix={prefix}")));
            let alertmanager = Alertmanager::start_with(Release::Newest, config, &flags).await;
            let client = reqwest::Client::builder().no_proxy().build().expect("a client");
            let base = format!("http://{}{}", alertmanager.address(), prefix.unwrap_or_default());
            return Self {
                process: Process::Alertmanager(Box::new(alertmanager)),
                api: Api::with_client(client, base),
            };
        }
        flags.push(LIKE_ALERTMANAGER.to_owned());
        let mut builder = flags.into_iter().fold(TocsinBuilder::new(config), TocsinBuilder::flag);
        if let Some(prefix) = prefix {
            builder = builder.route_prefix(prefix);
        }
        let tocsin = builder.start().await;
        Self { api: Api::clone(&tocsin), process: Process::Tocsin(Box::new(tocsin)) }
    }
}
