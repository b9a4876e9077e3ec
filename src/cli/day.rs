//! A day on a virtual clock: the engine that runs in earnest. Receivers take everything at once.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::config::AlertmanagerFile;
use crate::engine::{
    Action, Cluster, DeliveryEvent, Detail, Engine, Event, Options, Plan, PlanDefinition, Report,
    StoreLimits,
};
use crate::model::{Alert, DeliveryOutcome, LabelSet, MatcherMode, Silence, Timestamp};

/// When something ends of whose end nothing is known.
pub(super) const LATER: Duration = Duration::from_hours(24 * 365);
/// How long a silence is known after its end.
const KEPT: Duration = Duration::from_hours(1);

/// The file, and what it says to the engine.
pub(super) fn load(path: &Path) -> anyhow::Result<(AlertmanagerFile, Arc<Plan>)> {
    let file = AlertmanagerFile::load(path, MatcherMode::default())?;
    let plan = Plan::new(PlanDefinition::from_config(&file, Options::default()))?;
    Ok((file, Arc::new(plan)))
}

/// Within what every change has been notified.
pub(super) fn slowest(plan: &Plan) -> Duration {
    let options = plan.routes.iter().map(|route| &route.options);
    options.map(|options| options.group_wait + options.group_interval).max().unwrap_or_default()
}

pub(super) struct Day {
    pub(super) engine: Engine,
    pub(super) now: Timestamp,
}

impl Day {
    pub(super) fn new(plan: &Arc<Plan>, start: Timestamp) -> Self {
        let mut day = Self { engine: Engine::new(StoreLimits::default()), now: start };
        day.engine.report(Detail::Changes);
        day.handle(Event::PlanApplied(Arc::clone(plan)));
        day.handle(Event::Delivery(DeliveryEvent::Started {
            cluster: Cluster::default(),
            stopped_at: start,
        }));
        day
    }

    /// Alerts are pushed: each with when it started to fire, and when it ends.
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
        self.handle(Event::Alerts { alerts, path: None });
    }

    /// A silence may be given before it begins.
    pub(super) fn silence(&mut self, silence: Silence) {
        let expires_at = silence.ends_at + KEPT;
        self.handle(Event::Delivery(DeliveryEvent::PeerSilence {
            silence: Box::new(silence),
            expires_at,
        }));
    }

    /// Goes on to `end`, with all that is due until then.
    pub(super) fn advance(&mut self, end: Timestamp) {
        while let Some(next) = self.engine.next_timeout().filter(|next| *next <= end) {
            self.now = self.now.max(next);
            self.engine.poll(self.now);
            self.act();
        }
        self.now = self.now.max(end);
    }

    /// What was decided since the last call.
    pub(super) fn take_reports(&mut self) -> Vec<(Timestamp, Report)> {
        self.engine.take_reports()
    }

    fn handle(&mut self, event: Event) {
        self.engine.handle(self.now, event);
        self.engine.poll(self.now);
        self.act();
    }

    fn act(&mut self) {
        while self.engine.is_behind() {
            self.engine.compare_silences();
        }
        while let Some(action) = self.engine.next_action() {
            if let Action::Deliver(notification) = action {
                let (delivery, outcome) = (notification.delivery, DeliveryOutcome::Delivered(None));
                self.engine.handle(
                    self.now,
                    Event::Delivery(DeliveryEvent::Finished { delivery, outcome }),
                );
            }
        }
    }
}
