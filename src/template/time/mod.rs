//! Go's `time.Time` and `time.Duration` as templates see them: an instant with a zone, its methods' arithmetic, and
//! Go's layouts both ways. Zones come from the system's database or the bundled copy.

mod calendar;
mod duration;
mod format;
mod instant;
mod layout;
mod parse;
mod zone;

pub(super) use calendar::{Civil, MONTHS, WEEKDAYS};
pub(super) use duration::{format_duration, round_duration, saturating_abs, truncate_duration};
pub use instant::Time;
pub(super) use parse::parse_in_utc;
pub use zone::Zone;
