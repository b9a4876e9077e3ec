//! Percent-encodes the characters in a query string that Go's HTTP server accepts and hyper rejects,
//! as in `curl 'localhost:9093/api/v2/alerts?filter=job="db"'`.
//!
//! hyper has no option for this, so the bytes are rewritten before it reads them. To never touch a
//! body, rewriting stops at the first request of a connection that is not a GET without one. Pushes
//! therefore cost nothing.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BufMut as _, BytesMut};
use tokio::io::{AsyncRead, ReadBuf};

const GET: &[u8] = b"get ";
const BODY_HEADERS: [&[u8]; 2] = [b"content-length", b"transfer-encoding"];
/// How much of a line is needed to recognize it.
const LINE_START_BYTES: usize = 20;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Position {
    #[default]
    Path,
    Query,
    Headers,
    /// The rest of the connection is passed on unchanged.
    Stopped,
}

#[derive(Debug, Default)]
pub(super) struct Rewriter {
    position: Position,
    /// The start of the current line, in lower case.
    line: Vec<u8>,
    output: BytesMut,
}

impl Rewriter {
    fn push(&mut self, input: &[u8]) {
        let mut bytes = input.iter();
        while self.position != Position::Stopped
            && let Some(&byte) = bytes.next()
        {
            match byte {
                b'"' | b'<' | b'>' | b'#' if self.position == Position::Query => {
                    self.output.put_slice(format!("%{byte:02X}").as_bytes());
                }
                _ => self.output.put_u8(byte),
            }
            self.advance(byte);
        }
        self.output.put_slice(bytes.as_slice());
    }

    fn advance(&mut self, byte: u8) {
        if self.line.len() < LINE_START_BYTES {
            self.line.push(byte.to_ascii_lowercase());
        }
        let line = self.line.as_slice();
        self.position = match (self.position, byte) {
            (Position::Path, _) if !line.starts_with(GET) && !GET.starts_with(line) => {
                Position::Stopped
            }
            (Position::Path, b'?') => Position::Query,
            (Position::Path | Position::Query, b'\n') => Position::Headers,
            (Position::Headers, _) if BODY_HEADERS.contains(&line) => Position::Stopped,
            (Position::Headers, b'\n') if matches!(line, b"\n" | b"\r\n") => Position::Path,
            (position, _) => position,
        };
        if byte == b'\n' {
            self.line.clear();
        }
    }

    /// Reads from `stream`, and rewrites its query strings.
    pub(super) fn poll_read(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.output.is_empty() {
            let start = buf.filled().len();
            ready!(Pin::new(stream).poll_read(cx, buf))?;
            if self.position == Position::Stopped {
                return Poll::Ready(Ok(()));
            }
            self.push(&buf.filled()[start..]);
            buf.set_filled(start);
        }
        let length = self.output.len().min(buf.remaining());
        buf.put_slice(&self.output[..length]);
        self.output.advance(length);
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use crate::api::http::client_stream::ClientStream;
    use crate::api::http::min_rate::SendMonitor;

    const BARE: &str = "GET /?a=\"<b>\" HTTP/1.1\r\nIf-None-Match: \"?\"\r\n\r\n";
    const ENCODED: &str = "GET /?a=%22%3Cb%3E%22 HTTP/1.1\r\nIf-None-Match: \"?\"\r\n\r\n";

    /// Checks the result for reads of every size.
    async fn assert_rewritten(input: &str, expected: &str) {
        for size in 1..=input.len() {
            let mut stream = ClientStream::new(input.as_bytes(), SendMonitor::default());
            let (mut output, mut buffer) = (Vec::new(), vec![0; size]);
            while let length @ 1.. = stream.read(&mut buffer).await.unwrap() {
                output.extend_from_slice(&buffer[..length]);
            }
            assert_eq!(String::from_utf8(output).unwrap(), expected, "reads of {size} bytes");
        }
    }

    #[tokio::test]
    async fn encodes_the_query_of_each_request() {
        assert_rewritten(&BARE.repeat(3), &ENCODED.repeat(3)).await;
    }

    #[tokio::test]
    async fn leaves_bodies_and_http2_unchanged() {
        for head in [
            "POST / HTTP/1.1\r\nContent-Length: 45\r\n\r\n",
            "GET / HTTP/1.1\r\nCONTENT-LENGTH: 45\r\n\r\n",
            "GET / HTTP/1.1\nTransfer-Encoding: chunked\n\n",
            "PRI * HTTP/2.0\r\n\r\n",
        ] {
            assert_rewritten(&[BARE, head, BARE].concat(), &[ENCODED, head, BARE].concat()).await;
        }
    }
}
