#[path = "docs/mod.rs"]
pub(crate) mod docs;
