//! Compressed bytes, as journal and history keep what alerts say: their length in four bytes, then a block of LZ4. Alerts that
//! come together are much alike, and to compress them costs less than to write them.

use lz4_flex::block::{compress_into, decompress, get_maximum_output_size, uncompressed_size};

/// Compresses one after the other. To make room each time would be a quarter of the work.
#[derive(Debug, Default)]
pub struct Compressor(Vec<u8>);

impl Compressor {
    pub fn compress(&mut self, bytes: &[u8]) -> &[u8] {
        let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_le_bytes();
        let most = length.len() + get_maximum_output_size(bytes.len());
        if self.0.len() < most {
            self.0.resize(most, 0);
        }
        let (start, rest) = self.0.split_at_mut(length.len());
        start.copy_from_slice(&length);
        // There is room for everything.
        let compressed = compress_into(bytes, rest).unwrap_or_default();
        &self.0[..length.len() + compressed]
    }
}

/// `None` if they are damaged.
pub fn expand(compressed: &[u8]) -> Option<Vec<u8>> {
    let (length, rest) = uncompressed_size(compressed).ok()?;
    // LZ4 makes at most 255 bytes of one.
    (length <= rest.len().saturating_mul(255)).then_some(())?;
    decompress(rest, length).ok()
}
