//! memberlist's msgpack dialect.
//!
//! Every struct is a map keyed by Go field name, sorted bytewise. The writer uses the old msgpack
//! spec, without `str8` and `bin`. Its output matches Alertmanager 0.25 byte for byte, and every
//! version accepts it. The reader accepts all encodings and any key order, and skips unknown keys:
//! Alertmanager 0.28 and later write signed integers, and relays turn empty slices into nil.

use super::WireError;

/// No valid message is nested deeper.
const MAX_DEPTH: usize = 16;

/// Appends values to a buffer.
#[derive(Debug)]
pub struct Writer<'a>(&'a mut Vec<u8>);

impl<'a> Writer<'a> {
    pub fn new(buffer: &'a mut Vec<u8>) -> Self {
        Self(buffer)
    }

    /// Writes a map header. `pairs` must be at most 15.
    pub fn map(&mut self, pairs: u8) {
        debug_assert!(pairs < 16);
        self.0.push(0x80 | (pairs & 0x0f));
    }

    /// Writes a map key. Its value must follow.
    pub fn key(&mut self, key: &[u8]) -> &mut Self {
        self.raw(key);
        self
    }

    /// Writes a string or byte slice.
    pub fn raw(&mut self, bytes: &[u8]) {
        match bytes.len() {
            len @ 0..=31 => self.0.push(0xa0 | len as u8),
            len @ 32..=0xffff => {
                self.0.push(0xda);
                self.0.extend_from_slice(&(len as u16).to_be_bytes());
            }
            len => {
                self.0.push(0xdb);
                self.0.extend_from_slice(&u32::try_from(len).unwrap_or(u32::MAX).to_be_bytes());
            }
        }
        self.0.extend_from_slice(bytes);
    }

    /// Writes a byte slice or nil.
    pub fn optional(&mut self, bytes: Option<&[u8]>) {
        match bytes {
            Some(bytes) => self.raw(bytes),
            None => self.0.push(0xc0),
        }
    }

    pub fn bool(&mut self, value: bool) {
        self.0.push(if value { 0xc3 } else { 0xc2 });
    }

    /// Writes an unsigned integer in its shortest encoding.
    pub fn uint(&mut self, value: u32) {
        match value {
            0..=0x7f => self.0.push(value as u8),
            0x80..=0xff => self.0.extend_from_slice(&[0xcc, value as u8]),
            0x100..=0xffff => {
                self.0.push(0xcd);
                self.0.extend_from_slice(&(value as u16).to_be_bytes());
            }
            _ => {
                self.0.push(0xce);
                self.0.extend_from_slice(&value.to_be_bytes());
            }
        }
    }
}

