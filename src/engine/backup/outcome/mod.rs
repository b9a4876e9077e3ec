//! Records the facts of each firing, which `model::outcome` judges.
//!
//! | Question | Module |
//! |---|---|
//! | Which firings have facts, and what is stored? | `open` |
//! | When does a firing begin, end and get counted? | `events` |
//! | What has become of it at the backup? | `backup` |
//! | Is only tocsin locked out? | `lockout` |
//! | What has become of it at a pager? | `confirm::facts` |

pub(super) mod backup;
mod events;
mod lockout;
pub(in crate::engine) mod open;
