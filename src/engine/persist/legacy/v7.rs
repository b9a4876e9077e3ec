//! Journal version 7 needs no conversion, because the fields that it lacks have defaults. It does not
//! say at which pager an alert is overdue, so that counts for all of them, and it has no tallies.

pub(in crate::engine) const VERSION: u8 = 7;
