//! Pushes a job's alert.
//!
//! amtool's configuration usually names an Alertmanager. A push to that address bypasses tocsin, so
//! an outage would lose the page. But the file may also hold tocsin's address or password, so it is
//! the second choice.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::os::fd::AsFd as _;
use std::time::Duration;

use tokio::time::Instant;

use super::job::Job;
use super::warn;
use crate::cli::alert::post_until;
use crate::cli::amtool::{self, http_client_as, split_credentials};
use crate::cli::with_causes;
use crate::client::{self, ApiV2, Endpoint, PostableAlert};
use crate::daemon::{JOB_USER_AGENT, SIDECAR_ADDRESS};
use crate::model::{parse_flag_duration, redact_login};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// The file descriptors of a push: six for the runtime, and one for the connection.
const DESCRIPTORS: usize = 7;

pub(super) fn push(job: &Job, alert: &PostableAlert) {
    let name = &job.name;

    let tocsin = Target::new(&amtool::from_environment().collect());
    let Err(error) = tocsin.post(alert) else { return };
    let url = redact_login(&tocsin.url);
    warn(&format!("could not push {name} to tocsin at {url}: {}", with_causes(&error)));

    let second = match amtool::defaults() {
        Ok(settings) => Target::new(&settings),
        Err(error) => return warn(&format!("ignoring amtool's configuration: {error}")),
    };
    if second == tocsin {
        return;
    }

    let url = redact_login(&second.url);
    match second.post(alert) {
        Ok(()) => warn(&format!(
            "pushed {name} to {url} with amtool's configuration instead. If tocsin needs these \
             settings, set TOCSIN_URL and TOCSIN_HTTP_CONFIG_FILE."
        )),
        Err(error) => {
            let error = with_causes(&error);
            warn(&format!("could not push {name} to {url} with amtool's configuration: {error}"));
        }
    }
}

#[derive(PartialEq, Eq)]
struct Target {
    url: String,
    http_config: Option<String>,
    timeout: Duration,
}

impl Target {
    /// The keys of `settings` are amtool's flags.
    fn new(settings: &BTreeMap<String, String>) -> Self {
        let url = settings.get(amtool::ALERTMANAGER_URL).cloned();
        let timeout = settings.get("timeout").and_then(|text| parse_flag_duration(text).ok());
        Self {
            url: url.unwrap_or_else(|| format!("http://{SIDECAR_ADDRESS}")),
            http_config: settings.get(amtool::HTTP_CONFIG).cloned(),
            timeout: timeout.unwrap_or(DEFAULT_TIMEOUT),
        }
    }

    fn post(&self, alert: &PostableAlert) -> anyhow::Result<()> {
        check_descriptors()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let (url, login) = split_credentials(&self.url);
            let endpoint = Endpoint::parse(&url)?;
            let file = self.http_config.as_deref().map(OsStr::new);
            let http = http_client_as(JOB_USER_AGENT, &endpoint, login, file)?;

            let deadline = Instant::now() + self.timeout;
            let client = ApiV2::new(client::HttpClient(http), endpoint, deadline);
            let alerts = std::slice::from_ref(alert);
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
