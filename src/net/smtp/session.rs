//! The SMTP command sequence.

use std::time::Duration;

use super::auth::{self, Mechanism};
use super::error::{AUTH, GREETING, MESSAGE, SmtpError, timed};
use super::stream::Stream;
use super::types::{Accepted, Credentials, Envelope, RejectedRecipient, SmtpServer, SmtpTimeouts};

const MAX_REPLY_LINES: usize = 100;
/// The outcome is known before QUIT, so its reply is not worth a longer wait.
const QUIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The reply with which a server closes the connection.
const CLOSING: u16 = 421;

/// A session with an SMTP server.
pub(super) struct Session {
    /// `None` during the STARTTLS handshake.
    stream: Option<Stream>,
    /// The EHLO extensions: upper-case keyword and parameters.
    extensions: Vec<(String, String)>,
    timeouts: SmtpTimeouts,
}

/// A reply code and the text of each line.
struct Reply {
    code: u16,
    lines: Vec<String>,
}

impl Reply {
    fn text(&self) -> String {
        self.lines.join("\n")
    }
}

const HANDSHAKE: &str = "TLS handshake";
const STARTTLS: &str = "send STARTTLS command";

impl Session {
    /// Starts a session and reads the greeting.
    pub(super) async fn open(
        mut stream: Stream,
        server: &SmtpServer,
        timeouts: SmtpTimeouts,
    ) -> Result<Self, SmtpError> {
        if server.implicit_tls {
            stream = timed(timeouts, HANDSHAKE, stream.encrypt(server)).await?;
        }
        let mut session = Self { stream: Some(stream), extensions: Vec::new(), timeouts };
        match session.expect(GREETING, 220).await {
            Ok(_) => Ok(session),
            Err(error @ (SmtpError::Timeout { .. } | SmtpError::Io { .. }))
                if !server.implicit_tls =>
            {
                Err(SmtpError::NoGreeting(Box::new(error)))
            }
            Err(error) => Err(error),
        }
    }

    /// Runs every step from EHLO to the end of DATA.
    pub(super) async fn send_mail(
        &mut self,
        server: &SmtpServer,
        credentials: Option<&Credentials>,
        envelope: Envelope<'_>,
    ) -> Result<Accepted, SmtpError> {
        self.hello(server).await?;
        if server.require_tls && !server.implicit_tls {
            self.start_tls(server).await?;
        }
        if let (Some(credentials), Some(offered)) =
            (credentials, self.extension("AUTH").map(str::to_owned))
        {
            let mechanism = auth::choose(&offered, credentials).map_err(SmtpError::NoMechanism)?;
            self.authenticate(server, mechanism).await?;
        }
        self.send(envelope).await
    }

    pub(super) async fn quit(&mut self) -> Result<(), SmtpError> {
        self.timeouts.step = QUIT_TIMEOUT;
        self.command("QUIT", "send QUIT command", 221).await.map(|_reply| ())
    }

    fn extension(&self, keyword: &str) -> Option<&str> {
        self.extensions
            .iter()
            .find(|(offered, _)| offered == keyword)
            .map(|(_, value)| value.as_str())
    }

    async fn hello(&mut self, server: &SmtpServer) -> Result<(), SmtpError> {
        const EHLO: &str = "send EHLO command";
        let name = if server.hello.is_empty() { "localhost" } else { &server.hello };
        self.extensions.clear();
        let reply = match self.command(&format!("EHLO {name}"), EHLO, 250).await {
            Err(SmtpError::Rejected { .. }) => {
                self.command(&format!("HELO {name}"), EHLO, 250).await?;
                return Ok(());
            }
            reply => reply?,
        };
        self.extensions = reply
            .lines
            .iter()
            .skip(1)
            .map(|line| {
                let (keyword, value) = line.split_once(' ').unwrap_or((line, ""));
                (keyword.to_ascii_uppercase(), value.to_owned())
            })
            .collect();
        Ok(())
    }

    async fn start_tls(&mut self, server: &SmtpServer) -> Result<(), SmtpError> {
        if self.extension("STARTTLS").is_none() {
            return Err(SmtpError::NoStartTls { host: server.host.clone() });
        }
        self.command("STARTTLS", STARTTLS, 220).await?;
        let Some(stream) = self.stream.take() else { return Err(closed(STARTTLS)) };
        self.stream = Some(timed(self.timeouts, HANDSHAKE, stream.encrypt(server)).await?);
        self.hello(server).await
    }

    async fn authenticate(
        &mut self,
        server: &SmtpServer,
        mut mechanism: Mechanism<'_>,
    ) -> Result<(), SmtpError> {
        let is_tls = self.stream.as_ref().is_some_and(|stream| stream.is_tls);
        let mut line = mechanism.start(&server.host, is_tls)?;
        loop {
            let reply = self.exchange(&line, AUTH).await?;
            match reply.code {
                235 => return Ok(()),
                334 => match mechanism.respond(&reply.text()) {
                    Ok(next) => line = next,
                    Err(error) => {
                        // `*` cancels the authentication exchange.
                        self.exchange("*", AUTH).await.ok();
                        return Err(error);
                    }
                },
                code => {
                    return Err(SmtpError::Rejected { command: AUTH, code, text: reply.text() });
                }
            }
        }
    }

