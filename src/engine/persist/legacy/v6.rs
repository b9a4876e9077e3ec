//! Journal version 6 is a subset of version 7, and needs no conversion. It has no failing pagers, no
//! starts of deadlines and no direct path.

pub(in crate::engine) const VERSION: u8 = 6;
