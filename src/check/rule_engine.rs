//! The link from the rule engines to tocsin.

use std::net::SocketAddr;

use super::common;
use super::facts::backup_of;
use super::verdict::{Finding, Subject, ago};
use crate::daemon::Handle;
use crate::daemon::backup::prometheus::{List, Observation, error_of_all};
use crate::daemon::watchdogs::{MAX_LABEL_BYTES, MAX_WATCHDOGS, StoppedEngine, expire_command};
use crate::flags::Options;
use crate::model::Timestamp;
use crate::net::host_name;
use crate::remote::prometheus::{OwnTarget, PUSH_PERIOD};
use crate::remote::timers::scaled;

const TEMPORARY_RULE: &str = "Route `alertname=\"TocsinProbe\"` to an empty receiver in \
                              Alertmanager. Then add a rule with that name and `expr: vector(1)`, \
                              and remove it after its first push.";
const CANNOT_REACH: &str = "Check that Prometheus can reach tocsin at the listed address, with the \
                            right scheme, path_prefix and credentials. Its log has the error.";
const NO_LIST: &str =
    "Check that tocsin is among its Alertmanagers, as in vmalert's -notifier.url.";
const NO_TCP: &str = "tocsin listens only on a Unix socket, and Prometheus needs a TCP address. \
                      Also pass --web.listen-address=127.0.0.1:9095, and add that address to \
                      Prometheus's alerting.alertmanagers.";
/// `vector(1)` reads no data, so it keeps firing while a ruler can evaluate no real rule. With an
/// equality matcher, the alert would get that label, match its own `ALERTS` series, and flap.
const WATCHDOG: &str = "Add a rule named Watchdog with \
                        `expr: absent_over_time({no_such_label=~\".+\"}[1m])`, and route it to an \
                        empty receiver in Alertmanager.";

/// The rule engines that are late or silent, apart from the polled one. `is_reported` is
/// [`Engine::has_reported_deaths`](crate::engine::Engine::has_reported_deaths).
///
/// A stopped heartbeat would page for a reported death again, and could not report tocsin's own.
/// With a backup it stops anyway, as for every link that fails.
pub(super) fn silent(daemon: &Handle, is_reported: Option<bool>, now: Timestamp) -> Vec<Finding> {
    let prepared = daemon.prepared.borrow();
    let finding = |engine: &StoppedEngine| {
        let finding = stopped(engine, now);
        // A forwarder raises no alert for timeouts alone, which a removed rule causes too.
        let needs_no_page = is_reported.unwrap_or_else(|| engine.watchdog.is_none());
        if needs_no_page && backup_of(&prepared).is_none() {
            finding.keeping_heartbeat()
        } else {
            finding
        }
    };
    daemon.engine.stopped_rule_engines().iter().map(finding).collect()
}

fn stopped(engine: &StoppedEngine, now: Timestamp) -> Finding {
    let name = if engine.name.is_empty() { "a rule engine" } else { &*engine.name };
    let last = match (&engine.watchdog, ago(now, engine.last_push_at)) {
        (Some(watchdog), ago) => format!("last pushed {watchdog} {ago}"),
        (None, ago) => format!("last pushed {ago}"),
    };
    let check = "Check that it runs and can reach tocsin.";
    if engine.left_firing.is_none() {
        return Finding::warning(format!("{name} is late, and {last}"), check);
    }

    let forget = match (&engine.raised, &engine.watchdog) {
        (Some(labels), _) => format!(" If you removed it, run `{}`.", expire_command(labels)),
        (None, Some(_)) => {
            " If you removed it, run `tocsin alert add --end=-1m` with these labels.".to_owned()
        }
        (None, None) => String::new(),
    };
    Finding::failed(format!("{name} is silent, and {last}"), &format!("{check}{forget}"))
}

pub(super) fn too_many_watchdogs() -> Finding {
    Finding::failed(
        format!(
            "a Watchdog is not watched: the limits are {MAX_WATCHDOGS} Watchdogs, and \
             {MAX_LABEL_BYTES} bytes of labels each"
        ),
        "Send one Watchdog for each rule engine. Expire the RuleEngineSilent of retired ones.",
    )
}

/// For the rule engine at `--prometheus.url`. `address` is where tocsin listens.
pub(super) fn findings(
    daemon: &Handle,
    options: &Options,
    observed: &Observation,
    address: Option<SocketAddr>,
    now: Timestamp,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    if observed.stores_no_samples() {
        findings.push(Finding::failed(
            "it stores no samples, so its rules see no data: writes to its WAL fail",
            "Free space on Prometheus's disk, or repair it. Its log has the error.",
        ));
    }

    let link = polled(observed, address, now);
    if link.status.passes() {
        findings.extend(missing_pushes(daemon, options, observed, now));
    }
    findings.push(link);

    if observed.ready.is_ok() {
        findings.extend(observed.failed_reload.map(common::failed_reload));
        findings.extend(observed.overflowed_capacity.map(common::dropped_alerts));
    }
    if let (Ok(()), Some(error)) = (&observed.ready, &observed.metrics_error) {
        findings.push(Finding::warning(
            format!("cannot read {}", error.message),
            "Let tocsin read Prometheus's /metrics, which show whether it stores samples.",
        ));
    }
    findings
}

