//! The primitive encodings of the engine's state on disk. A *record* is one input in the journal,
//! and a *snapshot* is the whole state.
//!
//! | type | encoding |
//! |---|---|
//! | number | LEB128 |
//! | signed number | zigzag (0, -1, 1, -2, …), then as a number |
//! | text, bytes | the length as a number, then the bytes; text is UTF-8 |
//! | time | seconds since 1970 as a signed number, then nanoseconds as a number |
//! | value | MessagePack with the fields in declaration order, stored as bytes |
//! | destination | the 16-byte hash of its entry, then its URL as text |
//! | balance | accepted, pending, the number of outcomes, then the count of each |
//!
//! A *destination* is an Alertmanager, and its *entry* is its item of `alerting.alertmanagers`. A
//! *balance* counts the firings and resolves that are pending for a recipient, and how the others
//! ended.
//!
//! Decoding never panics: any input yields a value or a [`DecodeError`]. A length is checked
//! against the input before anything is allocated for it.

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::model::{AlertId, Balance, Destination, LabelSet, Timestamp};

/// The version of the records and snapshots that are written. See `docs/dev/storage.md` before
/// changing the format.
pub(crate) const VERSION: u8 = 14;

/// A larger count means corruption. Sums of smaller ones cannot overflow.
const MAX_COUNT: u64 = 1 << 48;

