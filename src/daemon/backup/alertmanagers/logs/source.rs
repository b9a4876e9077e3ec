//! Reads one Alertmanager's status, cluster state and failure counters.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use super::UNSUPPORTED;
use super::port::ClusterPort;
use crate::confirm::{ClusterState, Counters, NoLog, ReadConfig, Reading, UnknownReason};
use crate::daemon::backup::alertmanagers::StatusReader;
use crate::gossip::StateReader;
use crate::model::{Silence, Timestamp};
use crate::remote::alertmanager::decode::{decode, decode_silences};
use crate::remote::alertmanager::status::{PlanCache, Status};
use crate::remote::alertmanager::{Client, blocking, counters};

/// What is remembered about an Alertmanager between reads, to make the next one cheap.
#[derive(Debug, Default)]
pub(super) struct Source {
    plans: PlanCache,
    port: ClusterPort,
    /// The silences of the last read by their encoding, so that each is compiled once.
    silences: HashMap<Bytes, Arc<Silence>>,
    /// The reload gauge for which the status is current. A restart changes it too.
    reloaded_at: Option<u64>,
    started_at: Option<Timestamp>,
    /// The [`Counters::version`] of the last read.
    version: Option<(u64, u64)>,
    pub(super) cluster_name: Option<String>,
    pub(super) peers: usize,
    pub(super) has_failed_reload: bool,
    /// Why the last read had the log, but not the counters. It completes "GET /metrics …".
    pub(super) counters_error: Option<String>,
}

impl Source {
    /// The configuration in the last status, once. It is known even if the log cannot be read.
    pub(super) fn take_config(&mut self) -> Option<ReadConfig> {
        self.plans.latest.take()
    }

    /// Fails unless the log or the counters can be read. The error says what to change.
    pub(super) async fn read(
        &mut self,
        client: &Client,
        statuses: &StatusReader,
        reader: &Arc<StateReader>,
    ) -> Result<Reading, UnknownReason> {
        self.counters_error = None;
        let (mut counters, refreshed) = self.read_counters_and_status(client, statuses).await;
        let Some(body) = statuses.last_good(&client.destination()) else {
            self.reloaded_at = None;
            return Err(status_failed(refreshed.err().as_deref().unwrap_or("no response yet")));
        };

        let mut plans = std::mem::take(&mut self.plans);
        let (status, plans) = blocking(move || (Status::parse(&body, &mut plans), plans)).await?;
        self.plans = plans;
        let status = status?;
        self.cluster_name = status.member.as_ref().map(|member| member.name.clone());
        self.peers = status.peers;
        self.has_failed_reload = counters.iter().any(|it| it.has_failed_reload);

        // The previous process's counters would pass for new failures.
        if self.started_at.replace(status.started_at).is_some_and(|at| at != status.started_at) {
            counters = counters::read(client).await;
        }
        let mut recount = None;
        if let Ok(version) = counters.as_ref().map(Counters::version)
            && self.version.replace(version) != Some(version)
        {
            recount = counters::read(client).await.ok();
        }

        let state = self.read_state(client, reader, &status).await;
        if let Err(reason) = state.as_ref().map_err(NoLog::reason)
            && let Err(unreadable) = &counters
        {
            if let Err(error) = refreshed {
                // Nothing has responded, so nothing shows that the configuration still applies.
                self.plans.latest = None;
                return Err(status_failed(&error));
            }
            let cause = format!("{}, and GET /metrics {unreadable}", reason.cause());
            let fix = format!("let tocsin read /metrics, or {}. {UNSUPPORTED}", reason.fix());
            return Err(UnknownReason::new(cause, &fix));
        }

        self.counters_error = counters.as_ref().err().cloned();
        let Status { started_at, plan, reports_time_mutes, .. } = status;
        Ok(Reading {
            started_at,
            plan,
            reports_time_mutes,
            state,
            counters: counters.ok(),
            recount,
        })
    }

    /// Skips the status while it is recent, and the reload gauge shows that it still applies.
    async fn read_counters_and_status(
        &mut self,
        client: &Client,
        statuses: &StatusReader,
    ) -> (Result<Counters, String>, Result<(), String>) {
        let gauge = |counters: &Result<Counters, String>| {
            counters.as_ref().ok().map(|read| read.reloaded_at).filter(|at| *at != 0)
        };
        let (counters, refreshed) = if self.reloaded_at.is_none() {
            tokio::join!(counters::read(client), statuses.refresh(client))
        } else {
            let counters = counters::read(client).await;
            if gauge(&counters) == self.reloaded_at {
                let refreshed = statuses.refresh_if_due(client).await;
                return (counters, refreshed);
            }
            (counters, statuses.refresh(client).await)
        };
        self.reloaded_at = if refreshed.is_ok() { gauge(&counters) } else { None };
        (counters, refreshed)
    }

    async fn read_state(
        &mut self,
        client: &Client,
        reader: &Arc<StateReader>,
        status: &Status,
    ) -> Result<ClusterState, NoLog> {
        let state = self.port.pull(&client.url, reader, status.member.as_ref()).await?;
        if status.is_tocsin
            && let Err(error) = state.check_complete()
        {
            return Err(NoLog::Unreadable(UnknownReason::new(error.to_string(), error.fix())));
        }
        let known = std::mem::take(&mut self.silences);
        let decoded = blocking(move || {
            let silences = decode_silences(&state, &known);
            (decode(&state, &silences), silences.into_iter().collect::<HashMap<_, _>>())
        });
        let (state, silences) = decoded.await.map_err(NoLog::Unreadable)?;
        self.silences = silences;
        state.map_err(NoLog::Unreadable)
    }
}

fn status_failed(error: &str) -> UnknownReason {
    let cause = format!("GET /api/v2/status failed ({error})");
    UnknownReason::new(cause, "check that it reaches the Alertmanager")
}