/// An earlier push, or another rule's, does not show that every alert arrives.
fn missing_pushes(
    daemon: &Handle,
    options: &Options,
    observed: &Observation,
    now: Timestamp,
) -> Option<Finding> {
    if !observed.lacking.is_empty() {
        return Some(common::not_arriving(observed.lacking.clone(), "tocsin"));
    }
    let idle = now.since(observed.last_push_at.unwrap_or(daemon.started));
    let is_idle = idle > scaled(PUSH_PERIOD, options.config.prometheus_interval)
        && !observed.may_resend_after(now);
    let message = "it has pushed nothing lately, so nothing shows that it still sends to tocsin";
    (is_idle && observed.list == List::Unsupported).then(|| Finding::warning(message, WATCHDOG))
}

fn polled(observed: &Observation, address: Option<SocketAddr>, now: Timestamp) -> Finding {
    if let Err(error) = &observed.ready {
        let message = format!("{} is not ready: {}", observed.url, error.message);
        return Finding::failed(message, error.prometheus_fix(observed.has_http_config));
    }
    if observed.is_thanos_query {
        return Finding::failed(
            format!("{} is Thanos Query, which stays healthy when a ruler dies", observed.url),
            "Set --prometheus.url to Thanos Ruler's own address.",
        );
    }
    if let Some(error) = observed.read_error() {
        let message = format!("cannot read {}", error.message);
        return Finding::unknown(message, error.prometheus_fix(observed.has_http_config));
    }
    if let Some(error) = error_of_all(observed.rules.as_deref().unwrap_or_default()) {
        let fix = "Check the database that it queries, such as vmalert's -datasource.url.";
        return Finding::failed(format!("all its rules fail: {error}"), fix);
    }

    let target = observed.own_target();
    if observed.lists_tocsin() == Some(false) {
        return not_listed(observed, address);
    }

    let fix = match observed.list {
        _ if address.is_none() => NO_TCP,
        List::Unsupported => NO_LIST,
        _ => CANNOT_REACH,
    };
    if let Some(expected) = &observed.expected_push
        && observed.last_push_at < expected.due_since
        && !observed.may_resend_after(now)
    {
        return Finding::failed(format!("{} is firing, but no push arrives", expected.rule), fix);
    }

    if observed.has_pushed() && !observed.has_untried_target() {
        return Finding::ok(match observed.last_push_at {
            Some(at) => format!("ready, and last pushed {}", ago(now, at)),
            None => "ready, and has pushed before".to_owned(),
        });
    }
    if observed.has_alerts_to_push {
        return Finding::unknown(
            "a rule is firing, but no push has arrived yet",
            &format!("Firing alerts are resent about once a minute. If none arrives: {fix}"),
        );
    }

    match target {
        Some(target) if observed.list != List::Unsupported => idle(observed, &target),
        _ => Finding::unknown(
            "ready, but has had no alert to push",
            &format!("{NO_LIST} {WATCHDOG}"),
        ),
    }
}

/// Prometheus's list does not have this tocsin.
fn not_listed(observed: &Observation, address: Option<SocketAddr>) -> Finding {
    let add = |target: &str| {
        format!(
            "Add `- {{static_configs: [{{targets: ['{target}']}}], timeout: 2s}}` to \
             alerting.alertmanagers, and reload Prometheus."
        )
    };
    let Some(address) = address else {
        return Finding::failed("tocsin is not among its Alertmanagers", NO_TCP);
    };
    let port = address.port();
    let by_name = format!("{}:{port}", host_name().as_deref().unwrap_or("localhost"));
    let add_by_name = format!("{} In a container, use its service's name.", add(&by_name));

    if address.ip().is_loopback() {
        let listen = format!("Set --web.listen-address=:{port}");
        if let Some(listed) = observed.unidentified_target(port) {
            return Finding::failed(
                format!("it lists {listed}, but tocsin listens only on {address}"),
                &format!(
                    "{listen} if that is this tocsin, as in a container. Otherwise: {}",
                    add(&address.to_string())
                ),
            );
        }
        if let Some(host) = observed.other_host() {
            return Finding::failed(
                format!("it runs on {host}, but tocsin listens only on {address}"),
                &format!("{listen}. {add_by_name}"),
            );
        }
    }
    if address.ip().is_unspecified() {
        return Finding::failed("tocsin is not among its Alertmanagers", &add_by_name);
    }
    Finding::failed(format!("{address} is not among its Alertmanagers"), &add(&address.to_string()))
}

/// Prometheus lists tocsin, and has never had an alert to push to that URL.
fn idle(observed: &Observation, target: &OwnTarget<'_>) -> Finding {
    let address = target.address;
    if target.is_loopback
        && let Some(host) = observed.other_host()
    {
        return Finding::unknown(
            format!(
                "it runs on {host}, where {address} may not be this tocsin, and has had no alert to push"
            ),
            &format!(
                "In separate containers, list tocsin by a name that Prometheus can reach. To test \
                 the address: {TEMPORARY_RULE}"
            ),
        );
    }
    if !target.is_reachable {
        return Finding::unknown(
            format!(
                "it has had no alert to push, and tocsin cannot test {address} without credentials, or at that path"
            ),
            TEMPORARY_RULE,
        );
    }
    Finding::warning("lists tocsin, but has had no alert to push yet", "").about(Subject::Normal)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::verdict::LinkStatus;
    use super::*;

    #[test]
    fn a_late_rule_engine_is_a_warning() {
        let last_push_at = Timestamp::from_unix(1_800_000_000, 0);
        let engine = StoppedEngine::by_timeouts("http://a", last_push_at, None);
        let finding = stopped(&engine, last_push_at + Duration::from_mins(5));
        assert_eq!(finding.status, LinkStatus::Warning);
        assert_eq!(finding.message, "http://a is late, and last pushed 5m ago");
    }
}
