//! Whether forwarding works, which is the first question about a tocsin that has no receivers.

use super::verdict::{Finding, count};
use crate::forward::QueueView;

/// `findings` are those of the Alertmanagers link.
pub(super) fn headline(findings: &[Finding], queues: &[QueueView]) -> String {
    if let Some(broken) = findings.iter().find(|finding| !finding.status.passes()) {
        return format!("Forwarding fails: {}", broken.message);
    }
    let responses = queues.iter().filter_map(|queue| queue.last_response.as_ref());
    let accepting = responses.clone().filter(|response| response.delivered).count();
    let all = count(queues.len(), "Alertmanager");
    // A forwarder does not probe idle Alertmanagers.
    if responses.count() == 0 {
        return format!("Forwarding is untested: {all} discovered, and no response yet");
    }
    let state = if accepting > 0 { "works" } else { "fails" };
    format!("Forwarding {state}: {accepting} of {all} accepted the last request")
}
