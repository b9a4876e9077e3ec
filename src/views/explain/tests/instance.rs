//! An engine with its history and mock receivers.

use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::config::AlertmanagerFile;
use crate::engine::{
    Cluster, DeliveryInput, Engine, EntryDefinition, EscalationDefinition, Input, Options, Plan,
    PlanDefinition, Report, ReportLevel, RequestStatus, Scheduled, StoreLimits, VirtualRun,
};
use crate::history::{History, HistoryEvent, Rules, Settings, Zone};
use crate::model::{
    ACKNOWLEDGEMENT, Accepted, Alert, DeliveryId, DeliveryOutcome, Destination, EscalateWhen,
    FailureReason, LabelSet, MatchType, MatcherMode, Notification, Receipt, Silence,
    SilenceMatcher, Timestamp, hash_labels,
};
use crate::views::explain::evidence::AlertEvidence;
use crate::views::explain::response::Summary;
use crate::views::explain::{ExplainError, Question, Sources, gather, render, render_absence};

/// 2026-01-06 12:00:00 UTC
const START: Timestamp = Timestamp::from_unix(1_767_700_800, 0);

pub(super) const RECEIVERS: &str = "
receivers:
  - {name: pager, webhook_configs: [{url: 'http://a/'}]}
  - {name: both, webhook_configs: [{url: 'http://a/'}, {url: 'http://b/', send_resolved: false}]}
  - {name: quiet, webhook_configs: [{url: 'http://a/', send_resolved: false}]}
  - {name: void}
  - {name: oncall, webhook_configs: [{url: 'http://a/'}]}
";

pub(super) fn at(seconds: u64) -> Timestamp {
    START + Duration::from_secs(seconds)
}

/// Parses `Disk node=a` as an alert name and further labels.
pub(super) fn labels(text: &str) -> LabelSet {
    text.split(' ').map(|word| word.split_once('=').unwrap_or(("alertname", word))).collect()
}

pub(super) fn destination(host: &str) -> Destination {
    Destination { set: [host.len() as u8; 16], url: format!("http://{host}/api/v2/alerts").into() }
}

/// Asserts a verdict's kind, its exit code, and a part of its text or of the notes.
#[track_caller]
pub(super) fn assert_verdict(response: &Value, kind: &str, exit_code: u8, text: &str) {
    let verdict: Summary = serde_json::from_value(response["verdict"].clone()).unwrap();
    let notes = response["notes"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let printed = format!("{} {}", verdict.text, Vec::from_iter(notes).join(" "));

    assert_eq!((&*verdict.kind, verdict.exit_code()), (kind, exit_code), "{printed}");
    assert!(printed.contains(text), "{text:?} is not in {printed:?}");
}

/// How a mock integration responds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Reply {
    #[default]
    Ok,
    /// Accepts a message that has only the first alert.
    FirstAlertOnly,
    /// Accepts a message whose template failed.
    PlainText,
    Unavailable,
    RateLimited,
    BadRequest,
    /// Accepts the message, but the response is lost.
    Lost,
}

/// An alert that a receiver got as firing.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) at: Timestamp,
    pub(super) receiver: Arc<str>,
    pub(super) alert: Arc<Alert>,
}

pub(super) struct Instance {
    pub(super) directory: TempDir,
    pub(super) now: Timestamp,
    pub(super) engine: Engine,
    pub(super) history: Option<History>,
    rules: Rules,
    /// By receiver and integration index.
    pub(super) replies: HashMap<(&'static str, u32), Reply>,
    pub(super) latency: Duration,
    pub(super) pages: Vec<Page>,
    /// Every request, with its time and how many of its alerts the service confirmed.
    pub(super) requests: Vec<(Timestamp, Notification, usize)>,
    /// The attempts whose response arrived before a restart.
    pub(super) answered: HashSet<(DeliveryId, u32)>,
    pub(super) has_peers: bool,
    /// The `alertmanagers` entries of the next reload.
    pub(super) entries: Vec<EntryDefinition>,
    pub(super) forwarding_errors: HashMap<String, String>,
    last_push_at: Option<Timestamp>,
    responses: Scheduled,
    /// The receipts of the responses to come.
    receipts: HashMap<DeliveryId, Receipt>,
}

impl Instance {
    /// Notifies receivers. `yaml` is an `alertmanager.yml` without [`RECEIVERS`].
    pub(super) fn new(yaml: &str) -> Self {
        Self::with(Some(yaml), None)
    }

