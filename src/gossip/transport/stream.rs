//! One request and at most one response per connection.

use std::net::SocketAddr;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};

use super::{Inbound, Shared};
use crate::gossip::wire::{SMALL_STREAM, StreamDecoder, StreamMessage, WireError, label_header};

const READ_BUFFER: usize = 16 << 10;

/// Sends `request` on an outbound connection, and reads the response if `reply` is set.
pub(super) async fn send_request(
    mut connection: impl AsyncRead + AsyncWrite + Unpin,
    shared: &Shared,
    request: StreamMessage,
    reply: bool,
) -> Result<Option<StreamMessage>, String> {
    if !reply {
        write_request(&mut connection, &shared.label, request)
            .await
            .map_err(|err| err.to_string())?;
        connection.shutdown().await.map_err(|err| err.to_string())?;
        return Ok(None);
    }
    match exchange(connection, &shared.label, &shared.large, request).await {
        Ok(message) => Ok(Some(message)),
        Err(ReadError::Closed) => Ok(None),
        Err(err) => Err(err.to_string()),
    }
}

/// Sends `request` and reads the response. A large one needs a permit from `large`.
pub(in crate::gossip) async fn exchange(
    mut connection: impl AsyncRead + AsyncWrite + Unpin,
    label: &str,
    large: &Semaphore,
    request: StreamMessage,
) -> Result<StreamMessage, ReadError> {
    write_request(&mut connection, label, request).await?;
    MessageReader::new(StreamDecoder::reply(), large).read(&mut connection).await
}

async fn write_request(
    connection: &mut (impl AsyncWrite + Unpin),
    label: &str,
    request: StreamMessage,
) -> std::io::Result<()> {
    let mut bytes = label_header(label);
    bytes.extend_from_slice(&seal(request).await.map_err(std::io::Error::other)?);
    write(connection, &bytes).await.map_err(std::io::Error::other)
}

/// Reads a request from an inbound connection and writes the node's response. `first` holds the
/// bytes already read.
pub(super) async fn serve_request(
    mut connection: impl AsyncRead + AsyncWrite + Unpin,
    shared: &Shared,
    from: SocketAddr,
    first: &[u8],
) -> Result<(), String> {
    let mut reader = MessageReader::new(StreamDecoder::request(&shared.label), &shared.large);
    let message = match reader.feed(first).await {
        Ok(Some(message)) => Ok(message),
        Ok(None) => reader.read(&mut connection).await,
        Err(err) => Err(err),
    };
    let message = match message {
        Ok(message) => message,
        Err(err) => {
            if let ReadError::Wire(
                wire @ (WireError::Algorithm(_) | WireError::Encrypted | WireError::Lzw(_)),
            ) = &err
            {
                let error = StreamMessage::Error(wire.to_string());
                write(&mut connection, &error.encode()).await?;
            }
            return Err(err.to_string());
        }
    };

    let (sender, response) = oneshot::channel();
    if shared.inbound.send(Inbound::Stream { from, message, response: sender }).await.is_err() {
        return Err("this node is leaving".to_owned());
    }

    if let Ok(Some(response)) = response.await {
        let bytes = seal(response).await?;
        write(&mut connection, &bytes).await?;
    }
    connection.shutdown().await.map_err(|err| err.to_string())
}

async fn write(connection: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> Result<(), String> {
    connection.write_all(bytes).await.map_err(|err| err.to_string())?;
    connection.flush().await.map_err(|err| err.to_string())
}

/// Encodes and compresses a message, on a blocking thread if it is large.
async fn seal(message: StreamMessage) -> Result<Vec<u8>, String> {
    let large = match &message {
        StreamMessage::PushPull(exchange) => exchange.user_state.len() > SMALL_STREAM,
        StreamMessage::User(payload) => payload.len() > SMALL_STREAM,
        _ => false,
    };
    if !large {
        return Ok(message.encode_compressed());
    }
    tokio::task::spawn_blocking(move || message.encode_compressed())
        .await
        .map_err(|err| err.to_string())
}

#[derive(Debug, thiserror::Error)]
pub(in crate::gossip) enum ReadError {
    #[error("the peer closed the connection")]
    Closed,
    #[error(transparent)]
    Wire(#[from] WireError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("decoding was interrupted: {0}")]
    Task(String),
}

/// Reads one message. Acquires a permit before buffering a large one.
struct MessageReader<'a> {
    decoder: Option<StreamDecoder>,
    large: &'a Semaphore,
    permit: Option<SemaphorePermit<'a>>,
}

impl<'a> MessageReader<'a> {
    fn new(decoder: StreamDecoder, large: &'a Semaphore) -> Self {
        Self { decoder: Some(decoder), large, permit: None }
    }

    async fn read(
        &mut self,
        connection: &mut (impl AsyncRead + Unpin),
    ) -> Result<StreamMessage, ReadError> {
        let mut buffer = vec![0; READ_BUFFER];
        loop {
            let len = connection.read(&mut buffer).await?;
            if len == 0 {
                return Err(ReadError::Closed);
            }
            if let Some(message) = self.feed(&buffer[..len]).await? {
                return Ok(message);
            }
        }
    }

    async fn feed(&mut self, bytes: &[u8]) -> Result<Option<StreamMessage>, ReadError> {
        let Some(mut decoder) = self.decoder.take() else { return Err(ReadError::Closed) };
        let mut outcome;
        if self.permit.is_some() && decoder.is_due(bytes.len()) {
            (outcome, decoder) = push_blocking(decoder, bytes.to_vec()).await?;
        } else {
            outcome = decoder.push(bytes);
        }
        if matches!(outcome, Err(WireError::Limit { .. })) && decoder.is_small() {
            self.permit = self.large.acquire().await.ok();
            decoder.raise_limit();
            (outcome, decoder) = push_blocking(decoder, Vec::new()).await?;
        }
        self.decoder = Some(decoder);
        Ok(outcome?)
    }
}

/// Decodes on a blocking thread, and hands the decoder back.
async fn push_blocking(
    mut decoder: StreamDecoder,
    bytes: Vec<u8>,
) -> Result<(Result<Option<StreamMessage>, WireError>, StreamDecoder), ReadError> {
    let push = tokio::task::spawn_blocking(move || (decoder.push(&bytes), decoder));
    push.await.map_err(|err| ReadError::Task(err.to_string()))
}
