//! Service discovery of Alertmanagers: static, file, HTTP, DNS, Kubernetes and Consul.
//!
//! A *set* is everything discovered for one `alerting.alertmanagers` entry. A *provider* is one
//! discovery section and the task that keeps its target groups current. Sets with equal sections
//! share a provider, and a reload keeps each unchanged provider and its targets. A failing provider
//! keeps its last groups: only a successful response removes a target.
//!
//! [`Manager`] publishes the targets of all sets together ([`TargetSets`]), and backs off while
//! they keep changing.

mod consul;
#[cfg(feature = "dns-sd")]
mod dns;
mod error;
mod failures;
mod file;
mod http;
mod kubernetes;
mod manager;
mod metrics;
mod outage;
mod provider;
mod refresh;
mod state;
mod target_group;
#[cfg(test)]
mod tests;

pub use failures::{Failure, Failures};
pub use file::{check_targets_file, groups_in_files};
pub use manager::{Manager, ManagerTask};
pub use metrics::Metrics;
pub use state::{DiscoverySet, TargetSets};
pub use target_group::TargetGroup;
