//! Times and durations as templates see them, including formatting and parsing with Go's layouts.
//! Time zones come from the system's database, or else from the bundled copy.

mod calendar;
mod duration;
mod format;
mod instant;
mod layout;
mod parse;
mod zone;

pub(super) use calendar::{Civil, MONTHS, WEEKDAYS};
pub(super) use duration::{round_duration, truncate_duration};
pub use instant::Time;
pub(super) use parse::parse_in_utc;
pub use zone::Zone;
