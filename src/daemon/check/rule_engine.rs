//! The link from the rule engines to tocsin.

use std::net::SocketAddr;

use super::links;
use super::verdict::Finding;
use crate::daemon::Handle;
use crate::daemon::prometheus::Observation;
use crate::model::Timestamp;

/// `address` is where tocsin listens. `has_pushed` includes earlier runs.
pub(super) fn findings(
    daemon: &Handle,
    observed: Option<&Observation>,
    address: Option<SocketAddr>,
    has_pushed: bool,
    now: Timestamp,
) -> Vec<Finding> {
    let polled = observed.map(Observation::name);
    let mut findings = Vec::new();
    for engine in daemon.engine.silent_rule_engines() {
        if Some(&*engine.name) != polled {
            findings.push(links::silent(&engine, now));
        }
    }
    findings.push(match observed {
        Some(observed) => links::prometheus(observed, &daemon.pushes, address, now),
        None => links::rule_engine(&daemon.pushes, has_pushed, now),
    });
    findings
}
