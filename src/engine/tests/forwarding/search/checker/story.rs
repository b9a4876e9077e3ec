//! All that a run shows about one alert at one receiver.

use std::fmt;
use std::ops::Range;

use super::{RECONNECT, RESEND_TIME};
use crate::engine::tests::forwarding::search::run::{Message, Observed};
use crate::engine::tests::forwarding::search::script::{Script, Source};
use crate::engine::tests::world::Episode;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Receiver {
    Pager,
    Local,
    Backup,
}

/// What a [`Message`] says of the alert.
#[derive(Clone, Copy)]
pub(crate) struct Notice {
    pub(crate) at: u64,
    pub(crate) flushed_at: u64,
    pub(crate) fires: bool,
}

/// One receiver's notices, oldest first.
#[derive(Clone)]
pub(crate) struct Notices(Vec<Notice>);

impl Notices {
    pub(super) fn new(messages: &[Message], group: &str, name: &str) -> Self {
        let mut all = Vec::new();
        for message @ &Message { at, flushed_at, .. } in
            messages.iter().filter(|it| it.group == group)
        {
            if let Some(&fires) = message.alerts.get(name) {
                all.push(Notice { at, flushed_at, fires });
            } else if message.alerts.values().all(|fires| !fires) {
                // This closes the incident of the whole group.
                all.push(Notice { at, flushed_at, fires: false });
            }
        }
        Self(all)
    }

    pub(crate) fn pages(&self) -> impl Iterator<Item = Notice> {
        self.0.iter().copied().filter(|it| it.fires)
    }

    /// The first page that is flushed in this period. A flush precedes the pushes of its second.
    pub(crate) fn page_in(&self, period: &Range<u64>) -> Option<Notice> {
        self.pages().find(|it| period.start < it.flushed_at && it.flushed_at <= period.end)
    }

    fn changes(&self) -> impl Iterator<Item = Notice> {
        let mut is_open = false;
        self.0
            .iter()
            .copied()
            .filter(move |it| std::mem::replace(&mut is_open, it.fires) != it.fires)
    }

    pub(crate) fn openings(&self) -> impl Iterator<Item = Notice> {
        self.changes().filter(|it| it.fires)
    }

    pub(crate) fn closings(&self) -> impl Iterator<Item = Notice> {
        self.changes().filter(|it| !it.fires)
    }

    pub(crate) fn is_open_at(&self, time: u64) -> bool {
        self.0.iter().rfind(|it| it.at <= time).is_some_and(|it| it.fires)
    }
}

impl fmt::Display for Notices {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|it| write!(f, " {}{}", if it.fires { '+' } else { '-' }, it.at))
    }
}

#[derive(Clone)]
pub(crate) struct Story<'a> {
    pub(crate) script: &'a Script,
    pub(crate) observed: &'a Observed,
    pub(crate) source: &'a Source,
    pub(crate) receiver: Receiver,
    /// See [`Script::truth`].
    pub(crate) firings: Vec<Range<u64>>,
    pub(crate) received: Notices,
    pub(crate) direct: Notices,
    pub(crate) reference: Notices,
}

impl<'a> Story<'a> {
    pub(crate) fn new(
        script: &'a Script,
        observed: &'a Observed,
        source: &'a Source,
        receiver: Receiver,
    ) -> Self {
        let notices = |messages| Notices::new(messages, &source.group, &source.name);
        let (received, direct) = match receiver {
            Receiver::Pager => (notices(&observed.tocsin.pager), &observed.direct),
            // No fault of an Alertmanager excuses these.
            Receiver::Local => (notices(&observed.tocsin.local), &observed.reference),
            Receiver::Backup => (
                Notices::new(&observed.tocsin.backup, &source.name, &source.name),
                &observed.reference,
            ),
        };
        let (direct, reference) = (notices(&direct.pager), notices(&observed.reference.pager));
        let firings = script.truth(source);
        Self { script, observed, source, receiver, firings, received, direct, reference }
    }

    /// The same alert at another receiver.
    pub(crate) fn at(&self, receiver: Receiver) -> Self {
        Self::new(self.script, self.observed, self.source, receiver)
    }

    /// The alerts of its group, with itself.
    pub(crate) fn group(&self) -> impl Iterator<Item = &'a Source> + use<'a> {
        let source = self.source;
        self.script.sources.iter().filter(move |it| it.group == source.group)
    }

    /// The firing that has last begun before this time.
    pub(crate) fn firing_before(&self, time: u64) -> &Range<u64> {
        self.firings.iter().rfind(|it| it.start < time).unwrap_or(&self.firings[0])
    }

    /// The faults that overlap a period.
    pub(crate) fn faults(
        &self,
        from: u64,
        until: u64,
    ) -> impl Iterator<Item = &'a Episode> + use<'a> {
        self.script
            .episodes
            .iter()
            .filter(move |it| it.period.start <= until && it.period.end >= from)
    }

    /// From the end of a fault until each group has been notified of its present state.
    pub(crate) fn recovery(&self) -> u64 {
        let setup = &self.script.setup;
        RECONNECT + RESEND_TIME + setup.group_interval + setup.peer_wait()
    }
}

impl fmt::Display for Story<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { source, receiver, received, direct, reference, .. } = self;
        write!(
            f,
            "{} at {receiver:?}:{received}; direct:{direct}; undisturbed:{reference}",
            source.name
        )
    }
}
