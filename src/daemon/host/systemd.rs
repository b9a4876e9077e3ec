//! Running under systemd. The notifications (sd_notify(3)) do nothing unless the unit has
//! `Type=notify`.

use std::{env, io, thread};

use sd_notify::NotifyState;

/// With several pings per `WatchdogSec`, the engine may be busy for most of that time.
const PINGS_PER_TIMEOUT: u32 = 10;

/// Reports that startup or a reload has finished.
pub fn ready() {
    send(&[NotifyState::Ready]);
}

/// Reports that a reload has begun. Call [`ready`] when it ends.
pub fn reloading() {
    match NotifyState::monotonic_usec_now() {
        Ok(now) => send(&[NotifyState::Reloading, now]),
        Err(_) => send(&[NotifyState::Reloading]),
    }
}

/// Reports that shutdown has begun.
pub fn stopping() {
    send(&[NotifyState::Stopping]);
}

/// Pings the unit's watchdog, if it has one, each time that `wait_for_engine` returns true.
///
/// This has its own thread, because a ping can block and a hung disk can fill the blocking pool.
pub(crate) fn start_watchdog(
    wait_for_engine: impl Fn() -> bool + Send + 'static,
) -> io::Result<()> {
    let Some(timeout) = sd_notify::watchdog_enabled() else { return Ok(()) };
    thread::Builder::new().name("watchdog".to_owned()).spawn(move || {
        while wait_for_engine() {
            send(&[NotifyState::Watchdog]);
            thread::sleep(timeout / PINGS_PER_TIMEOUT);
        }
    })?;
    Ok(())
}

/// Returns true if standard error goes to journald. The variable alone does not show that, because
/// a process with a redirected log inherits it too.
pub(crate) fn logs_to_journald() -> bool {
    let Ok(stream) = env::var("JOURNAL_STREAM") else { return false };
    let Ok(stderr) = rustix::fs::fstat(io::stderr()) else { return false };
    stream == format!("{}:{}", stderr.st_dev, stderr.st_ino)
}

fn send(state: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(state) {
        tracing::warn!(err = %error, "Cannot send a status notification to systemd");
    }
}