/// Reads values from a buffer.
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

    fn byte(&mut self) -> Result<u8, WireError> {
        Ok(self.take(1)?[0])
    }

    fn number(&mut self, width: usize) -> Result<u64, WireError> {
        Ok(self.take(width)?.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
    }

    /// Reads a map, calling `field` with each key and the reader at its value. If `field` returns
    /// false, the value is skipped. Nil is an empty map.
    pub fn map(
        &mut self,
        mut field: impl FnMut(&[u8], &mut Self) -> Result<bool, WireError>,
    ) -> Result<(), WireError> {
        let pairs = match self.byte()? {
            0xc0 => 0,
            byte @ 0x80..=0x8f => usize::from(byte & 0x0f),
            0xde => self.number(2)? as usize,
            0xdf => self.number(4)? as usize,
            byte => return Err(WireError::Marker { byte, expected: "a map" }),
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
        let len = match self.byte()? {
            0xc0 => return Ok(None),
            byte @ 0xa0..=0xbf => usize::from(byte & 0x1f),
            0xc4 | 0xd9 => self.number(1)? as usize,
            0xc5 | 0xda => self.number(2)? as usize,
            0xc6 | 0xdb => self.number(4)? as usize,
            byte => return Err(WireError::Marker { byte, expected: "a string" }),
        };
        self.take(len).map(Some)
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

        let count = match self.bytes.get(self.position) {
            Some(byte @ 0x90..=0x9f) => Some((1, usize::from(byte & 0x0f))),
            Some(0xdc) => Some((3, Reader::new(self.bytes, self.position + 1).number(2)? as usize)),
            Some(0xdd) => Some((5, Reader::new(self.bytes, self.position + 1).number(4)? as usize)),
            _ => None,
        };
        if let Some((header, count)) = count {
            self.take(header)?;
            let mut bytes = Vec::with_capacity(check(count)?.min(1024));
            for _ in 0..count {
                bytes.push(self.uint(what, u8::MAX.into())? as u8);
            }
            return Ok(Some(bytes));
        }

        // Check the limit on truncated values too, so that the caller does not wait for data that
        // will be rejected.
        let start = self.position;
        match self.raw() {
            Ok(bytes) => bytes.map(|bytes| check(bytes.len()).map(|_| bytes.to_vec())).transpose(),
            Err(WireError::Truncated { needed }) => {
                // The header of a str or bin is at most 5 bytes long.
                check(needed.saturating_sub(start + 5))?;
                Err(WireError::Truncated { needed })
            }
            Err(err) => Err(err),
        }
    }

    /// Reads a boolean. Nil is false.
    pub fn bool(&mut self) -> Result<bool, WireError> {
        match self.byte()? {
            0xc0 | 0xc2 => Ok(false),
            0xc3 => Ok(true),
            byte => Err(WireError::Marker { byte, expected: "a boolean" }),
        }
    }

    /// Reads a non-negative integer of at most `limit`, in any encoding. Nil is zero.
    pub fn uint(&mut self, what: &'static str, limit: u64) -> Result<u64, WireError> {
        let value = match self.byte()? {
            0xc0 => 0,
            byte @ 0..=0x7f => u64::from(byte),
            byte @ 0xcc..=0xcf => self.number(1 << (byte - 0xcc))?,
            byte @ 0xd0..=0xd3 => {
                let width = 1 << (byte - 0xd0);
                let value = self.number(width)?;
                if value >> (8 * width - 1) != 0 {
                    return Err(WireError::Negative(what));
                }
                value
            }
            0xe0.. => return Err(WireError::Negative(what)),
            byte => return Err(WireError::Marker { byte, expected: "a number" }),
        };
        if value > limit {
            return Err(WireError::Limit { what, found: value, limit });
        }
        Ok(value)
    }

    fn skip(&mut self, depth: usize) -> Result<(), WireError> {
        let depth = depth.checked_sub(1).ok_or(WireError::Depth)?;
        let values = match self.byte()? {
            0..=0x7f | 0xc0 | 0xc2 | 0xc3 | 0xe0.. => 0,
            byte @ 0x80..=0x8f => 2 * usize::from(byte & 0x0f),
            byte @ 0x90..=0x9f => usize::from(byte & 0x0f),
            byte @ 0xa0..=0xbf => self.skip_bytes(usize::from(byte & 0x1f))?,
            byte @ (0xc4..=0xc6) => {
                let len = self.number(1 << (byte - 0xc4))? as usize;
                self.skip_bytes(len)?
            }
            byte @ (0xd9..=0xdb) => {
                let len = self.number(1 << (byte - 0xd9))? as usize;
                self.skip_bytes(len)?
            }
            0xcc | 0xd0 => self.skip_bytes(1)?,
            0xcd | 0xd1 => self.skip_bytes(2)?,
            0xca | 0xce | 0xd2 => self.skip_bytes(4)?,
            0xcb | 0xcf | 0xd3 => self.skip_bytes(8)?,
            0xdc => self.number(2)? as usize,
            0xdd => self.number(4)? as usize,
            0xde => 2 * self.number(2)? as usize,
            0xdf => 2 * self.number(4)? as usize,
            byte => return Err(WireError::Marker { byte, expected: "a value" }),
        };

        for _ in 0..values {
            self.skip(depth)?;
        }
        Ok(())
    }

    fn skip_bytes(&mut self, len: usize) -> Result<usize, WireError> {
        self.take(len).map(|_| 0)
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
