//! The views of what has happened. No delivery depends on them.
//!
//! `explain` follows one alert, `report` totals a period, and `compare` judges a shadow.

pub(crate) mod compare;
pub(crate) mod explain;
pub(crate) mod report;
