//! Status notifications to systemd (sd_notify(3)). They do nothing unless the unit has
//! `Type=notify`.

use sd_notify::NotifyState;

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

fn send(state: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(state) {
        tracing::warn!(err = %error, "Cannot send a status notification to systemd");
    }
}
