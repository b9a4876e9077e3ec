//! A soak of the recommended HA deployment with real programs. A second deployment without tocsin
//! runs beside it, with the same alerts and the same kills, pauses and cut links.
//!
//! `TOCSIN_SOAK_LENGTH` (30m) is how long alerts fire and faults occur, and `TOCSIN_SOAK_SEED` (1)
//! chooses them. The incidents then get time to close. Run it with `--nocapture` to see the table.

mod deployment;
mod schedule;

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::pager::{Notification, Pager};
use deployment::Deployment;
use schedule::{Alert, Schedule};

/// Lets the last pages arrive.
const MIN_DRAIN: Duration = Duration::from_mins(1);
/// More than an alert's validity, the timeout grace and `group_interval`.
const ALERTMANAGER_DRAIN: Duration = Duration::from_mins(5);
/// A restarted tocsin waits up to 15m for a resend, whatever the other timers are.
const BACKUP_DRAIN: Duration = Duration::from_mins(20);

fn is_backup(group_key: &str) -> bool {
    group_key.contains("tocsin=\"fallback:")
}

/// What a deployment's pager has seen.
struct Outcome<'a> {
    unpaged: Vec<&'a Alert>,
    /// The group key of each resolve that arrived while its alert's condition held.
    false_resolves: Vec<String>,
    /// The group keys of all incidents, and of those that are still open.
    incidents: BTreeSet<String>,
    open: Vec<String>,
}

impl<'a> Outcome<'a> {
    fn new(pager: &Pager, schedule: &'a Schedule, zero: Instant) -> Self {
        let all = pager.notifications();
        let is_paged = |alert: &Alert| all.iter().any(|it| it.alerts == format!("+{}", alert.name));
        let is_false = |sent: &&Notification| {
            schedule.alerts.iter().any(|alert| {
                sent.alerts == format!("-{}", alert.name)
                    && sent.at < zero + Duration::from_secs(alert.condition.end)
            })
        };
        Self {
            unpaged: schedule.alerts.iter().filter(|alert| !is_paged(alert)).collect(),
            false_resolves: all.iter().filter(is_false).map(|it| it.key.clone()).collect(),
            incidents: all.iter().map(|it| it.key.clone()).collect(),
            open: pager.open_incidents().into_keys().collect(),
        }
    }

    fn rows(&self) -> [(&'static str, usize); 6] {
        let count = |keys: &[String], by_backup| {
            keys.iter().filter(|key| is_backup(key) == by_backup).count()
        };
        [
            ("Unpaged alerts", self.unpaged.len()),
            ("False resolves by the Alertmanagers", count(&self.false_resolves, false)),
            ("False resolves by the fallback", count(&self.false_resolves, true)),
            ("Alertmanager incidents left open", count(&self.open, false)),
            ("Fallback incidents left open", count(&self.open, true)),
            ("Fallback incidents", self.incidents.iter().filter(|key| is_backup(key)).count()),
        ]
    }
}

/// Waits until every incident has closed or has had its time.
async fn drain(pagers: [&Pager; 2]) {
    let start = Instant::now();
    sleep(MIN_DRAIN).await;
    let may_close = |key: String| {
        start.elapsed() < if is_backup(&key) { BACKUP_DRAIN } else { ALERTMANAGER_DRAIN }
    };
    while pagers.iter().flat_map(|pager| pager.open_incidents().into_keys()).any(may_close) {
        sleep(Duration::from_secs(5)).await;
    }
}

#[tokio::test]
#[ignore = "long"]
async fn the_recommended_deployment_pages_and_resolves_under_random_faults() {
    let setting = |name, default: &str| std::env::var(name).unwrap_or_else(|_| default.to_owned());
    let length: jiff::SignedDuration =
        setting("TOCSIN_SOAK_LENGTH", "30m").parse().expect("a length such as 30m");
    let seed: u64 = setting("TOCSIN_SOAK_SEED", "1").parse().expect("a number as the seed");
    let seconds = length.as_secs().unsigned_abs();
    let schedule = Schedule::new(seed, seconds);
    let (mut without, mut with) = tokio::join!(Deployment::start(false), Deployment::start(true));

    // The start is on a whole second, once the clusters have settled.
    let now = jiff::Timestamp::now();
    let fraction = Duration::from_nanos(now.subsec_nanosecond().unsigned_abs().into());
    let zero = Instant::now() + Duration::from_secs(15) - fraction;
    let rules = schedule.rules(now.as_second().unsigned_abs() + 15);
    tokio::join!(without.set_rules(&rules), with.set_rules(&rules));
    for second in 0..=seconds {
        sleep_until(zero + Duration::from_secs(second)).await;
        for fault in &schedule.faults {
            let begins = fault.during.start == second;
            if begins || fault.during.end == second {
                tokio::join!(without.apply(fault, begins), with.apply(fault, begins));
            }
        }
    }
    drain([&without.pager, &with.pager]).await;

    let [baseline, outcome] = [&without, &with].map(|it| Outcome::new(&it.pager, &schedule, zero));
    let (alerts, faults) = (schedule.alerts.len(), schedule.faults.len());
    println!("{length:#}, seed {seed}: {alerts} alerts, {faults} faults\n");
    println!("| | Without tocsin | With tocsin |\n|---|---|---|");
    for ((name, left), (_, right)) in baseline.rows().into_iter().zip(outcome.rows()) {
        println!("| {name} | {left} | {right} |");
    }

    let lost = outcome.unpaged.iter().filter(|alert| schedule.must_page(alert));
    let mut errors: Vec<String> = lost.map(|alert| format!("never paged: {alert:?}")).collect();
    for (what, keys) in [("false resolve", &outcome.false_resolves), ("still open", &outcome.open)]
    {
        errors.extend(keys.iter().filter(|key| is_backup(key)).map(|key| format!("{what}: {key}")));
    }
    assert!(errors.is_empty(), "{errors:#?}\n{:?}\n{}", schedule.faults, with.pager.timeline(zero));
    assert!(schedule.alerts.iter().any(|alert| schedule.must_page(alert)), "the soak is too short");
    assert!(baseline.unpaged.len() < alerts, "the deployment without tocsin never paged");
    for tocsin in &with.tocsins {
        assert!(!tocsin.log().contains("panicked"), "{}", tocsin.log());
        tocsin.assert_balance().await;
    }
}
