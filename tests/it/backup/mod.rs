//! Paging the backup when Alertmanager does not, and the check and the audit of that protection.

mod audit;
mod confirmation;
mod explain_confirmation;
mod fallback;
mod hangs;
mod pagers;
mod polling;
pub(crate) mod protection;
mod upstream;
