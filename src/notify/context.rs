//! What all integrations of a configuration share.

use std::fmt;
use std::sync::Arc;

use crate::model::Timestamp;
use crate::template::{Environment, TemplateSet, Time, Zone};

/// What all integrations of a configuration share.
#[derive(Clone)]
pub struct Context {
    /// The default templates with those of the configuration's files over them.
    pub templates: TemplateSet,
    /// `--web.external-url`, without a slash at its end.
    pub external_url: Arc<str>,
    /// What templates call `Local`; the dates of mails are in it too.
    pub zone: Zone,
    /// The wall clock, for templates, dates of mails, and the time that is left until a deadline.
    pub clock: fn() -> Timestamp,
    /// Whether `exec` may run programs: `--notify.allow-exec`. If not, its notifications fail.
    pub may_execute: bool,
}

impl Context {
    /// What a template learns of the outside now.
    pub(super) fn environment(&self) -> Environment {
        Environment::new(template_time((self.clock)()), self.zone.clone())
    }
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context").field("external_url", &self.external_url).finish_non_exhaustive()
    }
}

/// A moment as templates show it, in UTC.
pub(super) fn template_time(moment: Timestamp) -> Time {
    Time::new(moment.unix_seconds(), moment.subsec_nanos(), Zone::Utc)
}
