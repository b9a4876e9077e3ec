//! A scriptable SMTP server that records what it receives. The integration tests use it too.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;
use tokio_rustls::TlsAcceptor;

/// How a [`MailServer`] behaves.
#[derive(Clone, Default)]
pub(crate) struct Behaviour {
    /// The extensions in the EHLO reply. `STARTTLS` is omitted once TLS is active.
    pub(crate) extensions: Vec<&'static str>,
    /// Its certificate, for STARTTLS and implicit TLS.
    pub(crate) tls: Option<Arc<rustls::ServerConfig>>,
    pub(crate) implicit_tls: bool,
    /// Replies by whole line or by upper-case command verb. `.` is the end of DATA and `greeting`
    /// the greeting.
    pub(crate) replies: BTreeMap<&'static str, &'static str>,
    /// Replies like `replies`, each of which is used once and before those. Shared by all sessions.
    pub(crate) first_replies: Arc<Mutex<Vec<(&'static str, &'static str)>>>,
    /// Base64 challenges to send before AUTH succeeds.
    pub(crate) challenges: Vec<&'static str>,
}

/// An SMTP server on loopback that stops when dropped. It rejects a message with a line over 998
/// bytes.
pub(crate) struct MailServer {
    pub(crate) address: SocketAddr,
    heard: Arc<Mutex<Vec<String>>>,
    task: AbortHandle,
}

impl Drop for MailServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl MailServer {
    pub(crate) async fn start(behaviour: Behaviour) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
        let address = listener.local_addr().expect("its address");
        let heard = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&heard);
        let task = tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.expect("a connection");
                tokio::spawn(connection(stream, behaviour.clone(), Arc::clone(&log)));
            }
        });
        Self { address, heard, task: task.abort_handle() }
    }

    /// All received lines without line endings. `[TLS]` marks a handshake.
    pub(crate) fn received_lines(&self) -> Vec<String> {
        self.heard.lock().expect("the lock is not poisoned").clone()
    }

    /// The lines of each complete email, without the final dot. Sessions must not overlap.
    pub(crate) fn mails(&self) -> Vec<Vec<String>> {
        let heard = self.received_lines();
        let begins = heard.split(|line| line == "DATA").skip(1);
        let whole = begins
            .filter_map(|lines| lines.split_at_checked(lines.iter().position(|line| line == ".")?));
        whole.map(|(mail, _)| mail.to_vec()).collect()
    }
}

async fn connection(
    stream: TcpStream,
    behaviour: Behaviour,
    heard: Arc<Mutex<Vec<String>>>,
) -> Option<()> {
    let acceptor = behaviour.tls.clone().map(TlsAcceptor::from);
    if behaviour.implicit_tls {
        let tls = acceptor?.accept(stream).await.ok()?;
        heard.lock().expect("the lock is not poisoned").push("[TLS]".to_owned());
        return run_session(&mut BufReader::new(tls), &behaviour, &heard, true).await.map(|_| ());
    }
    let mut stream = BufReader::new(stream);
    if run_session(&mut stream, &behaviour, &heard, false).await? {
        let tls = acceptor?.accept(stream.into_inner()).await.ok()?;
        heard.lock().expect("the lock is not poisoned").push("[TLS]".to_owned());
        run_session(&mut BufReader::new(tls), &behaviour, &heard, true).await?;
    }
    Some(())
}

/// Serves commands until QUIT or STARTTLS. Returns true for STARTTLS.
async fn run_session<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut BufReader<S>,
    behaviour: &Behaviour,
    heard: &Mutex<Vec<String>>,
    encrypted: bool,
) -> Option<bool> {
    let configured = |word: &str, default: &str| {
        let mut first = behaviour.first_replies.lock().expect("the lock is not poisoned");
        let reply = match first.iter().position(|(known, _)| *known == word) {
            Some(index) => first.remove(index).1,
            None => behaviour.replies.get(word).copied().unwrap_or(default),
        };
        reply.to_owned()
    };

    if behaviour.implicit_tls || !encrypted {
        write_line(stream, &configured("greeting", "220 mock ESMTP")).await?;
    }

    let mut challenges = behaviour.challenges.iter();
    let mut in_data = false;
    let mut in_auth = false;
    let mut has_long_line = false;
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await.ok()? == 0 {
            return None;
        }
        let line = line.trim_end_matches(['\r', '\n']).to_owned();
        heard.lock().expect("the lock is not poisoned").push(line.clone());
        let word = line.split(' ').next().unwrap_or_default().to_ascii_uppercase();

        if in_data {
            has_long_line |= line.len() > 998;
            if line == "." {
                in_data = false;
                let default = if has_long_line { "550 line too long" } else { "250 taken" };
                write_line(stream, &configured(".", default)).await?;
            }
            continue;
        }

        let reply = match word.as_str() {
            "*" => "501 given up".to_owned(),
            _ if in_auth || word == "AUTH" => match challenges.next() {
                Some(challenge) => {
                    in_auth = true;
                    format!("334 {challenge}")
                }
                None => {
                    in_auth = false;
                    configured("AUTH", "235 welcome")
                }
            },
            "EHLO" => configured("EHLO", &ehlo(behaviour, encrypted)),
            "STARTTLS" => configured("STARTTLS", "220 go on"),
            "DATA" => configured("DATA", "354 go on"),
            "QUIT" => configured("QUIT", "221 bye"),
            other => configured(&line, &configured(other, "250 fine")),
        };
        in_data = word == "DATA" && reply.starts_with("354");

        write_line(stream, &reply).await?;
        match word.as_str() {
            "QUIT" => return Some(false),
            "STARTTLS" if reply.starts_with("220") => return Some(true),
            _ => {}
        }
    }
}

fn ehlo(behaviour: &Behaviour, encrypted: bool) -> String {
    let extensions =
        behaviour.extensions.iter().filter(|line| !(encrypted && **line == "STARTTLS"));
    let mut lines: Vec<&str> = std::iter::once("mock").chain(extensions.copied()).collect();
    let last = lines.pop().unwrap_or_default();
    let mut reply: String = lines.iter().map(|line| format!("250-{line}\r\n")).collect();
    reply.push_str("250 ");
    reply.push_str(last);
    reply
}

async fn write_line<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut BufReader<S>,
    text: &str,
) -> Option<()> {
    stream.write_all(format!("{text}\r\n").as_bytes()).await.ok()?;
    stream.flush().await.ok()
}
