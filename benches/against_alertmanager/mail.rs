//! A minimal SMTP server.

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::support::Sink;

/// Accepts every command, and passes each message to `on_message`.
pub(super) fn start(on_message: impl Fn(&[u8]) + Clone + Send + 'static) -> Sink {
    Sink::serving(move |stream| serve_session(stream, on_message.clone()))
}

async fn serve_session(stream: TcpStream, on_message: impl Fn(&[u8])) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    stream.write_all(b"220 sink\r\n").await?;
    let mut text = Vec::new();
    while stream.read_until(b'\n', &mut text).await? > 0 {
        let reply: &[u8] = match text.as_slice() {
            b"QUIT\r\n" => b"221 bye\r\n",
            b"DATA\r\n" => b"354 send it\r\n",
            [b'D', b'A', b'T', b'A', message @ ..] if message.ends_with(b"\r\n.\r\n") => {
                on_message(message);
                b"250 queued\r\n"
            }
            [b'D', b'A', b'T', b'A', ..] => continue,
            _ => b"250 ok\r\n",
        };
        stream.write_all(reply).await?;
        // The message is appended to its command.
        if text != b"DATA\r\n" {
            text.clear();
        }
    }
    Ok(())
}
