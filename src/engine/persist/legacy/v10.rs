//! Journal version 10 needs no conversion, because the fields that it lacks have defaults.

pub(in crate::engine) const VERSION: u8 = 10;
