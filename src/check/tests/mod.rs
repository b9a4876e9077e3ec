//! The verdict in virtual time, with default timers.

mod memory;
mod model;
mod truth;
mod world;
