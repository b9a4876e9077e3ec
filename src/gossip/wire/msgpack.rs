//! memberlist's msgpack dialect.
//!
//! Every struct is a map keyed by Go field name, sorted bytewise. The writer uses the old msgpack
//! spec, without `str8` and `bin`. Its output matches Alertmanager 0.25 byte for byte, and every
//! version accepts it. The reader accepts all encodings and any key order, and skips unknown keys:
//! Alertmanager 0.28 and later write signed integers, and relays turn empty slices into nil.

use rmp::{Marker, encode};

use super::WireError;

/// No valid message is nested deeper.
const MAX_DEPTH: usize = 16;

/// Appends values to a buffer. Writing to a `Vec` cannot fail.
#[derive(Debug)]
pub struct Writer<'a>(&'a mut Vec<u8>);

impl<'a> Writer<'a> {
    pub fn new(buffer: &'a mut Vec<u8>) -> Self {
        Self(buffer)
    }

    /// Writes a map header.
    pub fn map(&mut self, pairs: u8) {
        drop(encode::write_map_len(self.0, pairs.into()));
    }

    /// Writes a map key. Its value must follow.
    pub fn key(&mut self, key: &[u8]) -> &mut Self {
        self.raw(key);
        self
    }

    /// Writes a string or byte slice.
    pub fn raw(&mut self, bytes: &[u8]) {
        match u32::try_from(bytes.len()).unwrap_or(u32::MAX) {
            // `rmp` would write a `str8`, which the old spec lacks.
            len @ 32..=0xff => self.0.extend([Marker::Str16.to_u8(), 0, len as u8]),
            len => drop(encode::write_str_len(self.0, len)),
        }
        self.0.extend_from_slice(bytes);
    }

    /// Writes a byte slice or nil.
    pub fn optional(&mut self, bytes: Option<&[u8]>) {
        match bytes {
            Some(bytes) => self.raw(bytes),
            None => drop(encode::write_nil(self.0)),
        }
    }

    pub fn bool(&mut self, value: bool) {
        drop(encode::write_bool(self.0, value));
    }

    /// Writes an unsigned integer in its shortest encoding.
    pub fn uint(&mut self, value: u32) {
        drop(encode::write_uint(self.0, value.into()));
    }
}

/// The start of a value, whichever of its encodings is used.
enum Header {
    Nil,
    Bool(bool),
    Unsigned(u64),
    Negative,
    /// A str or a bin with this many bytes.
    Raw(usize),
    /// With this many values.
    Array(usize),
    /// With this many pairs.
    Map(usize),
    /// A float with this many bytes.
    Float(usize),
    /// An extension, or the reserved marker.
    Unsupported,
}

/// Reads values from a buffer. `rmp`'s decoders cannot say how many bytes a truncated value needs,
/// which a stream must know.
#[derive(Debug, Clone)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    position: usize,
}

impl<'a> Reader<'a> {
    /// Starts reading `bytes` at `position`.
    #[must_use]
    pub fn new(bytes: &'a [u8], position: usize) -> Self {
        Self { bytes, position }
    }

    /// The offset from the start of the buffer.
    #[must_use]
    pub fn position(&self) -> usize {
        self.position
    }

