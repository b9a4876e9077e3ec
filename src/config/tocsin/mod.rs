//! The `tocsin.yml` format: settings that Alertmanager would reject in an `alertmanager.yml`.

mod expected_alert;

use std::path::Path;

pub use expected_alert::ExpectedAlertConfig;

use super::error::{ConfigError, Diagnostic};
use super::yaml::{Fields, read_with_warnings};
use crate::model::MatcherMode;

/// A `tocsin.yml`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TocsinFile {
    pub expected_alerts: Vec<ExpectedAlertConfig>,
    pub warnings: Vec<Diagnostic>,
}

impl TocsinFile {
    /// Parses `text`, the contents of `path`.
    pub fn parse(path: &Path, text: &str, mode: MatcherMode) -> Result<Self, ConfigError> {
        let (file, warnings) = read_with_warnings(path, text, None, |root| {
            root.fields(|fields| Self::decode(fields, mode))
        })?;
        Ok(Self { warnings, ..file })
    }

    pub(super) fn decode(fields: &mut Fields<'_>, mode: MatcherMode) -> Self {
        Self { expected_alerts: expected_alert::decode_all(fields, mode), warnings: Vec::new() }
    }
}
