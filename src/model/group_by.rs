use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The labels by which a route groups alerts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GroupBy {
    /// All labels (`...`).
    All,
    /// These labels. An empty list puts all of the route's alerts in one group.
    Labels(Vec<SmolStr>),
}
