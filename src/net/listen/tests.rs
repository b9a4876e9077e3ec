use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};

use super::groups::find_group;
use super::*;
use crate::net::NetError;

fn parse(text: &str) -> Result<ListenAddress, NetError> {
    text.parse()
}

async fn bind(address: &str) -> Result<Listener, NetError> {
    Listener::bind(&parse(address)?, &SocketOptions::default(), &ConnectionLimit::new(8)).await
}

#[test]
fn addresses() {
    for (text, shown) in [
        ("127.0.0.1:9095", "127.0.0.1:9095"),
        (":9093", ":9093"),
        ("[::1]:0", "[::1]:0"),
        ("localhost:80", "localhost:80"),
        ("unix:/run/t.sock", "unix:/run/t.sock"),
        ("unix:///run/t.sock", "unix:/run/t.sock"),
    ] {
        assert_eq!(parse(text).unwrap().to_string(), shown);
    }
    let forms = "use host:port, as in 127.0.0.1:9095, or unix:PATH for a socket";
    for (text, reason) in [
        ("localhost", forms),
        ("9095", forms),
        ("tocsin.sock", forms),
        ("http://127.0.0.1:9095", forms),
        ("localhost:http", "the port is not a number from 0 to 65535"),
        ("::1:80", "an IPv6 address needs brackets: use [::1]:9095"),
        ("[::1:80", "the bracket is not closed"),
        ("[[::1]:80", "the host is not a valid host name or IP address"),
        ("a b:80", "the host is not a valid host name or IP address"),
        ("unix:", "the socket path is missing: use unix:/run/tocsin/tocsin.sock"),
    ] {
        assert_eq!(
            parse(text).unwrap_err().to_string(),
            format!("listen address {text:?}: {reason}")
        );
    }
}

#[test]
fn groups_by_name() {
    let groups = "root:x:0:\nadm:x:4:syslog,me\n# broken\nshort\n";
    assert_eq!(find_group(groups, "adm"), Some(4));
    assert_eq!(find_group(groups, "short"), None);
    assert_eq!(find_group(groups, "nobody"), None);
}

#[tokio::test]
async fn tcp_reports_the_peer_address() {
    let mut listener = bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let connection = listener.accept().await;
    assert_eq!(connection.peer(), Peer::Tcp(client.local_addr().unwrap()));
    assert!(!connection.is_tls());
}

#[tokio::test]
async fn the_backlog_holds_a_burst_of_connections() {
    let listener = bind("127.0.0.1:0").await.unwrap();
    let somaxconn = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
    let mut connections = Vec::new();
    for _ in 0..somaxconn.trim().parse().unwrap_or(300).min(300) {
        let connection = TcpStream::connect(listener.local_addr().unwrap());
        // A connection that overflowed the backlog would keep retrying and time out here.
        connections.push(
            tokio::time::timeout(Duration::from_secs(10), connection).await.unwrap().unwrap(),
        );
    }
}

#[tokio::test]
async fn the_limit_holds_further_connections_back() {
    let limit = ConnectionLimit::new(1);
    let address = parse("127.0.0.1:0").unwrap();
    let mut listener = Listener::bind(&address, &SocketOptions::default(), &limit).await.unwrap();
    let target = listener.local_addr().unwrap();
    let _one = TcpStream::connect(target).await.unwrap();
    let mut two = TcpStream::connect(target).await.unwrap();
    let first = listener.accept().await;
    assert!(tokio::time::timeout(Duration::from_millis(50), listener.accept()).await.is_err());
    drop(first);
    let mut second = listener.accept().await;
    second.write_all(b"hello").await.unwrap();
    let mut text = [0; 5];
    two.read_exact(&mut text).await.unwrap();
    assert_eq!(&text, b"hello");
}

#[tokio::test]
async fn unix_reports_peer_credentials_and_removes_the_socket() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("t.sock");
    let options = SocketOptions { mode: 0o600, group: None };
    let address = ListenAddress::Unix(path.clone());
    let mut listener = Listener::bind(&address, &options, &ConnectionLimit::new(8)).await.unwrap();
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let _client = UnixStream::connect(&path).await.unwrap();
    let Peer::Unix { pid, .. } = listener.accept().await.peer() else { panic!("not a Unix peer") };
    assert_eq!(pid, Some(i32::try_from(std::process::id()).unwrap()));
    drop(listener);
    assert!(!path.exists(), "the socket file was not removed");
}

