//! All that a run shows about one alert.

use std::fmt;

use super::RECONNECT;
use crate::engine::tests::events::observed::{Message, Observed};
use crate::engine::tests::events::script::Script;
use crate::engine::tests::events::sender::Sender;
use crate::engine::tests::world::Episode;

/// What a [`Message`] says of the alert.
#[derive(Clone, Copy)]
pub(super) struct Notice {
    pub(super) at: u64,
    pub(super) flushed_at: u64,
    pub(super) fires: bool,
}

/// One receiver's notices, oldest first.
#[derive(Clone, Default)]
pub(super) struct Notices(pub(super) Vec<Notice>);

impl Notices {
    pub(super) fn new(messages: &[Message], group: &str, name: &str) -> Self {
        let mut all = Vec::new();
        for message in messages.iter().filter(|it| it.group == group) {
            let Message { at, flushed_at, .. } = *message;
            if let Some(&fires) = message.alerts.get(name) {
                all.push(Notice { at, flushed_at, fires });
            } else if message.alerts.values().all(|fires| !fires) {
                // This closes the incident of the whole group.
                all.push(Notice { at, flushed_at, fires: false });
            }
        }
        Self(all)
    }

    pub(super) fn pages(&self) -> impl Iterator<Item = Notice> {
        self.0.iter().copied().filter(|it| it.fires)
    }

    fn changes(&self) -> impl Iterator<Item = Notice> {
        let mut is_open = false;
        self.0
            .iter()
            .copied()
            .filter(move |it| std::mem::replace(&mut is_open, it.fires) != it.fires)
    }

    pub(super) fn openings(&self) -> impl Iterator<Item = Notice> {
        self.changes().filter(|it| it.fires)
    }

    pub(super) fn closings(&self) -> impl Iterator<Item = Notice> {
        self.changes().filter(|it| !it.fires)
    }

    pub(super) fn has_closed_by(&self, time: u64) -> bool {
        self.closings().any(|it| it.at <= time) && !self.is_open_at(time)
    }

    pub(super) fn is_open_at(&self, time: u64) -> bool {
        self.0.iter().rfind(|it| it.at <= time).is_some_and(|it| it.fires)
    }
}

impl fmt::Display for Notices {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|it| write!(f, " {}{}", if it.fires { '+' } else { '-' }, it.at))
    }
}

#[derive(Clone)]
pub(super) struct Story<'a> {
    pub(super) script: &'a Script,
    pub(super) observed: &'a Observed,
    pub(super) sender: &'a Sender,
    pub(super) name: String,
    pub(super) reference: Notices,
    pub(super) without_tocsin: Notices,
    pub(super) pager: Notices,
    pub(super) backup: Notices,
}

impl<'a> Story<'a> {
    pub(super) fn new(
        script: &'a Script,
        observed: &'a Observed,
        sender: &'a Sender,
        name: String,
    ) -> Self {
        let notices = |messages| Notices::new(messages, &sender.group, &name);
        Self {
            reference: notices(&observed.reference),
            without_tocsin: notices(&observed.without_tocsin),
            pager: notices(&observed.pager),
            backup: notices(&observed.backup),
            script,
            observed,
            sender,
            name,
        }
    }

    /// The faults that overlap a period, in the order in which they began.
    pub(super) fn faults(&self, from: u64, until: u64) -> impl Iterator<Item = &Episode> {
        let faults = self.script.faults.iter();
        faults.filter(move |it| it.period.start <= until && it.period.end >= from)
    }

    /// The faults that kept something from settling that began at `from` and takes `length`. Each
    /// starts that time again.
    pub(super) fn interruptions(&self, from: u64, length: u64) -> Vec<&Episode> {
        let (mut all, mut until) = (Vec::new(), from + length);
        for fault in self.faults(from.saturating_sub(RECONNECT), u64::MAX) {
            if fault.period.start <= until {
                until = until.max(fault.period.end + RECONNECT + length);
                all.push(fault);
            }
        }
        all
    }
}

impl fmt::Display for Story<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { sender, name, reference, without_tocsin, pager, backup, .. } = self;
        writeln!(f, "{name} of {sender:?}")?;
        write!(
            f,
            "reference{reference}; without tocsin{without_tocsin}; pager{pager}; backup{backup}"
        )
    }
}