    /// With `alertmanagers`, it forwards to those hosts.
    pub(super) fn with(yaml: Option<&str>, alertmanagers: Option<&[&str]>) -> Self {
        Self::with_limits(yaml, alertmanagers, StoreLimits::default())
    }

    /// Without Alertmanager's routes, every firing that it has missed would wait for its return.
    pub(super) fn without_late_delivery(yaml: Option<&str>, alertmanagers: &[&str]) -> Self {
        let limits = StoreLimits { late_max_age: Duration::ZERO, ..StoreLimits::default() };
        Self::with_limits(yaml, Some(alertmanagers), limits)
    }

    fn with_limits(
        yaml: Option<&str>,
        alertmanagers: Option<&[&str]>,
        limits: StoreLimits,
    ) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let settings = Settings {
            directory: directory.path().to_owned(),
            retention_time: Duration::from_hours(24 * 365),
            retention_bytes: u64::MAX,
            rebuild_memory_bytes: usize::MAX,
            clock: || START,
        };
        let mut instance = Self {
            directory,
            now: START,
            engine: Engine::new(limits),
            history: Some(History::start(&settings, Rules::default(), false).unwrap()),
            rules: Rules::for_test(None, None, alertmanagers.is_some()),
            replies: HashMap::new(),
            latency: Duration::from_millis(10),
            pages: Vec::new(),
            requests: Vec::new(),
            answered: HashSet::new(),
            has_peers: false,
            entries: Vec::new(),
            forwarding_errors: HashMap::new(),
            last_push_at: None,
            responses: Scheduled::default(),
            receipts: HashMap::new(),
        };
        instance.start(Timestamp::ZERO);
        if let Some(hosts) = alertmanagers {
            instance
                .handle(Input::Destinations(hosts.iter().map(|host| destination(host)).collect()));
        }
        if let Some(yaml) = yaml {
            instance.reload(yaml);
        }
        instance
    }

    fn start(&mut self, stopped_at: Timestamp) {
        self.engine.set_report_level(ReportLevel::Changes);
        self.handle(Input::Delivery(DeliveryInput::Started {
            cluster: Cluster::default(),
            stopped_at,
        }));
        self.note(Report::Configured);
    }

    /// Kills the process, and starts it again after `downtime`.
    pub(super) fn restart(&mut self, downtime: Duration) {
        let snapshot = self.engine.snapshot().into_bytes();
        self.engine = Engine::restore(StoreLimits::default(), &snapshot[..]).unwrap();
        self.responses.0.clear();
        self.receipts.clear();
        let stopped_at = self.now;
        self.now = self.now + downtime;
        self.start(stopped_at);
    }

    pub(super) fn reload(&mut self, yaml: &str) {
        self.reload_with(yaml, Options::default());
    }

    pub(super) fn reload_with(&mut self, yaml: &str, options: Options) {
        self.load(yaml, options, Vec::new());
    }

    /// Reloads with one escalation rule from `from` to `quiet`, after 2m.
    pub(super) fn escalate(&mut self, from: &str, when: EscalateWhen) {
        self.escalate_with(from, when, |_| {});
    }

    pub(super) fn escalate_with(
        &mut self,
        from: &str,
        when: EscalateWhen,
        change: impl FnOnce(&mut EscalationDefinition),
    ) {
        let mut rule = EscalationDefinition {
            from: vec![from.into()],
            to: "quiet".into(),
            when,
            after: Duration::from_mins(2),
            matchers: Vec::new(),
            file: "tocsin.yml".into(),
            line: 3,
            active_time_intervals: Vec::new(),
            repeat_interval: None,
        };
        change(&mut rule);
        self.load(&format!("route: {{receiver: {from}}}"), Options::default(), vec![rule]);
    }

    fn load(&mut self, yaml: &str, options: Options, escalations: Vec<EscalationDefinition>) {
        let yaml = format!("{yaml}{RECEIVERS}");
        let file =
            AlertmanagerFile::parse(Path::new("am.yml"), &yaml, MatcherMode::default()).unwrap();
        let plan = PlanDefinition {
            escalations,
            entries: self.entries.clone(),
            ..PlanDefinition::from_config(&file, options)
        };
        let plan = Arc::new(Plan::new(plan).unwrap());
        self.rules = Rules::for_test(Some(&file), Some(Arc::clone(&plan)), self.rules.forwards());
        self.handle(Input::PlanApplied(plan));
        self.note(Report::Configured);
    }

