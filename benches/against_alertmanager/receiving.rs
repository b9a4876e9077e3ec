//! Startup and intake workloads. Alerts arrive as from Prometheus: 256 per request, on one
//! connection.

use std::path::Path;
use std::process::Command;

use super::mix::Mix;
use super::support::{DISK, Server, Sink};
use super::upstream::MockAlertmanager;
use super::{Figure, ONE_ROUTE, Program, Size, configuration};

/// Startup with an empty data directory.
pub(super) fn rest(program: &Program, _size: Size) -> Vec<Figure> {
    let server = program.start_quiet(ONE_ROUTE, "");
    vec![
        Figure::new("resident memory, MB", server.resident_kib() as f64 * 1024.0 / 1e6),
        Figure::new("startup, ms", server.ready_after.as_secs_f64() * 1e3),
    ]
}

/// 100,000 alerts, each resent three times.
pub(super) fn intake(program: &Program, size: Size) -> Vec<Figure> {
    receive(&program.start_quiet(ONE_ROUTE, ""), size.of(100_000), 3)
}

/// A million alerts, each resent twice, which triggers a snapshot. Then the slowest startup: after
/// `kill -9`, just before the next snapshot is due.
pub(super) fn million(program: &Program, size: Size) -> Vec<Figure> {
    let mut server = program.start_quiet(ONE_ROUTE, "");
    let mut figures = receive(&server, size.of(1_000_000), 2);
    if program.is_tocsin() {
        let mix = Mix::firing();
        server.connect().post_alerts(size.of(990_000), |number| mix.alert(number));
        server.restart();
        figures.push(Figure::new("startup after a kill, s", server.ready_after.as_secs_f64()));
    }
    figures
}

/// Like [`intake`], forwarding to three Alertmanagers.
pub(super) fn forwarding(program: &Program, size: Size) -> Vec<Figure> {
    if !program.is_tocsin() {
        return Vec::new();
    }
    let targets =
        [(); 3].map(|()| format!("'127.0.0.1:{}'", Sink::start(|_request| {}).port)).join(", ");
    let server = program
        .start(&format!("alerting: {{alertmanagers: [static_configs: [targets: [{targets}]]]}}\n"));
    receive(&server, size.of(100_000), 3)
}

/// Like [`intake`], with a backup with a healthy Alertmanager.
pub(super) fn backup(program: &Program, size: Size) -> Vec<Figure> {
    let Program::Tocsin(binary, flags) = program else { return Vec::new() };
    let local =
        configuration(&Sink::start(|_request| {}), &format!("{ONE_ROUTE}, group_wait: 10h"), "");
    let configurations = [local.as_str(), &MockAlertmanager::start().prometheus_config()];
    let flags = [*flags, &["--delivery.local=fallback"][..]].concat();
    let server = Server::start_in(Path::new(DISK), Command::new(binary), &configurations, &flags);
    receive(&server, size.of(100_000), 3)
}

/// Pushes new alerts and resends them. A resend changes only `endsAt`.
fn receive(server: &Server, alerts: usize, resends: usize) -> Vec<Figure> {
    let idle_kib = server.resident_kib();
    let first = Mix::firing();
    let push = |minute: usize| {
        let mix = first.resent(minute as u64);
        server.connect().post_alerts(alerts, |number| mix.alert(number));
    };
    let new = server.cost(|| push(0));
    let bytes = server.resident_kib().saturating_sub(idle_kib) * 1024;
    let resent = server.cost(|| (1..=resends).for_each(push));
    vec![
        Figure::new("new alerts, CPU s per million", new * 1e6 / alerts as f64).at_most(0.4),
        Figure::new("resends, CPU s per million", resent * 1e6 / (alerts * resends) as f64)
            .at_most(0.3),
        Figure::new("resident bytes per alert", bytes as f64 / alerts as f64).at_most(0.7),
    ]
}
