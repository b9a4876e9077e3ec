//! LZ4 compression for the journal and history. The format is a four-byte length followed by an LZ4
//! block. Alerts in a batch are similar, so compressing them costs less than writing them
//! uncompressed.

use lz4_flex::block::{compress_into, decompress_size_prepended, get_maximum_output_size};

/// Reuses its output buffer. Allocating one per call would be a quarter of the work.
#[derive(Debug, Default)]
pub struct Compressor(Vec<u8>);

impl Compressor {
    pub fn compress(&mut self, bytes: &[u8]) -> &[u8] {
        let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_le_bytes();
        let capacity = length.len() + get_maximum_output_size(bytes.len());
        if self.0.len() < capacity {
            self.0.resize(capacity, 0);
        }
        let (start, rest) = self.0.split_at_mut(length.len());
        start.copy_from_slice(&length);
        // This cannot fail: the buffer has the worst-case size.
        let compressed = compress_into(bytes, rest).unwrap_or_default();
        &self.0[..length.len() + compressed]
    }
}

/// Decompresses a block. Returns `None` if it is corrupt.
pub fn decompress_block(compressed: &[u8]) -> Option<Vec<u8>> {
    decompress_size_prepended(compressed).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// LZ4 expands by at most 255:1. Trusting a larger length would allocate up to 4 GB.
    #[test]
    fn a_length_that_the_block_cannot_reach_is_corrupt() {
        let zeros = vec![0; 1 << 20];
        let mut block = Compressor::default().compress(&zeros).to_vec();
        assert_eq!(decompress_block(&block), Some(zeros));

        block[..4].copy_from_slice(&u32::MAX.to_le_bytes());
        assert_eq!(decompress_block(&block), None);
    }
}
