//! Records the facts of each firing, from which `model::outcome` judges whether anyone was paged.
//!
//! Routes, silences and Alertmanager's log all change. A view that consulted them later could call
//! a missed page muted, only because of a silence that was added since. So the engine records the
//! facts while the alert fires, and keeps the firing *open* until no page can still arrive.
//!
//! | Question | Module |
//! |---|---|
//! | Which firings are open, and what is stored? | `open` |
//! | When does a firing begin, end and get counted? | `lifecycle` |
//! | What has become of it at the backup? | `backup`, which asks `members` |
//! | Can Prometheus reach an Alertmanager that tocsin cannot? | `lockout` |
//! | Which firings does `tocsin check` report? | `paging_failures` |
//! | What has become of it at a pager? | `src/confirm/facts` |

mod backup;
mod lifecycle;
mod lockout;
pub(super) mod members;
pub(crate) mod open;
mod paging_failures;
