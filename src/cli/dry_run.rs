//! Runs the real engine on a virtual clock, for `tocsin test` and `tocsin replay`. Every
//! notification ends instantly, and succeeds unless its receiver has an outage.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::config::{AlertmanagerFile, ExpectedAlertConfig, TocsinFile};
use crate::engine::{
    Cluster, DeliveryInput, Engine, Input, Options, Plan, PlanDefinition, Report, ReportLevel,
    Scheduled, StoreLimits, VirtualRun,
};
use crate::model::{
    Alert, DeliveryOutcome, FailureReason, LabelSet, MatcherMode, Notification, Silence, Timestamp,
};

/// The duration of an alert or a silence that has no known end.
pub(super) const FOREVER: Duration = Duration::from_hours(24 * 365);
/// How long the server has been running at the start, so that the rules for a startup do not apply.
const UPTIME: Duration = Duration::from_hours(1);
/// How long a silence is kept after it ends.
const SILENCE_RETENTION: Duration = Duration::from_hours(1);

/// Loads an `alertmanager.yml` and any `tocsin.yml`, and compiles their plan. The returned file's
/// receivers include the extra ones. The `expected_alerts` are not part of the plan.
pub(super) fn load(
    path: &Path,
    tocsin: &[PathBuf],
    expand_env: bool,
) -> anyhow::Result<(AlertmanagerFile, Arc<Plan>, Vec<ExpectedAlertConfig>)> {
    let mut file = AlertmanagerFile::load(path, MatcherMode::default(), expand_env)?;
    let mut definition = PlanDefinition::from_config(&file, Options::default());

    let tocsin = TocsinFile::load(tocsin, MatcherMode::default(), expand_env, &file)?;
    definition.extend(&tocsin);
    file.receivers.extend(tocsin.extra_receivers);
    Ok((file, Arc::new(Plan::new(definition)?), tocsin.expected_alerts))
}

/// The longest that a route and an escalation rule can delay the notification of a change.
pub(super) fn max_notify_delay(plan: &Plan) -> Duration {
    let options = plan.routes.iter().map(|route| &route.options);
    let route = options.map(|options| options.group_wait + options.group_interval).max();
    let escalation = plan.escalations().map(|rule| rule.after).max();
    route.unwrap_or_default() + escalation.unwrap_or_default()
}

pub(super) struct DryRun {
    pub(super) engine: Engine,
    pub(super) now: Timestamp,
    scheduled: Scheduled,
    /// When receivers reject every notification.
    pub(super) outages: Vec<(String, Range<Timestamp>)>,
}

impl DryRun {
    pub(super) fn new(plan: &Arc<Plan>, start: Timestamp) -> Self {
        let started_at = start - UPTIME;
        let mut run = Self {
            engine: Engine::new(StoreLimits::default()),
            now: started_at,
            scheduled: Scheduled::default(),
            outages: Vec::new(),
        };
        run.engine.set_report_level(ReportLevel::Changes);
        run.submit(Input::PlanApplied(Arc::clone(plan)));
        run.submit(Input::Delivery(DeliveryInput::Started {
            cluster: Cluster::default(),
            stopped_at: started_at,
        }));
        run.run_until(start);
        run
    }

    /// Pushes alerts, each given as labels, `startsAt` and `endsAt`.
    pub(super) fn push<'a>(
        &mut self,
        states: impl IntoIterator<Item = (&'a LabelSet, Timestamp, Timestamp)>,
    ) {
        let states = states.into_iter().map(|(labels, starts_at, ends_at)| Alert {
            labels: labels.clone(),
            annotations: LabelSet::default(),
            starts_at,
            ends_at,
            updated_at: self.now,
            generator_url: Arc::from(""),
            timeout: false,
        });
        let alerts = states.collect();
        self.submit(Input::Alerts { alerts, path: None });
    }

    /// Adds a silence, which may start in the future.
    pub(super) fn silence(&mut self, silence: Silence) {
        let expires_at = silence.ends_at + SILENCE_RETENTION;
        self.submit(Input::Delivery(DeliveryInput::PeerSilence {
            silence: Box::new(silence),
            expires_at,
        }));
    }

    /// The engine's decisions since the last call.
    pub(super) fn take_reports(&mut self) -> Vec<(Timestamp, Report)> {
        self.engine.take_reports()
    }
}

impl VirtualRun for DryRun {
    fn parts(&mut self) -> (&mut Engine, &mut Timestamp, &mut Scheduled) {
        (&mut self.engine, &mut self.now, &mut self.scheduled)
    }

    /// A failure is permanent, so the next attempt is at the next flush instead of a random time.
    fn deliver(&mut self, notification: Notification) {
        let receiver = &*notification.integration.receiver;
        let mut outages = self.outages.iter();
        let outcome = if outages.any(|(name, times)| name == receiver && times.contains(&self.now))
        {
            let error = "simulated failure".to_owned();
            DeliveryOutcome::Failed { error, reason: FailureReason::Other, unconfirmed: false }
        } else {
            DeliveryOutcome::Delivered(None)
        };
        self.scheduled.respond(self.now, notification.delivery, outcome);
    }
}
