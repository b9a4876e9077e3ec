//! Time zones: UTC, a fixed offset, or a zone from the IANA database.

use std::sync::{Arc, LazyLock};

use jiff::{
    Timestamp,
    tz::{Dst, TimeZone},
};

use crate::template::text::Text;

/// A time zone (`*time.Location`).
#[derive(Debug, Clone)]
pub enum Zone {
    /// UTC.
    Utc,
    /// A fixed offset. The name can be empty.
    Fixed {
        /// The abbreviation shown by `MST` in a layout.
        name: Text,
        /// Seconds east of UTC.
        offset: i32,
    },
    /// A zone with daylight saving and historical rules.
    Named(Arc<NamedZone>),
}

/// A zone from the IANA database.
#[derive(Debug)]
pub struct NamedZone {
    name: String,
    rules: LazyLock<TimeZone, Box<dyn FnOnce() -> TimeZone + Send>>,
    is_local: bool,
}

impl Zone {
    /// The machine's zone. Go names it `Local` if it comes from `/etc/localtime`, and uses its own
    /// name if it comes from `TZ`. Finding the rules lists all of the machine's zones, so `rules`
    /// is called only when a template needs them.
    #[must_use]
    pub fn local(name: &str, rules: fn() -> TimeZone) -> Self {
        let rules = LazyLock::new(Box::new(rules) as _);
        Self::Named(Arc::new(NamedZone { name: name.to_owned(), rules, is_local: true }))
    }

    pub(super) fn is_local(&self) -> bool {
        matches!(self, Self::Named(zone) if zone.is_local)
    }

    /// Finds a zone by its IANA name. The empty name and `UTC` are UTC, and `Local` is `local`.
    pub(in crate::template) fn load(name: &str, local: &Self) -> Result<Self, String> {
        match name {
            "" | "UTC" => return Ok(Self::Utc),
            "Local" => return Ok(local.clone()),
            // Go treats the name as a file path, which also makes it case-sensitive.
            _ if name.contains("..") || name.starts_with(['/', '\\']) => {
                return Err("time: invalid location name".to_owned());
            }
            _ => {}
        }
        let rules = TimeZone::get(name).ok();
        let rules = rules.filter(|rules| rules.iana_name() == Some(name));
        let rules = rules.ok_or_else(|| format!("unknown time zone {name}"))?;
        let rules = LazyLock::new(Box::new(move || rules) as _);
        Ok(Self::Named(Arc::new(NamedZone { name: name.to_owned(), rules, is_local: false })))
    }

    /// Seconds east of UTC at an instant.
    pub(super) fn offset_at(&self, unix: i64) -> i32 {
        match self {
            Self::Utc => 0,
            Self::Fixed { offset, .. } => *offset,
            Self::Named(zone) => zone.rules.to_offset_info(instant(unix)).offset().seconds(),
        }
    }

    pub(in crate::template) fn is_dst_at(&self, unix: i64) -> bool {
        match self {
            Self::Named(zone) => zone.rules.to_offset_info(instant(unix)).dst() == Dst::Yes,
            _ => false,
        }
    }

    /// The abbreviation at an instant, which `MST` in a layout prints. It can be empty.
    pub(super) fn abbreviation_at(&self, unix: i64) -> Text {
        match self {
            Self::Utc => Text::from_static("UTC"),
            Self::Fixed { name, .. } => name.clone(),
            Self::Named(zone) => {
                Text::from(zone.rules.to_offset_info(instant(unix)).abbreviation())
            }
        }
    }

    /// The zone's name, which its `String` method returns.
    pub(in crate::template) fn name(&self) -> Text {
        match self {
            Self::Utc => Text::from_static("UTC"),
            Self::Fixed { name, .. } => name.clone(),
            Self::Named(zone) => Text::from(zone.name.as_str()),
        }
    }

    /// Whether both are the same object. Go compares pointers, so two lookups of a zone differ.
    pub(in crate::template) fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Utc, Self::Utc) => true,
            (Self::Named(one), Self::Named(two)) => Arc::ptr_eq(one, two),
            (Self::Fixed { name, offset }, Self::Fixed { name: name2, offset: offset2 }) => {
                // Go shares one object for each unnamed whole-hour offset.
                name.is_empty() && name2.is_empty() && offset == offset2 && offset % 3600 == 0
            }
            _ => false,
        }
    }
}

fn instant(unix: i64) -> Timestamp {
    let clamped = unix.clamp(Timestamp::MIN.as_second(), Timestamp::MAX.as_second());
    Timestamp::from_second(clamped).unwrap_or(Timestamp::UNIX_EPOCH)
}