/// Why a record or snapshot cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// An I/O error.
    #[error("cannot be read: {0}")]
    Unreadable(String),
    /// The input ends inside the named value.
    #[error("is truncated in its {0}")]
    Truncated(&'static str),
    #[error("has format version {0}, but this tocsin reads only up to {known}", known = VERSION)]
    Version(u8),
    #[error("has the unknown kind {0}")]
    Kind(u8),
    /// The named value is out of range or malformed.
    #[error("has an invalid {0}")]
    Invalid(&'static str),
}

#[derive(Debug, Default)]
pub(crate) struct Writer {
    pub(crate) bytes: Vec<u8>,
}

impl Writer {
    pub(crate) fn byte(&mut self, value: u8) {
        self.bytes.push(value);
    }

    pub(crate) fn number(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.bytes.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.bytes.push(value as u8);
    }

    pub(super) fn signed(&mut self, value: i64) {
        self.number(((value << 1) ^ (value >> 63)) as u64);
    }

    pub(crate) fn text(&mut self, text: &str) {
        self.number(text.len() as u64);
        self.bytes.extend_from_slice(text.as_bytes());
    }

    pub(crate) fn labels(&mut self, labels: &LabelSet) {
        self.text(labels.as_packed());
    }

    pub(crate) fn value(&mut self, value: &impl Serialize) {
        // Enough for the record of a notification, which would otherwise be reallocated six times.
        let mut bytes = Vec::with_capacity(512);
        let written = rmp_serde::encode::write(&mut bytes, value);
        debug_assert!(written.is_ok(), "MessagePack can encode all of these types: {written:?}");
        self.number(bytes.len() as u64);
        self.bytes.extend_from_slice(&bytes);
    }

    pub(crate) fn time(&mut self, time: Timestamp) {
        self.signed(time.unix_seconds());
        self.number(u64::from(time.subsec_nanos()));
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub(crate) fn byte(&mut self, what: &'static str) -> Result<u8, DecodeError> {
        let (first, rest) = self.rest.split_first().ok_or(DecodeError::Truncated(what))?;
        self.rest = rest;
        Ok(*first)
    }

    pub(crate) fn number(&mut self, what: &'static str) -> Result<u64, DecodeError> {
        let mut value = 0_u64;
        for shift in (0..64).step_by(7) {
            let byte = self.byte(what)?;
            if shift == 63 && byte > 1 {
                return Err(DecodeError::Invalid(what));
            }
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(DecodeError::Invalid(what))
    }

    pub(super) fn signed(&mut self, what: &'static str) -> Result<i64, DecodeError> {
        let value = self.number(what)?;
        Ok((value >> 1) as i64 ^ -((value & 1) as i64))
    }

    pub(crate) fn bytes(&mut self, what: &'static str) -> Result<&'a [u8], DecodeError> {
        let length = usize::try_from(self.number(what)?)
            .map_err(|_too_long| DecodeError::Truncated(what))?;
        self.fixed(length, what)
    }

    pub(super) fn fixed(
        &mut self,
        length: usize,
        what: &'static str,
    ) -> Result<&'a [u8], DecodeError> {
        let (value, rest) =
            self.rest.split_at_checked(length).ok_or(DecodeError::Truncated(what))?;
        self.rest = rest;
        Ok(value)
    }

    pub(crate) fn value<T: DeserializeOwned>(
        &mut self,
        what: &'static str,
    ) -> Result<T, DecodeError> {
        rmp_serde::from_slice(self.bytes(what)?).map_err(|_malformed| DecodeError::Invalid(what))
    }

    pub(crate) fn text(&mut self, what: &'static str) -> Result<&'a str, DecodeError> {
        std::str::from_utf8(self.bytes(what)?).map_err(|_not_utf8| DecodeError::Invalid(what))
    }

    pub(super) fn shared_text(&mut self, what: &'static str) -> Result<Arc<str>, DecodeError> {
        self.text(what).map(Arc::from)
    }

    /// Reads a string, and shares the allocation of `last` if they are equal.
    pub(super) fn repeated_text(
        &mut self,
        last: &mut Arc<str>,
        what: &'static str,
    ) -> Result<Arc<str>, DecodeError> {
        let mut again = *self;
        if self.bytes(what)? != last.as_bytes() {
            *last = again.shared_text(what)?;
        }
        Ok(Arc::clone(last))
    }

    pub(crate) fn labels(&mut self, what: &'static str) -> Result<LabelSet, DecodeError> {
        LabelSet::from_packed(self.text(what)?).ok_or(DecodeError::Invalid(what))
    }

    pub(crate) fn time(&mut self, what: &'static str) -> Result<Timestamp, DecodeError> {
        let seconds = self.signed(what)?;
        let nanos = u32::try_from(self.number(what)?).ok().filter(|nanos| *nanos < 1_000_000_000);
        nanos.map(|nanos| Timestamp::from_unix(seconds, nanos)).ok_or(DecodeError::Invalid(what))
    }
}

pub(super) fn write_destination(writer: &mut Writer, destination: &Destination) {
    writer.bytes.extend_from_slice(&destination.set);
    writer.text(&destination.url);
}

pub(super) fn read_destination(reader: &mut Reader<'_>) -> Result<Destination, DecodeError> {
    let set = reader.fixed(16, "hash of a set")?;
    let set = set.try_into().map_err(|_short| DecodeError::Truncated("hash of a set"))?;
    Ok(Destination { set, url: reader.shared_text("URL")? })
}

pub(super) fn write_balance(writer: &mut Writer, balance: &Balance) {
    writer.number(balance.accepted);
    writer.number(balance.pending);
    writer.number(balance.outcomes.len() as u64);
    balance.outcomes.iter().for_each(|count| writer.number(*count));
}

pub(super) fn read_balance(reader: &mut Reader<'_>) -> Result<Balance, DecodeError> {
    let accepted = reader.number("balance")?;
    let pending = reader.number("balance")?;
    let mut balance = Balance { accepted, pending, ..Balance::default() };
    let count = reader.number("balance")?;
    for index in 0..count {
        let value = reader.number("balance")?;
        let index = usize::try_from(index).unwrap_or(usize::MAX);
        *balance.outcomes.get_mut(index).ok_or(DecodeError::Invalid("outcome"))? = value;
    }
    let sum =
        balance.outcomes.iter().try_fold(balance.pending, |sum, count| sum.checked_add(*count));
    if sum != Some(balance.accepted) || balance.accepted >= MAX_COUNT {
        return Err(DecodeError::Invalid("balance"));
    }
    Ok(balance)
}

pub(super) fn write_id(writer: &mut Writer, id: AlertId, last_id: &mut u64) {
    writer.signed(id.0.wrapping_sub(*last_id) as i64);
    *last_id = id.0;
}

pub(super) fn read_id(reader: &mut Reader<'_>, last_id: &mut u64) -> Result<AlertId, DecodeError> {
    *last_id = last_id.wrapping_add(reader.signed("id")? as u64);
    if *last_id >= u64::MAX / 2 {
        return Err(DecodeError::Invalid("id"));
    }
    Ok(AlertId(*last_id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_round_trip() {
        let numbers = [0, 1, 127, 128, 300, u64::from(u32::MAX), u64::MAX];
        let signed = [0, -1, 1, i64::MIN, i64::MAX, 240_000];
        let mut writer = Writer::default();
        numbers.iter().for_each(|number| writer.number(*number));
        signed.iter().for_each(|number| writer.signed(*number));
        let mut reader = Reader::new(&writer.bytes);
        for number in numbers {
            assert_eq!(reader.number("number"), Ok(number));
        }
        for number in signed {
            assert_eq!(reader.signed("number"), Ok(number));
        }
        assert!(reader.is_empty());
    }

    #[test]
    fn invalid_values_are_errors() {
        assert_eq!(Reader::new(&[0xff; 10]).number("n"), Err(DecodeError::Invalid("n")));
        assert_eq!(Reader::new(&[0x80]).number("n"), Err(DecodeError::Truncated("n")));
        assert_eq!(Reader::new(&[5, b'a']).text("t"), Err(DecodeError::Truncated("t")));
        assert_eq!(Reader::new(&[1, 0xff]).text("t"), Err(DecodeError::Invalid("t")));
        let mut writer = Writer::default();
        writer.signed(0);
        writer.number(1_000_000_000);
        assert_eq!(Reader::new(&writer.bytes).time("t"), Err(DecodeError::Invalid("t")));
    }
}