    pub(super) fn note(&mut self, report: Report) {
        self.engine.note(self.now, report);
        self.report();
    }

    pub(super) fn handle(&mut self, event: Input) -> Vec<Accepted> {
        self.submit(event).accepted
    }

    pub(super) fn push(
        &mut self,
        alert: &str,
        starts_at: Timestamp,
        ends_at: Timestamp,
    ) -> Accepted {
        self.push_with_link(alert, "", starts_at, ends_at)
    }

    /// An event would not outlast a restart.
    pub(super) fn push_rule(&mut self, alert: &str, starts_at: Timestamp, ends_at: Timestamp) {
        self.push_with_link(alert, "http://prometheus:9090/graph?g0.expr=up", starts_at, ends_at);
    }

    fn push_with_link(
        &mut self,
        alert: &str,
        link: &str,
        starts_at: Timestamp,
        ends_at: Timestamp,
    ) -> Accepted {
        let alert = Alert {
            labels: labels(alert),
            annotations: LabelSet::default(),
            starts_at,
            ends_at,
            updated_at: self.now,
            generator_url: link.into(),
            timeout: false,
        };
        self.last_push_at = Some(self.now);
        self.handle(Input::Alerts { alerts: vec![alert], path: None }).remove(0)
    }

    /// Fires an alert that needs no resends.
    pub(super) fn fire(&mut self, alert: &str) -> Accepted {
        self.push(alert, self.now, self.now + Duration::from_hours(100))
    }

    pub(super) fn resolve(&mut self, alert: &str, started: u64) {
        self.push(alert, at(started), self.now);
    }

    /// Silences the alerts with this name. The silence's ID is the current Unix time.
    pub(super) fn silence(&mut self, name: &str, length: Duration) {
        self.set_silence(name, length, &[]);
    }

    pub(super) fn acknowledge(&mut self, name: &str, length: Duration) {
        self.set_silence(name, length, &[(ACKNOWLEDGEMENT, "true")]);
    }

    fn set_silence(&mut self, name: &str, length: Duration, annotations: &[(&str, &str)]) {
        let annotations =
            annotations.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let matcher =
            SilenceMatcher { kind: MatchType::Equal, name: "alertname".into(), value: name.into() };
        let silence = Box::new(Silence {
            matcher_sets: vec![vec![matcher]].into(),
            starts_at: self.now,
            ends_at: self.now + length,
            created_by: "ana".to_owned(),
            annotations: annotations.collect(),
            ..Silence::default()
        });
        self.handle(Input::SilenceSet {
            silence,
            new_id: self.now.unix_seconds().to_string().into(),
        });
    }

    pub(super) fn run_until(&mut self, end: Timestamp) {
        VirtualRun::run_until(self, end);
    }

    pub(super) fn sources(&self) -> Sources {
        // On a loaded machine the writer may be late, which `explain` would report.
        while self.history.as_ref().is_some_and(|history| !history.is_written()) {
            std::thread::sleep(Duration::from_millis(1));
        }
        let live = Arc::new(self.engine.live(self.now));
        Sources {
            now: self.now,
            lacks_alertmanagers: self.rules.forwards() && live.alertmanagers.is_empty(),
            targets_dropped_by: Vec::new(),
            discovery_errors: Vec::new(),
            live,
            history: self.history.clone(),
            rules: self.rules.clone(),
            alertmanager_plans: Vec::new(),
            confirmations: None,
            paging: None,
            has_failed_reload: false,
            drops: Vec::new(),
            last_push_at: self.last_push_at,
            forwarding_errors: self.forwarding_errors.clone(),
            overdue_jobs: Vec::new(),
            has_peers: self.has_peers,
            has_failed_peers: false,
        }
    }

    pub(super) fn evidence(&self, alert: &str) -> AlertEvidence {
        gather(&Arc::new(self.sources()), &question(alert)).unwrap()
    }

    pub(super) fn ask(&self, question: &Question<'_>) -> Value {
        match gather(&Arc::new(self.sources()), question) {
            Ok(evidence) => rendered(&evidence),
            Err(ExplainError::Absent(absence)) => {
                json!(render_absence(&absence, None, &Zone::named(None)))
            }
            Err(error) => panic!("{error}"),
        }
    }

