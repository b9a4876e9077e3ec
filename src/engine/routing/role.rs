//! What a route is for.
//!
//! Services identify an incident by its group key. If tocsin's page had the same key as
//! Alertmanager's, either could close the other's incident. So a route's *role* adds a label to the
//! keys of its groups, such as `tocsin="fallback:NAME"`.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

const LOCAL: &str = "local:";
const BACKUP: &str = "fallback:";

/// A name keeps the route's incidents apart from Alertmanager's, and from those of another tocsin.
/// Snapshots store a role as its [`Self::mark`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Option<String>", into = "Option<String>")]
pub(crate) enum Role {
    /// It stands in for Alertmanager, with the same group keys.
    #[default]
    Standalone,
    /// It gets every alert, and so do the Alertmanagers.
    Local(Arc<str>),
    /// It gets only the alerts for which Alertmanager does not page.
    Backup(Arc<str>),
}

impl Role {
    #[must_use]
    pub(crate) const fn is_local(&self) -> bool {
        matches!(self, Self::Local(_))
    }

    #[must_use]
    pub(crate) const fn is_backup(&self) -> bool {
        matches!(self, Self::Backup(_))
    }

    /// Returns true if no Alertmanager shares its incidents, so that only tocsin can close them.
    pub(in crate::engine) const fn owns_incidents(&self) -> bool {
        !matches!(self, Self::Standalone)
    }

    /// The value of the label `tocsin` in its group keys.
    pub(super) fn mark(&self) -> Option<String> {
        match self {
            Self::Standalone => None,
            Self::Local(name) => Some(format!("{LOCAL}{name}")),
            Self::Backup(name) => Some(format!("{BACKUP}{name}")),
        }
    }
}

impl From<Role> for Option<String> {
    fn from(role: Role) -> Self {
        role.mark()
    }
}

impl From<Option<String>> for Role {
    fn from(mark: Option<String>) -> Self {
        match mark.as_deref() {
            None => Self::Standalone,
            Some(mark) if let Some(name) = mark.strip_prefix(LOCAL) => Self::Local(name.into()),
            Some(mark) => Self::Backup(mark.strip_prefix(BACKUP).unwrap_or(mark).into()),
        }
    }
}
