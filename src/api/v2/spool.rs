//! Accepts the jobs' results from the spool, and keeps their pushes in order with it.
//!
//! Suppose that a job failed while tocsin was down, and its next run succeeds right after the
//! startup. If that push overtook the file, the alert would fire until the run after. So a job's
//! push waits until the spool has been taken. A result that the store has no room for stays, and
//! holds up only the later results of its own job.
//!
//! A push can also be the older one, if it waited in systemd's socket. So it names its file, and is
//! rejected if that file has been taken.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use http::{Request, StatusCode};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::intake::Intake;
use crate::api::http::access::Members;
use crate::api::http::query::Query;
use crate::api::http::web_config::WebConfig;
use crate::api::metrics::ApiMetrics;
use crate::daemon::{Handle, JOB_USER_AGENT, clock};
use crate::engine::{JobRun, Pusher};
use crate::net::Peer;
use crate::spool::{Content, DIRECTORY, DefaultAddress, RUN_PARAMETER, Reader, SpoolError};

const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// How long a push without a file waits for the spool, whose disk may hang.
const MAX_WAIT_WITHOUT_FILE: Duration = Duration::from_secs(2);
const MAX_WAITING_PUSHES: usize = 256;

/// Why a job's push is not accepted.
pub(super) type Refusal = (StatusCode, &'static str);

const TAKEN: Refusal = (StatusCode::GONE, "this run is not in tocsin's spool");
const BEHIND: Refusal =
    (StatusCode::SERVICE_UNAVAILABLE, "earlier runs in the spool are not accepted yet");

struct WaitingPush {
    /// The name of its file.
    run: Option<String>,
    /// See `Stamp::job`.
    job: Option<u64>,
    reply: oneshot::Sender<Result<(), Refusal>>,
}

/// Where the jobs' pushes wait for [`SpoolTask`].
#[derive(Clone)]
pub(super) struct Turns(mpsc::Sender<WaitingPush>);

impl Turns {
    pub(super) fn of<B>(&self, request: &Request<B>, daemon: &Handle) -> Turn {
        let is_local = match request.extensions().get::<Peer>() {
            Some(Peer::Tcp(address)) => address.ip().to_canonical().is_loopback(),
            _ => true,
        };
        if is_local {
            daemon.spool().expect_directory();
        }

        let run = Query::new(request.uri().query()).last(RUN_PARAMETER).map(str::to_owned);
        Turn { queue: self.0.clone(), run }
    }
}

/// The place of one push behind the spool.
pub(super) struct Turn {
    queue: mpsc::Sender<WaitingPush>,
    run: Option<String>,
}

impl Turn {
    /// Returns once the job's earlier results have been accepted.
    pub(super) async fn wait(self, job: Option<u64>) -> Result<(), Refusal> {
        let Self { queue, run } = self;
        let has_file = run.is_some();
        let turn = async {
            let (reply, response) = oneshot::channel();
            drop(queue.send(WaitingPush { run, job, reply }).await);
            response.await.unwrap_or(Err(BEHIND))
        };
        if has_file {
            return turn.await;
        }

        // Nothing else holds this result, so it is accepted in any case.
        let _in_order = timeout(MAX_WAIT_WITHOUT_FILE, turn).await;
        Ok(())
    }
}

/// It has a thread of its own, because it blocks on the disk.
pub(crate) struct SpoolTask {
    pub(crate) address: DefaultAddress,
    pub(crate) daemon: Arc<Handle>,
    /// `None` in standalone mode.
    pub(crate) members: Option<Arc<Members>>,
    pub(crate) metrics: ApiMetrics,
    pub(crate) web: Arc<WebConfig>,
}

impl SpoolTask {
    /// From this call on, the jobs' pushes to `intake` wait for the spool.
    pub(crate) fn start(self, intake: &mut Intake, stop: CancellationToken) -> io::Result<()> {
        let (turns, pushes) = mpsc::channel(MAX_WAITING_PUSHES);
        intake.order_jobs_by(Turns(turns));

        let (intake, runtime) = (intake.clone(), tokio::runtime::Handle::current());
        let run = move || runtime.block_on(stop.run_until_cancelled(self.run(&intake, pushes)));
        thread::Builder::new().name("spool".to_owned()).spawn(run).map(drop)
    }

    /// Scans at once, periodically, and for a job's push if a result may be waiting. Never returns.
    async fn run(&self, intake: &Intake, mut pushes: mpsc::Receiver<WaitingPush>) {
        let mut reader = Reader::default();
        let mut waiting: Vec<WaitingPush> = Vec::new();
        let mut scan_at = Instant::now();
        loop {
            let mut taken = Ok(HashSet::new());
            if scan_at <= Instant::now() || reader.may_have_results() {
                taken = self.take_all(intake, &mut reader).await;
                self.daemon.spool().record(taken.as_ref().err());
                scan_at = Instant::now() + SCAN_INTERVAL;
            }

            for WaitingPush { run, job, reply } in waiting.drain(..) {
                let is_taken = || run.as_ref().is_some_and(|run| !reader.is_waiting(run));
                let _gone = reply.send(match &taken {
                    Ok(held) if job.is_some_and(|job| held.contains(&job)) => Err(BEHIND),
                    Err(SpoolError::Exhausted(_)) => Err(BEHIND),
                    Ok(_) if is_taken() => Err(TAKEN),
                    // An unusable spool must not cost the push too.
                    Ok(_) | Err(_) => Ok(()),
                });
            }
            let next = pushes.recv_many(&mut waiting, MAX_WAITING_PUSHES);
            let _count = timeout_at(scan_at, next).await;
        }
    }

    /// Returns the jobs whose results are left. Each file is removed before the next is accepted. So
    /// a crash can repeat only a job's latest result, which changes nothing.
    async fn take_all(
        &self,
        intake: &Intake,
        reader: &mut Reader,
    ) -> Result<HashSet<u64>, SpoolError> {
        let Self { address, daemon, metrics, web, .. } = self;
        let is_open_to_all = *address == DefaultAddress::Port && !web.requires_login().await;

        let mut held = HashSet::new();
        for entry in reader.scan(is_open_to_all, clock::now())? {
            let client = format!("{JOB_USER_AGENT} at {DIRECTORY}, UID {}", entry.uid);
            match entry.read()? {
                Content::NotReady => continue,
                Content::Invalid(reason) => {
                    intake.discard_spooled(daemon, metrics, &client, &reason)
                }
                Content::Result { stamp, .. } if held.contains(&stamp.job) => continue,
                Content::Result { stamp, body } => {
                    let pusher = self.pusher(entry.uid, is_open_to_all).await;
                    let (run, is_from_terminal) = (stamp.ended_run(), stamp.is_from_terminal);
                    let result = (&body[..], JobRun { run, is_from_terminal });
                    if !intake.post_spooled(daemon, metrics, &client, pusher, result).await {
                        held.insert(stamp.job);
                        continue;
                    }
                }
            }
            reader.remove(&entry);
        }
        Ok(held)
    }

    async fn pusher(&self, user: u32, is_open_to_all: bool) -> Pusher {
        match &self.members {
            None => Pusher::Unidentified,
            Some(members) if is_open_to_all => members.pusher(user).await,
            Some(_) => Pusher::Member(user),
        }
    }
}