    async fn send(&mut self, envelope: Envelope<'_>) -> Result<Accepted, SmtpError> {
        let mut from = format!("MAIL FROM:<{}>", envelope.from);
        if self.extension("8BITMIME").is_some() {
            from.push_str(" BODY=8BITMIME");
        }
        // A later hop without SMTPUTF8 bounces an email that requests it (RFC 6531 3.2).
        let is_ascii = envelope.from.is_ascii()
            && envelope.to.iter().all(|to| to.is_ascii())
            && envelope.message.is_ascii();
        if !is_ascii && self.extension("SMTPUTF8").is_some() {
            from.push_str(" SMTPUTF8");
        }
        self.command(&from, "send MAIL command", 250).await?;
        let rejected = self.add_recipients(envelope.to).await?;
        self.command("DATA", "send DATA command", 354).await?;
        self.timeouts.step = Duration::MAX;
        self.write(&dot_stuff(envelope.message), MESSAGE).await?;
        let reply = self.expect(MESSAGE, 250).await?;
        Ok(Accepted { reply: format!("{} {}", reply.code, reply.text()), rejected })
    }

    /// Returns the rejected recipients. Fails if none is accepted.
    async fn add_recipients(&mut self, to: &[String]) -> Result<Vec<RejectedRecipient>, SmtpError> {
        let mut rejected = Vec::new();
        for (index, address) in to.iter().enumerate() {
            match self.command(&format!("RCPT TO:<{address}>"), "send RCPT command", 25).await {
                Ok(_) => {}
                Err(SmtpError::Rejected { code, text, .. }) if code != CLOSING => {
                    let address = address.clone();
                    let follows_accepted = rejected.len() < index;
                    rejected.push(RejectedRecipient { address, code, text, follows_accepted });
                }
                Err(error) => return Err(error),
            }
        }
        if rejected.len() == to.len() {
            Err(SmtpError::NoRecipients(rejected))
        } else {
            Ok(rejected)
        }
    }

    /// Sends a command and expects a reply with `code`, which may be a prefix such as 25.
    async fn command(
        &mut self,
        line: &str,
        command: &'static str,
        code: u16,
    ) -> Result<Reply, SmtpError> {
        self.write(format!("{line}\r\n").as_bytes(), command).await?;
        self.expect(command, code).await
    }

    /// Sends a line and returns the reply, whatever its code.
    async fn exchange(&mut self, line: &str, command: &'static str) -> Result<Reply, SmtpError> {
        self.write(format!("{line}\r\n").as_bytes(), command).await?;
        self.read(command).await
    }

    async fn expect(&mut self, command: &'static str, code: u16) -> Result<Reply, SmtpError> {
        let reply = self.read(command).await?;
        let matches = match code {
            1..10 => reply.code / 100 == code,
            10..100 => reply.code / 10 == code,
            code => reply.code == code,
        };
        if matches {
            return Ok(reply);
        }
        Err(SmtpError::Rejected { command, code: reply.code, text: reply.text() })
    }

    async fn write(&mut self, bytes: &[u8], command: &'static str) -> Result<(), SmtpError> {
        let Some(stream) = &mut self.stream else { return Err(closed(command)) };
        let write =
            async { stream.write(bytes).await.map_err(|error| SmtpError::Io { command, error }) };
        timed(self.timeouts, command, write).await
    }

    async fn read(&mut self, command: &'static str) -> Result<Reply, SmtpError> {
        timed(self.timeouts, command, self.read_reply(command)).await
    }

    async fn read_reply(&mut self, command: &'static str) -> Result<Reply, SmtpError> {
        let Some(stream) = &mut self.stream else { return Err(closed(command)) };
        let mut lines = Vec::new();
        while lines.len() < MAX_REPLY_LINES {
            let line =
                stream.read_line().await.map_err(|error| SmtpError::Io { command, error })?;
            let code =
                line.get(..3).filter(|code| code.bytes().all(|digit| digit.is_ascii_digit()));
            let Some(code) = code.and_then(|code| code.parse().ok()) else {
                return Err(SmtpError::Protocol {
                    command,
                    problem: "the reply has no status code",
                });
            };
            let is_last = !line.get(3..).is_some_and(|rest| rest.starts_with('-'));
            lines.push(line.get(4..).unwrap_or_default().to_owned());
            if is_last {
                return Ok(Reply { code, lines });
            }
        }
        Err(SmtpError::Protocol { command, problem: "the reply is too long" })
    }
}

fn closed(command: &'static str) -> SmtpError {
    SmtpError::Protocol { command, problem: "the connection is closed" }
}

/// Doubles leading dots and appends the line that ends DATA (RFC 5321 4.5.2).
fn dot_stuff(message: &[u8]) -> Vec<u8> {
    let mut data = Vec::with_capacity(message.len() + 64);
    let mut copied = 0;
    for dot in memchr::memchr_iter(b'.', message)
        .filter(|offset| *offset == 0 || message[offset - 1] == b'\n')
    {
        data.extend_from_slice(&message[copied..=dot]);
        copied = dot;
    }
    data.extend_from_slice(&message[copied..]);
    if !data.ends_with(b"\r\n") {
        data.extend_from_slice(b"\r\n");
    }
    data.extend_from_slice(b".\r\n");
    data
}
