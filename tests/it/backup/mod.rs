//! Paging the backup when Alertmanager does not, and the check and the audit of that protection.

mod audit;
mod confirmation;
mod explain_confirmation;
mod hangs;
mod pagers;
mod paging;
mod polling;
pub(crate) mod protection;
mod two_roots;
mod upstream;
