//! The alerts and faults of a soak, drawn from a seed. Times are seconds since its start.

use std::fmt::Write as _;
use std::ops::Range;

/// With a rule engine and a tocsin that run for this long, a page must arrive. It allows for an
/// evaluation, for an Alertmanager that fails after accepting the alert, and for the backup.
const TIME_TO_PAGE: u64 = 90;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Prometheus,
    Alertmanager,
    Tocsin,
    /// The network between an Alertmanager and everything that sends it alerts.
    Link,
}

#[derive(Debug, Clone)]
pub(super) struct Fault {
    pub(super) part: Part,
    pub(super) side: usize,
    /// SIGSTOP instead of SIGKILL, for an Alertmanager or a tocsin.
    pub(super) is_pause: bool,
    pub(super) during: Range<u64>,
}

/// An alert that fires once, in a group of its own.
#[derive(Debug)]
pub(super) struct Alert {
    pub(super) name: String,
    /// When its expression is true.
    pub(super) condition: Range<u64>,
    /// The rule's `for`.
    hold: u64,
}

#[derive(Debug)]
pub(super) struct Schedule {
    pub(super) alerts: Vec<Alert>,
    pub(super) faults: Vec<Fault>,
}

impl Schedule {
    pub(super) fn new(seed: u64, length: u64) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut schedule = Self { alerts: Vec::new(), faults: Vec::new() };
        for start in (0..length).step_by(10) {
            let hold = if random.bool() { 50 } else { 0 };
            let end = start + hold + random.u64(20..300);
            if start + hold + 20 <= length {
                let (name, condition) = (format!("From{start}"), start..end.min(length));
                schedule.alerts.push(Alert { name, condition, hold });
            }
        }
        let mut start = 20;
        while start < length {
            let parts = [Part::Prometheus, Part::Alertmanager, Part::Tocsin, Part::Link];
            let (part, is_pause) = (parts[random.usize(..4)], random.bool());
            let during = start..length.min(start + random.u64(3..120));
            for side in [0..1, 1..2, 0..2, 0..2][random.usize(..4)].clone() {
                if schedule.is_healthy(part, side, &(start - 5..during.end)) {
                    schedule.faults.push(Fault { part, side, is_pause, during: during.clone() });
                }
            }
            start += random.u64(10..50);
        }
        schedule
    }

    fn is_healthy(&self, part: Part, side: usize, time: &Range<u64>) -> bool {
        let mut faults = self.faults.iter().filter(|it| (it.part, it.side) == (part, side));
        faults.all(|fault| fault.during.end <= time.start || time.end <= fault.during.start)
    }

    /// Returns true if the faults leave tocsin no excuse to miss this alert.
    pub(super) fn must_page(&self, alert: &Alert) -> bool {
        let windows = alert.condition.clone().map(|start| start..start + alert.hold + TIME_TO_PAGE);
        windows.filter(|window| window.end <= alert.condition.end).any(|window| {
            let has_one = |part| (0..2).any(|side| self.is_healthy(part, side, &window));
            has_one(Part::Prometheus) && has_one(Part::Tocsin)
        })
    }

    /// The rule file for a soak that starts at the Unix time `zero`.
    pub(super) fn rules(&self, zero: u64) -> String {
        let mut rules =
            "groups:\n- name: soak\n  rules:\n  - {alert: Watchdog, expr: vector(1)}\n".to_owned();
        for Alert { name, condition, hold } in &self.alerts {
            let (start, end) = (zero + condition.start, zero + condition.end);
            writeln!(
                rules,
                "  - {{alert: {name}, expr: 'vector(time()) >= {start} < {end}', for: {hold}s, \
                 labels: {{severity: page}}}}"
            )
            .expect("a string");
        }
        rules
    }
}
