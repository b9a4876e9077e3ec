//! Relabeling, with the same results as Prometheus.
//!
//! [`RelabelConfig`] is a rule as configured. [`RelabelConfig::compile`] validates it and returns
//! the [`RelabelRule`] that [`relabel`] applies.

mod config;
mod entry;
mod rule;

#[cfg(test)]
mod tests;

pub use config::{NameValidation, RelabelAction, RelabelConfig, RelabelError};
pub use entry::{TENANT_LABEL, is_another_tenants, relabel_for_entry};
pub use rule::{RelabelRule, Relabelled, relabel, relabel_builder};
