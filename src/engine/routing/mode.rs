//! The *mode*: one word for when this tocsin notifies receivers itself, which the API and the views
//! show.
//!
//! No delivery depends on it. One tocsin can have routes that always notify beside routes that only
//! back Alertmanager up, so the engine asks each route for its role.

use super::plan::Plan;

/// When tocsin notifies receivers itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// There is no `alertmanager.yml`.
    Never,
    /// It replaces Alertmanager, or has only local routes beside it.
    Always,
    /// It pages when Alertmanager does not. It may have local routes too.
    Backup,
    /// It decides everything, but sends no notification.
    Shadow,
}

impl Mode {
    #[must_use]
    pub fn of(plan: Option<&Plan>) -> Self {
        match plan {
            None => Self::Never,
            Some(plan) if plan.options().shadow => Self::Shadow,
            Some(plan) if plan.has_backup() => Self::Backup,
            Some(_) => Self::Always,
        }
    }

    /// The field `notifies` of `GET /api/v2/status`.
    #[must_use]
    pub const fn when(self) -> &'static str {
        match self {
            Self::Never => "never",
            Self::Always => "always",
            Self::Backup => "fallback",
            Self::Shadow => "shadow",
        }
    }

    /// The field `notifies` of API v1.
    #[must_use]
    pub const fn who(self) -> &'static str {
        match self {
            Self::Never => "alertmanagers",
            Self::Always => "tocsin",
            Self::Backup | Self::Shadow => self.when(),
        }
    }
}
