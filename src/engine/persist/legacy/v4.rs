//! Journal version 4 differs from version 5 only in having no scheduler: each group retried
//! alone, and a waiting request was not checked against new silences.
//!
//! A replay repeats the decisions of the timers. Records up to this version are therefore replayed
//! with the scheduler suspended, or their responses would be matched with other requests. The missing
//! fields of a snapshot have defaults.

pub(in crate::engine) const VERSION: u8 = 4;