#[tokio::test]
async fn a_stale_socket_is_replaced_and_a_live_one_is_not() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("t.sock");
    let address = format!("unix:{}", path.display());
    // std leaves the file behind, as a killed process does.
    drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
    assert!(path.exists());
    let mut live = bind(&address).await.unwrap();
    let error = bind(&address).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        format!("cannot listen on {address}: another process is listening there")
    );
    // The probe and the failed bind did not disturb the live listener.
    let _probe = live.accept().await;
    let _client = UnixStream::connect(&path).await.unwrap();
    let _connection = live.accept().await;
}

#[tokio::test]
async fn a_regular_file_is_not_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("precious");
    std::fs::write(&path, "data").unwrap();
    let error = bind(&format!("unix:{}", path.display())).await.unwrap_err();
    assert!(matches!(error, NetError::NotASocket { .. }), "{error}");
    assert_eq!(std::fs::read_to_string(&path).unwrap(), "data");
}

#[tokio::test]
async fn a_replaced_socket_file_is_not_removed() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("t.sock");
    let ours = bind(&format!("unix:{}", path.display())).await.unwrap();
    std::fs::remove_file(&path).unwrap();
    let _theirs = std::os::unix::net::UnixListener::bind(&path).unwrap();
    drop(ours);
    assert!(path.exists());
}

#[tokio::test]
async fn an_unknown_group_is_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let options = SocketOptions { mode: 0o660, group: Some("no such group".to_owned()) };
    let address = ListenAddress::Unix(directory.path().join("t.sock"));
    let error = Listener::bind(&address, &options, &ConnectionLimit::new(8)).await.unwrap_err();
    assert_eq!(error.to_string(), "group \"no such group\" of the socket is not in /etc/group");
}

/// Runs `test` in a second process as systemd would: with a listening socket as descriptor 3.
fn activate(test: &str, socket: impl Into<std::os::fd::OwnedFd>) -> std::process::Child {
    let binary = std::env::current_exe().unwrap();
    let script = "LISTEN_PID=$$ LISTEN_FDS=1 exec \"$0\" --exact net::listen::tests::$1 3<&0";
    Command::new("sh")
        .args(["-c", script])
        .arg(binary)
        .arg(test)
        .stdin(Stdio::from(socket.into()))
        .stdout(Stdio::null())
        .spawn()
        .unwrap()
}

fn is_activated_child() -> bool {
    std::env::var("LISTEN_PID") == Ok(std::process::id().to_string())
}

/// The child process: writes its socket's address to the first connection.
async fn activated_child() {
    let mut listeners = systemd_listeners(&ConnectionLimit::new(8)).unwrap();
    assert_eq!(listeners.len(), 1);
    let mut connection = listeners[0].accept().await;
    connection.write_all(listeners[0].address().as_bytes()).await.unwrap();
    connection.shutdown().await.unwrap();
}

#[tokio::test]
async fn systemd_passes_a_tcp_socket() {
    if is_activated_child() {
        return activated_child().await;
    }
    let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = socket.local_addr().unwrap();
    let mut child = activate("systemd_passes_a_tcp_socket", socket);
    let mut text = String::new();
    TcpStream::connect(address).await.unwrap().read_to_string(&mut text).await.unwrap();
    assert_eq!(text, address.to_string());
    assert!(child.wait().unwrap().success());
}

#[tokio::test]
async fn systemd_passes_a_unix_socket() {
    if is_activated_child() {
        return activated_child().await;
    }
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("t.sock");
    let mut child = activate(
        "systemd_passes_a_unix_socket",
        std::os::unix::net::UnixListener::bind(&path).unwrap(),
    );
    let mut text = String::new();
    UnixStream::connect(&path).await.unwrap().read_to_string(&mut text).await.unwrap();
    assert_eq!(text, format!("unix:{}", path.display()));
    assert!(child.wait().unwrap().success());
    assert!(path.exists(), "systemd owns the file");
}
