//! The outcome of a firing: whether anyone was paged, and why.
//!
//! The engine records `facts` as it decides them, and the history stores them unchanged. `judge`
//! turns them into one outcome and one reason, `loss` says whether a page was lost, and `words` words
//! the result. Views only lay it out. `released` derives the JSON values that are older than the
//! outcomes.

pub(super) mod facts;
pub(super) mod judge;
pub(super) mod loss;
pub(super) mod pages_missed;
pub(super) mod released;
pub(super) mod words;
