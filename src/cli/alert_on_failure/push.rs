//! Hands a job's alerts to tocsin: through the spool if possible, and by a push.

use std::io;
use std::os::fd::AsFd as _;
use std::path::Path;
use std::time::Duration;

use http::StatusCode;
use tokio::time::Instant;

use super::spooled::Spooled;
use super::warn;
use crate::cli::alert::post_until;
use crate::cli::amtool::{self, ApiError, ApiV2, http_client_as, split_credentials};
use crate::cli::with_causes;
use crate::daemon::JOB_USER_AGENT;
use crate::flags::SIDECAR_ADDRESS;
use crate::model::{Endpoint, redact_login};
use crate::spool::{self, JobResult};

/// systemd's socket accepts a connection while tocsin is down, so even one attempt needs a limit.
const SPOOLED_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an alert that is not in the spool is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The file descriptors of a push: six for the runtime, and one for the connection.
const DESCRIPTORS: usize = 7;

pub(super) struct Outbox<'a> {
    job_name: &'a str,
    url: String,
    http_config: Option<String>,
    spooled: Option<Spooled>,
}

impl<'a> Outbox<'a> {
    /// Spools the alert that fires unless another replaces it.
    pub(super) fn open(job_name: &'a str, url: Option<&str>, unfinished: JobResult) -> Self {
        let mut settings = amtool::merge(vec![amtool::from_environment().collect()], url);
        let url = url.map(str::to_owned).or_else(|| settings.remove(amtool::ALERTMANAGER_URL));
        let url = url.unwrap_or_else(|| format!("http://{SIDECAR_ADDRESS}"));

        // A mistyped address must not lose the page, so the local tocsin takes the result.
        let endpoint = Endpoint::parse(&url).ok();
        let has_spool = endpoint.is_none_or(|it| spool::serves(&it, SIDECAR_ADDRESS));
        let spooled = has_spool.then(Spooled::default);
        if let Some(spooled) = &spooled {
            spooled.create(unfinished);
        }
        Self { job_name, url, http_config: settings.remove(amtool::HTTP_CONFIG), spooled }
    }

    /// Sends an alert about a job that still runs.
    pub(super) fn send(&self, alert: &JobResult) {
        self.deliver(alert);
    }

    /// Sends the run's result. Unless tocsin accepts or refuses it, the file stays in the spool.
    pub(super) fn finish(self, alert: &JobResult) {
        if self.deliver(alert)
            && let Some(spooled) = &self.spooled
        {
            spooled.remove();
        }
    }

    /// Returns true if the server has accepted the alert, or would refuse its file too.
    fn deliver(&self, alert: &JobResult) -> bool {
        let run = self.spooled.as_ref().and_then(|spooled| spooled.record(alert));
        let Err(error) = self.post(alert, run.as_deref()) else { return true };

        let is_refused = matches!(
            error.downcast_ref(),
            Some(ApiError::Refused { status: StatusCode::BAD_REQUEST, payload, .. }) if !payload.is_empty()
        );
        let (name, url, error) = (self.job_name, redact_login(&self.url), with_causes(&error));
        let kept = run
            .filter(|_| !is_refused)
            .map(|_| format!(". The result waits in {}", spool::DIRECTORY));
        let kept = kept.unwrap_or_default();
        warn(&format!("could not push {name} to tocsin at {url}: {error}{kept}"));
        is_refused
    }

    /// `run` is the name of the file that holds the alert.
    fn post(&self, alert: &JobResult, run: Option<&str>) -> anyhow::Result<()> {
        check_descriptors()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let (url, login) = split_credentials(&self.url);
            let endpoint = Endpoint::parse(&url)?;
            let file = self.http_config.as_deref().map(Path::new);
            let http = http_client_as(JOB_USER_AGENT, &endpoint, login, file)?;
            let alerts = std::slice::from_ref(alert);

            if let Some(run) = run {
                let deadline = Instant::now() + SPOOLED_TIMEOUT;
                let client = ApiV2::new(http.clone(), endpoint.clone(), deadline);
                match client.post_alerts_with(alerts, Some((spool::RUN_PARAMETER, run))).await {
                    // That tocsin has another spool, as in a container.
                    Err(ApiError::Unexpected { status: StatusCode::GONE, .. }) => {}
                    // The URL would put the file's private name into the job's log.
                    Err(ApiError::Send { source, .. }) => return Err(source.into()),
                    posted => return Ok(posted?),
                }
            }

            let deadline = Instant::now() + RETRY_TIMEOUT;
            let client = ApiV2::new(http, endpoint, deadline);
            post_until(&client, alerts, deadline, |error| warn(&format!("{error}; retrying")))
                .await?;
            Ok(())
        })
    }
}

/// Tokio panics if it runs out of file descriptors while it builds a runtime.
fn check_descriptors() -> io::Result<()> {
    let copies = (0..DESCRIPTORS).map(|_| io::stderr().as_fd().try_clone_to_owned());
    copies.collect::<io::Result<Vec<_>>>().map(drop)
}
