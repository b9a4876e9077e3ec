//! One engine with its configuration, its integrations and its API.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use clap::{Args as _, FromArgMatches as _};
use http::{Method, StatusCode};
use tocsin::api::http::response::{self, Response};
use tocsin::api::http::route::{Route, route};
use tocsin::api::v1::operations;
use tocsin::api::v2::push_api::PushApi;
use tocsin::api::v2::{alerts, groups, receivers, silences};
use tocsin::config::AlertmanagerFile;
use tocsin::daemon::{PushOutcome, load_templates};
use tocsin::engine::{Cluster, DeliveryInput, Engine, Input, Plan, PlanDefinition};
use tocsin::flags::Options;
use tocsin::model::{Timestamp, decode_alerts, decode_silence};
use tocsin::notify::{Metrics, NotifyContext, Runner, build_receiver_integrations};
use tocsin::template::Zone;

use super::START;
use crate::standalone::differential::player::{EXTERNAL_URL, LIKE_ALERTMANAGER};

pub(super) struct Instance {
    pub(super) engine: Engine,
    pub(super) runner: Runner,
    options: Options,
    file: Arc<AlertmanagerFile>,
    cluster: Cluster,
    silences_set: u128,
}

fn parse(config: &str, options: &Options) -> Result<Arc<AlertmanagerFile>, String> {
    let file = AlertmanagerFile::parse(
        Path::new("alertmanager.yml"),
        config,
        options.config.features.matcher_mode,
    );
    file.map(Arc::new).map_err(|error| error.to_string())
}

impl Instance {
    pub(super) fn start(flags: &[String], config: &str, cluster: Cluster, now: Timestamp) -> Self {
        let command = Options::augment_args(clap::Command::new("tocsin")).no_binary_name(true);
        let flags = flags.iter().map(String::as_str).chain([LIKE_ALERTMANAGER]);
        let flags = command.try_get_matches_from(flags).expect("valid flags");
        let options = Options::from_arg_matches(&flags).expect("valid flags");
        let mut instance = Self {
            engine: Engine::new(options.store()),
            runner: Runner::new(Arc::new(
                Metrics::new(options.config.features.series).expect("metrics"),
            )),
            file: parse(config, &options).expect("a valid configuration"),
            options,
            cluster,
            silences_set: 0,
        };
        instance.start_engine(now);
        instance
    }

    fn start_engine(&mut self, now: Timestamp) {
        let started =
            DeliveryInput::Started { cluster: self.cluster, stopped_at: self.engine.ran_until() };
        self.engine.handle(now, Input::Delivery(started));
        self.apply_config(now);
    }

    /// Shuts down cleanly and starts from the snapshot.
    pub(super) fn restart(&mut self, now: Timestamp) {
        assert!(
            self.runner.is_empty(),
            "restarting with a notification in flight is not supported"
        );
        self.engine.handle(now, Input::Delivery(DeliveryInput::Stopping));
        let snapshot = self.engine.snapshot().into_bytes();
        self.engine =
            Engine::restore(self.options.store(), snapshot.as_slice()).expect("a valid snapshot");
        self.start_engine(now);
    }

    pub(super) fn reload(&mut self, config: &str, now: Timestamp) -> Result<(), String> {
        self.file = parse(config, &self.options)?;
        self.apply_config(now);
        Ok(())
    }

    fn apply_config(&mut self, now: Timestamp) {
        let options = self.options.delivery();
        let plan =
            Plan::new(PlanDefinition::from_config(&self.file, options)).expect("a valid plan");
        let plan = Arc::new(plan);
        if self.engine.delivery().plan() != Some(&plan) || self.engine.delivery().has_failed() {
            self.engine.handle(now, Input::PlanApplied(plan));
        }
        self.engine.handle(now, Input::Delivery(DeliveryInput::ReceiversReloaded));
        let context = Arc::new(NotifyContext {
            templates: load_templates(&self.file.templates).expect("the templates"),
            external_url: EXTERNAL_URL.into(),
            zone: Zone::Utc,
            // An attempt gets too much time from this clock. The engine cancels it at its deadline.
            clock: || START,
            allow_exec: false,
        });
        let built = self
            .file
            .receivers
            .iter()
            .map(|receiver| build_receiver_integrations(receiver, &context));
        self.runner.apply(built.flat_map(|built| built.expect("valid integrations")), |_| false);
    }

    pub(super) async fn respond(
        &mut self,
        now: Timestamp,
        method: &Method,
        uri: &str,
        body: &[u8],
    ) -> Response {
        let (path, query) =
            uri.split_once('?').map_or((uri, None), |(path, query)| (path, Some(query)));
        let mode = self.options.config.features.matcher_mode;
        let file = Arc::clone(&self.file);
        let view = || self.engine.delivery().view().expect("a plan");
        match route(method, path) {
            Ok(Route::Healthy) => operations::healthy(),
            Ok(Route::Receivers) => receivers::list_from(file, query, mode).await,
            Ok(Route::GetSilences) => {
                silences::list_from(view(), BTreeMap::new(), query, mode, now).await
            }
            Ok(Route::GetAlerts) => {
                alerts::list_from(
                    self.engine.firing(now),
                    Some(view()),
                    Some(file),
                    query,
                    mode,
                    now,
                )
                .await
            }
            Ok(Route::Groups) => {
                // Transcripts leave route labels out.
                let route_labels = |_: &_| BTreeMap::new();
                let all = self.engine.delivery().groups();
                groups::list_from(all, view(), Some(file), route_labels, query, mode, now).await
            }
            Ok(Route::PostAlerts) => self.push(now, body),
            Ok(Route::PostSilences) => self.set_silence(now, body),
            Ok(Route::DeleteSilence) => {
                let id = path.rsplit('/').next().unwrap_or_default();
                let handled = self.engine.handle(now, Input::SilenceExpired(id.into()));
                handled.silence.expect("a result").expect("a known silence");
                response::empty(StatusCode::OK)
            }
            other => panic!("{method} {uri} is not supported in virtual time: {other:?}"),
        }
    }

    fn push(&mut self, now: Timestamp, body: &[u8]) -> Response {
        let posted = match decode_alerts(body) {
            Ok(posted) => posted,
            Err(error) => return response::undecodable(&error),
        };
        let mut alerts = Vec::new();
        let mut invalid = Vec::new();
        for alert in posted {
            match alert.validate(
                now,
                self.file.global.resolve_timeout,
                self.options.config.features.matcher_mode,
            ) {
                Ok(alert) => alerts.push(alert),
                Err(error) => invalid.push(error.to_string()),
            }
        }
        let rejected = self.engine.handle(now, Input::Alerts { alerts, path: None }).rejected;
        PushApi::V2.response(
            if rejected > 0 { PushOutcome::Full(rejected) } else { PushOutcome::Accepted },
            &invalid,
        )
    }

    fn set_silence(&mut self, now: Timestamp, body: &[u8]) -> Response {
        let silence = match decode_silence(body) {
            Ok(silence) => Box::new(silence),
            Err(error) => return response::undecodable(&error),
        };
        self.silences_set += 1;
        let new_id = uuid::Uuid::from_u128(self.silences_set).to_string().into();
        let result = self
            .engine
            .handle(now, Input::SilenceSet { silence, new_id })
            .silence
            .expect("a result");
        silences::set_response(result.map(|change| change.id).map_err(Into::into))
    }
}