    /// Reads `len` raw bytes.
    pub fn take(&mut self, len: usize) -> Result<&'a [u8], WireError> {
        let end = self.position.saturating_add(len);
        let bytes =
            self.bytes.get(self.position..end).ok_or(WireError::Truncated { needed: end })?;
        self.position = end;
        Ok(bytes)
    }

    fn number(&mut self, width: usize) -> Result<u64, WireError> {
        Ok(self.take(width)?.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
    }

    fn signed(&mut self, width: usize) -> Result<Header, WireError> {
        let value = self.number(width)?;
        Ok(if value >> (8 * width - 1) == 0 { Header::Unsigned(value) } else { Header::Negative })
    }

    /// Returns the marker byte too, for errors.
    fn header(&mut self) -> Result<(Header, u8), WireError> {
        let byte = self.take(1)?[0];
        let header = match Marker::from_u8(byte) {
            Marker::Null => Header::Nil,
            Marker::False => Header::Bool(false),
            Marker::True => Header::Bool(true),
            Marker::FixPos(value) => Header::Unsigned(value.into()),
            Marker::U8 => Header::Unsigned(self.number(1)?),
            Marker::U16 => Header::Unsigned(self.number(2)?),
            Marker::U32 => Header::Unsigned(self.number(4)?),
            Marker::U64 => Header::Unsigned(self.number(8)?),
            Marker::FixNeg(_) => Header::Negative,
            Marker::I8 => self.signed(1)?,
            Marker::I16 => self.signed(2)?,
            Marker::I32 => self.signed(4)?,
            Marker::I64 => self.signed(8)?,
            Marker::FixStr(len) => Header::Raw(len.into()),
            Marker::Str8 | Marker::Bin8 => Header::Raw(self.number(1)? as usize),
            Marker::Str16 | Marker::Bin16 => Header::Raw(self.number(2)? as usize),
            Marker::Str32 | Marker::Bin32 => Header::Raw(self.number(4)? as usize),
            Marker::FixArray(len) => Header::Array(len.into()),
            Marker::Array16 => Header::Array(self.number(2)? as usize),
            Marker::Array32 => Header::Array(self.number(4)? as usize),
            Marker::FixMap(pairs) => Header::Map(pairs.into()),
            Marker::Map16 => Header::Map(self.number(2)? as usize),
            Marker::Map32 => Header::Map(self.number(4)? as usize),
            Marker::F32 => Header::Float(4),
            Marker::F64 => Header::Float(8),
            _ => Header::Unsupported,
        };
        Ok((header, byte))
    }

    /// Reads a map, calling `field` with each key and the reader at its value. If `field` returns
    /// false, the value is skipped. Nil is an empty map.
    pub fn map(
        &mut self,
        mut field: impl FnMut(&[u8], &mut Self) -> Result<bool, WireError>,
    ) -> Result<(), WireError> {
        let pairs = match self.header()? {
            (Header::Nil, _) => 0,
            (Header::Map(pairs), _) => pairs,
            (_, byte) => return Err(WireError::Marker { byte, expected: "a map" }),
        };
        for _ in 0..pairs {
            let key = self.raw()?.unwrap_or_default();
            if !field(key, self)? {
                self.skip(MAX_DEPTH)?;
            }
        }
        Ok(())
    }

    /// Reads a str or bin value. Nil is `None`.
    fn raw(&mut self) -> Result<Option<&'a [u8]>, WireError> {
        match self.header()? {
            (Header::Nil, _) => Ok(None),
            (Header::Raw(len), _) => self.take(len).map(Some),
            (_, byte) => Err(WireError::Marker { byte, expected: "a string" }),
        }
    }

    /// Reads a string. Nil is the empty string.
    pub fn string(&mut self) -> Result<String, WireError> {
        let bytes = self.raw()?.unwrap_or_default();
        match str::from_utf8(bytes) {
            Ok(text) => Ok(text.to_owned()),
            Err(_) => Err(WireError::NotUtf8),
        }
    }

    /// Reads at most `limit` bytes, encoded as str, bin or an array of integers. Nil is `None`.
    pub fn bytes(
        &mut self,
        what: &'static str,
        limit: usize,
    ) -> Result<Option<Vec<u8>>, WireError> {
        let check = |len: usize| WireError::check_size(what, len, limit).map(|()| len);

        // The limit comes first, so that the caller does not wait for data that will be rejected.
        match self.header()? {
            (Header::Nil, _) => Ok(None),
            (Header::Raw(len), _) => Ok(Some(self.take(check(len)?)?.to_vec())),
            (Header::Array(count), _) => {
                let bytes = (0..check(count)?).map(|_| self.uint(what, u8::MAX.into()));
                bytes.map(|byte| byte.map(|byte| byte as u8)).collect::<Result<_, _>>().map(Some)
            }
            (_, byte) => Err(WireError::Marker { byte, expected: "a string" }),
        }
    }

    /// Reads a boolean. Nil is false.
    pub fn bool(&mut self) -> Result<bool, WireError> {
        match self.header()? {
            (Header::Nil, _) => Ok(false),
            (Header::Bool(value), _) => Ok(value),
            (_, byte) => Err(WireError::Marker { byte, expected: "a boolean" }),
        }
    }

    /// Reads a non-negative integer of at most `limit`, in any encoding. Nil is zero.
    pub fn uint(&mut self, what: &'static str, limit: u64) -> Result<u64, WireError> {
        let value = match self.header()? {
            (Header::Nil, _) => 0,
            (Header::Unsigned(value), _) => value,
            (Header::Negative, _) => return Err(WireError::Negative(what)),
            (_, byte) => return Err(WireError::Marker { byte, expected: "a number" }),
        };
        if value > limit {
            return Err(WireError::Limit { what, found: value, limit });
        }
        Ok(value)
    }

    fn skip(&mut self, depth: usize) -> Result<(), WireError> {
        let depth = depth.checked_sub(1).ok_or(WireError::Depth)?;
        match self.header()? {
            (Header::Nil | Header::Bool(_) | Header::Unsigned(_) | Header::Negative, _) => Ok(()),
            (Header::Raw(len) | Header::Float(len), _) => self.take(len).map(drop),
            (Header::Array(values), _) => (0..values).try_for_each(|_| self.skip(depth)),
            (Header::Map(pairs), _) => (0..2 * pairs).try_for_each(|_| self.skip(depth)),
            (Header::Unsupported, byte) => Err(WireError::Marker { byte, expected: "a value" }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(write: impl FnOnce(&mut Writer<'_>)) -> Vec<u8> {
        let mut bytes = Vec::new();
        write(&mut Writer::new(&mut bytes));
        bytes
    }

    #[test]
    fn writes_what_go_writes() {
        assert_eq!(written(|w| w.raw(b"Node")), b"\xa4Node");
        assert_eq!(written(|w| w.raw(&[7; 32]))[..3], [0xda, 0, 32]);
        assert_eq!(written(|w| w.raw(&[7; 255]))[..3], [0xda, 0, 255]);
        assert_eq!(written(|w| w.raw(&[7; 256]))[..3], [0xda, 1, 0]);
        assert_eq!(written(|w| w.raw(&[7; 65_536]))[..5], [0xdb, 0, 1, 0, 0]);
        assert_eq!(written(|w| w.optional(None)), [0xc0]);
        assert_eq!(written(|w| w.uint(127)), [0x7f]);
        assert_eq!(written(|w| w.uint(128)), [0xcc, 0x80]);
        assert_eq!(written(|w| w.uint(256)), [0xcd, 1, 0]);
        assert_eq!(written(|w| w.uint(65_536)), [0xce, 0, 1, 0, 0]);
    }

    #[test]
    fn output_is_valid_msgpack() {
        let bytes = written(|w| {
            w.map(2);
            w.raw(b"Join");
            w.bool(true);
            w.raw(b"Nodes");
            w.uint(70_000);
        });
        #[derive(serde::Deserialize, PartialEq, Debug)]
        #[serde(rename_all = "PascalCase")]
        struct Header {
            join: bool,
            nodes: u32,
        }
        let header: Header = rmp_serde::from_slice(&bytes).unwrap();
        assert_eq!(header, Header { join: true, nodes: 70_000 });
    }

    #[test]
    fn reads_every_form_of_a_number() {
        let cases: [(&[u8], u64); 10] = [
            (&[0x7f], 127),
            (&[0xcc, 0xff], 255),
            (&[0xcd, 1, 0], 256),
            (&[0xce, 0, 0, 0, 9], 9),
            (&[0xcf, 0, 0, 0, 0, 0, 0, 0, 9], 9),
            (&[0xd0, 0x7f], 127),
            (&[0xd1, 0, 0xc5], 197),
            (&[0xd2, 0, 0, 0, 5], 5),
            (&[0xd3, 0, 0, 0, 0, 0, 0, 0, 5], 5),
            (&[0xc0], 0),
        ];
        for (bytes, expected) in cases {
            assert_eq!(Reader::new(bytes, 0).uint("n", u64::MAX), Ok(expected), "{bytes:x?}");
        }
        assert_eq!(Reader::new(&[0xff], 0).uint("n", 9), Err(WireError::Negative("n")));
        assert_eq!(Reader::new(&[0xd1, 0x80, 0], 0).uint("n", 9), Err(WireError::Negative("n")));
        assert!(matches!(
            Reader::new(&[0xcc, 10], 0).uint("n", 9),
            Err(WireError::Limit { found: 10, .. })
        ));
    }

    #[test]
    fn reads_every_form_of_bytes() {
        let cases: [&[u8]; 9] = [
            &[0xa2, 1, 2],
            &[0xd9, 2, 1, 2],
            &[0xda, 0, 2, 1, 2],
            &[0xdb, 0, 0, 0, 2, 1, 2],
            &[0xc4, 2, 1, 2],
            &[0xc5, 0, 2, 1, 2],
            &[0xc6, 0, 0, 0, 2, 1, 2],
            &[0x92, 1, 2],
            &[0xdc, 0, 2, 1, 0xcc, 2],
        ];
        for bytes in cases {
            assert_eq!(Reader::new(bytes, 0).bytes("b", 2), Ok(Some(vec![1, 2])), "{bytes:x?}");
        }
        assert_eq!(Reader::new(&[0xc0], 0).bytes("b", 2), Ok(None));
        assert!(matches!(
            Reader::new(&[0xa3, 1, 2, 3], 0).bytes("b", 2),
            Err(WireError::Limit { .. })
        ));
        let huge = [0xdb, 0xff, 0xff, 0xff, 0xff, 0];
        assert!(matches!(Reader::new(&huge, 0).bytes("b", 2), Err(WireError::Limit { .. })));
    }

    #[test]
    fn skips_unknown_values_to_a_depth() {
        let mut bytes = vec![0x81, 0xa1, b'x'];
        bytes.extend([0x91; 14]);
        bytes.push(0x01);
        assert_eq!(Reader::new(&bytes, 0).map(|_, _| Ok(false)), Ok(()));
        bytes.splice(3..3, [0x91; 4]);
        assert_eq!(Reader::new(&bytes, 0).map(|_, _| Ok(false)), Err(WireError::Depth));
    }
}