    pub(super) fn explain(&self, alert: &str) -> Value {
        self.ask(&question(alert))
    }

    /// Explains the firing of that time.
    pub(super) fn explain_at(&self, alert: &str, seconds: u64) -> Value {
        self.ask(&Question { at: Some(at(seconds)), ..question(alert) })
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        self.history.iter().for_each(History::stop);
    }
}

pub(super) fn question(alert: &str) -> Question<'static> {
    let selector = crate::model::format_label_set(&labels(alert));
    Question {
        matchers: MatcherMode::default().parse_list(&selector).unwrap().value,
        ..Question::default()
    }
}

/// Returns the timeline, oldest first, as `12:00:30 Notified pager`.
pub(super) fn timeline(response: &Value) -> Vec<String> {
    let events = response["events"].as_array().unwrap().iter().rev();
    let line = |event: &Value| {
        format!("{} {}", &event["at"].as_str().unwrap()[11..19], event["text"].as_str().unwrap())
    };
    events.map(line).collect()
}

pub(super) fn rendered(evidence: &AlertEvidence) -> Value {
    json!(render(evidence, &Zone::named(None)))
}

impl VirtualRun for Instance {
    fn parts(&mut self) -> (&mut Engine, &mut Timestamp, &mut Scheduled) {
        (&mut self.engine, &mut self.now, &mut self.responses)
    }

    fn deliver(&mut self, notification: Notification) {
        let id = &notification.integration;
        let mut replies = self.replies.iter();
        let reply = replies.find(|((name, index), _)| (*name, *index) == (&*id.receiver, id.index));
        let reply = reply.map(|(_, reply)| *reply).unwrap_or_default();
        let count = match reply {
            Reply::Ok | Reply::PlainText | Reply::Lost => notification.alerts.len(),
            Reply::FirstAlertOnly => 1,
            Reply::Unavailable | Reply::RateLimited | Reply::BadRequest => 0,
        };
        let (arrived, omitted) = notification.alerts.split_at(count);
        for alert in arrived.iter().filter(|alert| !notification.is_resolved(alert)) {
            let (receiver, alert) = (Arc::clone(&id.receiver), Arc::clone(alert));
            self.pages.push(Page { at: self.now, receiver, alert });
        }
        let mut receipt = Receipt::new("200 OK".to_owned(), self.latency);
        receipt.omitted = omitted.iter().map(|alert| hash_labels(&alert.labels)).collect();
        receipt.warnings.extend((reply == Reply::PlainText).then(|| "template failed".to_owned()));
        let reason = FailureReason::Other;
        let retry = |error: &str, unconfirmed| DeliveryOutcome::Retry {
            error: error.into(),
            reason,
            unconfirmed,
            after: None,
        };
        let outcome = match reply {
            Reply::Ok | Reply::PlainText | Reply::FirstAlertOnly => {
                DeliveryOutcome::Delivered(None)
            }
            Reply::Unavailable => retry("503", false),
            Reply::RateLimited => DeliveryOutcome::Retry {
                error: "unexpected status code 429".into(),
                reason: FailureReason::RateLimited,
                unconfirmed: false,
                after: Some(Duration::from_secs(30)),
            },
            Reply::Lost => retry("no response", true),
            Reply::BadRequest => {
                DeliveryOutcome::Failed { error: "400".into(), reason, unconfirmed: false }
            }
        };
        self.receipts.insert(notification.delivery, receipt);
        self.responses.respond(self.now + self.latency, notification.delivery, outcome);
        self.requests.push((self.now, notification, if reply == Reply::Lost { 0 } else { count }));
    }

    fn report(&mut self) {
        let events = self.engine.take_reports().into_iter().map(|(at, report)| {
            if let Report::Notify { request, answer: RequestStatus::Accepted } = &report {
                self.answered.insert((request.delivery, request.attempts));
            }
            let mut receipts = self.receipts.extract_if(|id, _| report.is_response_to(*id));
            let receipt = receipts.next().map(|(_, receipt)| Box::new(receipt));
            HistoryEvent { receipt, ..HistoryEvent::new(at, report, &self.rules) }
        });
        if let Some(history) = &self.history {
            history.record(events);
        }
    }
}
