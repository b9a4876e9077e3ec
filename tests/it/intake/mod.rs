//! Pushes and other input: what is accepted, what is rejected, and the limits.

mod abandoned;
mod attacks;
mod examples;
mod half_close;
mod heartbeats;
mod jobs;
mod limits;
pub(crate) mod odd_input;
mod pushes;
pub(crate) mod scripts;
mod watchdogs;
