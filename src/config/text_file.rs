//! The reader for every text file that users write: configurations, secrets, templates, service
//! discovery files, PEM and JSON. It follows a byte-order mark, and limits the size.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;

use crate::model::{EncodingError, decode_text};

const MAX_BYTES: u64 = 64 << 20;

/// Reads a file. An unsupported encoding is an error.
pub fn read(path: &Path) -> io::Result<String> {
    decode(&read_bytes(path)?)
}

/// Like [`read`], on a thread that may block. The caller has a timeout, so a secret may be a FIFO.
pub async fn read_async(path: &Path) -> io::Result<String> {
    let path = path.to_owned();
    tokio::task::spawn_blocking(move || read_from(File::open(path)?, MAX_BYTES)).await?
}

/// Like [`read`], for any input and with a limit of the caller's choice.
pub fn read_from(input: impl Read, max_bytes: u64) -> io::Result<String> {
    decode(&read_at_most(input, max_bytes)?)
}

/// Like [`read`], but replaces invalid bytes with U+FFFD and returns the error beside the text.
pub fn read_lossy(path: &Path) -> io::Result<(String, Option<EncodingError>)> {
    let bytes = read_bytes(path)?;
    let (text, error) = decode_text(&bytes);
    Ok((text.into_owned(), error))
}

/// Reads certificates or a key. The comments between PEM sections may be in any encoding, and a
/// bundle of concatenated files may have a byte-order mark before each section.
pub fn read_pem(path: &Path) -> io::Result<Vec<u8>> {
    match read_lossy(path)? {
        (text, Some(error)) if !text.contains("-----BEGIN ") => {
            Err(io::Error::new(ErrorKind::InvalidData, format!("no PEM data found: {error}")))
        }
        (text, _) => Ok(text.replace('\u{feff}', "").into_bytes()),
    }
}

/// The first half of [`read`], for callers that also hash the file.
pub(super) fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    read_at_most(open(path)?, MAX_BYTES)
}

/// Rejects a FIFO, because opening it blocks until something writes to it. A shell's pipe, such as
/// `/dev/stdin`, has no path to resolve, and is accepted.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    if path.metadata()?.file_type().is_fifo() && path.canonicalize().is_ok() {
        return Err(io::Error::other("it is a FIFO; replace it with a regular file"));
    }
    File::open(path)
}

/// The second half of [`read`].
pub(super) fn decode(bytes: &[u8]) -> io::Result<String> {
    match decode_text(bytes) {
        (text, None) => Ok(text.into_owned()),
        (_, Some(error)) => Err(io::Error::new(ErrorKind::InvalidData, error)),
    }
}

fn read_at_most(input: impl Read, max_bytes: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(max_bytes + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max_bytes {
        let message = format!("the file is larger than {} MiB", max_bytes >> 20);
        return Err(io::Error::new(ErrorKind::FileTooLarge, message));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_input_stops_at_the_limit() {
        let error = read_from(io::repeat(b'a'), 1 << 20).unwrap_err();
        assert_eq!(error.to_string(), "the file is larger than 1 MiB");
        assert_eq!(read_from(&b"abc"[..], 3).unwrap(), "abc");
    }

    #[test]
    fn a_pem_bundle_may_have_several_marks_and_legacy_comments() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, b"\xef\xbb\xbf-----BEGIN a\n\xf6\n\xef\xbb\xbf--b\n").unwrap();
        assert_eq!(read_pem(file.path()).unwrap(), "-----BEGIN a\n\u{fffd}\n--b\n".as_bytes());
        let error = read(file.path()).unwrap_err().to_string();
        assert!(error.starts_with("line 2 is not valid UTF-8"), "{error}");

        std::fs::write(&file, b"-\0-\0-\0-\0-\0B\0").unwrap();
        assert!(read_pem(file.path()).unwrap_err().to_string().ends_with("save the file as UTF-8"));
    }
}
