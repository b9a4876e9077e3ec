//! Journal version 8 is a subset of version 9, and needs no conversion. It keeps no alert beyond its
//! timeout.

pub(in crate::engine) const VERSION: u8 = 8;
