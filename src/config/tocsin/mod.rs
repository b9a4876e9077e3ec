//! The `tocsin.yml` format: settings that Alertmanager would reject in an `alertmanager.yml`.

mod expected_alert;

use std::path::Path;

pub use expected_alert::ExpectedAlertConfig;

use super::error::ConfigError;
use super::warning::Remarks;
use super::yaml::{Fields, read_with_remarks};
use crate::model::MatcherMode;

/// A `tocsin.yml`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TocsinFile {
    pub expected_alerts: Vec<ExpectedAlertConfig>,
    pub remarks: Remarks,
}

impl TocsinFile {
    /// Parses `text`, the contents of `path`.
    pub fn parse(path: &Path, text: &str, mode: MatcherMode) -> Result<Self, ConfigError> {
        let (file, remarks) = read_with_remarks(path, text, None, |root| {
            root.fields(|fields| Self::decode(fields, mode))
        })?;
        Ok(Self { remarks, ..file })
    }

    pub(super) fn decode(fields: &mut Fields<'_>, mode: MatcherMode) -> Self {
        Self {
            expected_alerts: expected_alert::decode_all(fields, mode),
            remarks: Remarks::default(),
        }
    }
}
