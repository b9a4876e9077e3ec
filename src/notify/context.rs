//! Settings shared by all integrations.

use std::fmt;
use std::sync::Arc;

use crate::model::Timestamp;
use crate::template::{Environment, TemplateSet, Time, Zone};

/// Settings shared by all integrations of one config.
#[derive(Clone)]
pub struct NotifyContext {
    /// The default templates, overridden by the config's template files.
    pub templates: TemplateSet,
    /// `--web.external-url`, without a trailing slash.
    pub external_url: Arc<str>,
    /// The time zone for `Local` in templates and for email dates.
    pub zone: Zone,
    /// The wall clock, for templates, email dates and deadlines.
    pub clock: fn() -> Timestamp,
    /// `--notify.allow-exec`. If false, `exec` notifications fail.
    pub allow_exec: bool,
}

impl NotifyContext {
    /// The template environment at the current time.
    pub(super) fn environment(&self) -> Environment {
        Environment::new(template_time((self.clock)()), self.zone.clone())
    }
}

impl fmt::Debug for NotifyContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context").field("external_url", &self.external_url).finish_non_exhaustive()
    }
}

/// Converts a timestamp to a template time in UTC.
pub(super) fn template_time(moment: Timestamp) -> Time {
    Time::new(moment.unix_seconds(), moment.subsec_nanos(), Zone::Utc)
}
