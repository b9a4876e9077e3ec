//! The runs among the first 2,000 in which the checker finds a violation.
//!
//! An exemption for each cause would also excuse new faults, so these are listed by seed.
//! `docs/reference/rare-cases.md` states the limits that can cost a page or close an incident.

const VIOLATIONS: [(&str, &[u64]); 12] = [
    // An event ends at an Alertmanager that has yet to get Prometheus's alert of the same group.
    ("false resolve", &[313, 318, 597, 1266, 1378, 1800]),
    // Without tocsin, the incident would never have opened.
    ("false resolve", &[603, 1001, 1014, 1937]),
    // Its mute ends shortly before its timeout, during a fault.
    ("lost page", &[256, 864]),
    // It ends before its group's next flush.
    ("lost page", &[369, 991, 1564]),
    // The page comes after the deadline, or only with the alert's next firing.
    ("lost page", &[504, 546, 575, 588, 933, 937, 983, 1060, 1164, 1513, 1636]),
    // Its incident is already open.
    ("lost page", &[652, 665, 672, 817, 916, 923, 1325, 1643, 1765, 1847]),
    // Only the other tocsin has the resolve.
    ("lost resolve", &[307, 1403, 1769, 1831]),
    // tocsin has restarted.
    ("needless backup page", &[430, 858, 1396, 1486, 1608, 1938]),
    // A request to the pager has hung.
    ("needless backup page", &[530, 1060]),
    // In the next two, Alertmanager processes retries whose responses are lost.
    ("paged after its resolve", &[1119]),
    ("paged after its timeout", &[247, 1073, 1103, 1231, 1519, 1931, 1961]),
    // A delayed event outlasts its inhibition.
    ("paged although muted", &[768]),
];

/// Removes the known violations from a run's errors. One that is missing is an error too.
pub(super) fn remove_known(seed: u64, errors: &mut Vec<String>) {
    for (what, _) in VIOLATIONS.iter().filter(|(_, seeds)| seeds.contains(&seed)) {
        if errors.extract_if(.., |error| error.starts_with(what)).count() == 0 {
            errors.push(format!("no {what}: remove this seed from known.rs"));
        }
    }
}
