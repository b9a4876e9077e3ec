//! Cluster TLS: certificates and their CA are renewed without a restart.

use std::net::SocketAddr;
use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde_json::json;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::harness::{
    Authority, CertifiedKey, LOOPBACK, Tocsin, TocsinBuilder, ago, eventually, free_addr,
};

const TLS: &str = "tls_server_config:\n  cert_file: cert.pem\n  key_file: key.pem\n  client_ca_file: ca.pem\n  \
                   client_auth_type: RequireAndVerifyClientCert\ntls_client_config:\n  ca_file: ca.pem\n  \
                   cert_file: cert.pem\n  key_file: key.pem\n";

struct Node {
    tocsin: Tocsin,
    addr: SocketAddr,
}

impl Node {
    /// Starts a peer with this certificate. It trusts the CAs in `trusted` and joins `peer`.
    async fn start(
        name: &str,
        pair: &CertifiedKey,
        trusted: &str,
        peer: Option<SocketAddr>,
    ) -> Self {
        let addr = free_addr();
        let mut builder =
            TocsinBuilder::new("route: {receiver: nobody}\nreceivers: [{name: nobody}]\n")
                .file("tls.yml", TLS)
                .file("cert.pem", &pair.cert)
                .file("key.pem", &pair.key)
                .file("ca.pem", trusted)
                .flag("--cluster.tls-config=tls.yml")
                .flag(format!("--cluster.listen-address={addr}"))
                .flag(format!("--cluster.peer-name={name}"))
                // Opens a new connection every second, so that handshakes keep happening.
                .flag("--cluster.pushpull-interval=1s")
                .flag("--cluster.reconnect-interval=1s");
        if let Some(peer) = peer {
            builder = builder.flag(format!("--cluster.peer={peer}"));
        }
        Self { tocsin: builder.start().await, addr }
    }

    /// Replaces the certificate and then the key, as a renewal does.
    fn renew(&self, pair: &CertifiedKey) {
        self.tocsin.set_file("cert.pem", &pair.cert);
        self.tocsin.set_file("key.pem", &pair.key);
    }

    fn trust(&self, authorities: &str) {
        self.tocsin.set_file("ca.pem", authorities);
    }

    async fn metric_or_zero(&self, metric: &str) -> f64 {
        self.tocsin.metric(metric, &[]).await.unwrap_or(0.0)
    }

    async fn wait_for_peers(&self, nodes: usize) {
        eventually(&format!("{nodes} peers"), || async {
            (self.metric_or_zero("alertmanager_cluster_members").await == nodes as f64)
                .then_some(())
        })
        .await;
    }

    /// Creates a silence and returns its ID.
    async fn silence(&self, comment: &str) -> String {
        let body = json!({
            "matchers": [{"name": "alertname", "value": "Foo", "isRegex": false}],
            "startsAt": ago(0), "endsAt": "2100-01-01T00:00:00Z", "createdBy": "test", "comment": comment,
        });
        let request = self.tocsin.request(reqwest::Method::POST, "/api/v2/silences").json(&body);
        let response: serde_json::Value =
            request.send().await.expect("a response").json().await.expect("JSON");
        response["silenceID"].as_str().expect("an id").to_owned()
    }

    async fn has_silence(&self, id: &str) -> bool {
        let body = self.tocsin.get(&format!("/api/v2/silence/{id}")).await;
        body.is_some_and(|body| body.contains(id))
    }

    async fn wait_for_silence(&self, id: &str) {
        eventually("the silence", || async { self.has_silence(id).await.then_some(()) }).await;
    }

    /// Waits until it presents `pair` to a client that has the certificate `own`.
    async fn wait_for_certificate(&self, pair: &CertifiedKey, own: &CertifiedKey, trusted: &str) {
        let wanted = certificate(pair);
        eventually("the certificate is presented", || async {
            (presented_certificate(self.addr, own, trusted).await? == wanted).then_some(())
        })
        .await;
    }
}

/// The certificate of `pair`, in DER.
pub(crate) fn certificate(pair: &CertifiedKey) -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(pair.cert.as_bytes()).expect("a certificate")
}

/// Connects to the peer at `addr`. With TLS 1.3, this returns before the server has verified the
/// client's certificate.
async fn connect(
    addr: SocketAddr,
    own: &CertifiedKey,
    trusted: &str,
) -> Option<TlsStream<TcpStream>> {
    let mut roots = RootCertStore::empty();
    for authority in CertificateDer::pem_slice_iter(trusted.as_bytes()) {
        roots.add(authority.expect("a certificate")).expect("an authority");
    }
    let key = PrivateKeyDer::from_pem_slice(own.key.as_bytes()).expect("a key");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![certificate(own)], key)
        .expect("a certificate");
    let name = ServerName::IpAddress(addr.ip().into());
    let connection = TcpStream::connect(addr).await.ok()?;
    TlsConnector::from(Arc::new(client)).connect(name, connection).await.ok()
}

/// The certificate that the peer at `addr` presents.
pub(crate) async fn presented_certificate(
    addr: SocketAddr,
    own: &CertifiedKey,
    trusted: &str,
) -> Option<CertificateDer<'static>> {
    let connection = connect(addr, own, trusted).await?;
    Some(connection.get_ref().1.peer_certificates()?.first()?.clone().into_owned())
}

/// Asserts that new connections succeed in both directions, and that silences replicate.
async fn assert_connected(nodes: [&Node; 2], what: &str) {
    const RECEIVED: &str = "alertmanager_tls_transport_stream_connections_received_total";
    for [one, other] in [nodes, [nodes[1], nodes[0]]] {
        let before = other.metric_or_zero(RECEIVED).await;
        eventually(&format!("new connections: {what}"), || async {
            (other.metric_or_zero(RECEIVED).await >= before + 3.0).then_some(())
        })
        .await;
        let id = one.silence(what).await;
        other.wait_for_silence(&id).await;
    }
    for node in nodes {
        node.wait_for_peers(2).await;
        let left = node.metric_or_zero("alertmanager_cluster_peers_left_total").await;
        assert_eq!(left, 0.0, "{what}: {}", node.tocsin.log());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn certificates_and_their_authority_are_renewed_without_a_restart() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let both = format!("{}{}", old.pem, new.pem);
    let client = old.issue(LOOPBACK);
    let first = Node::start("first", &old.issue(LOOPBACK), &old.pem, None).await;
    let mut second = Node::start("second", &old.issue(LOOPBACK), &old.pem, Some(first.addr)).await;
    assert_connected([&first, &second], "as started").await;

    let renewed = old.issue(LOOPBACK);
    first.renew(&renewed);
    first.wait_for_certificate(&renewed, &client, &both).await;
    assert_connected([&first, &second], "one is renewed").await;

    first.trust(&both);
    second.trust(&both);
    for node in [&first, &second] {
        let renewed = new.issue(LOOPBACK);
        node.renew(&renewed);
        node.wait_for_certificate(&renewed, &client, &both).await;
        assert_connected([&first, &second], "renewed by another authority").await;
    }
    first.trust(&new.pem);
    second.trust(&new.pem);
    assert_connected([&first, &second], "the old authority is gone").await;

    // The kill closes the pooled connections, so the peers need new handshakes.
    second.tocsin.kill().await;
    let id = first.silence("while one was down").await;
    second.tocsin.start().await;
    second.wait_for_silence(&id).await;
    second.wait_for_peers(2).await;
    first.wait_for_peers(2).await;
    let mut connection = connect(first.addr, &client, &new.pem).await.expect("a connection");
    connection.read_u8().await.expect_err("the old CA is not trusted");
    first.tocsin.wait_for_log(&["level=WARN", "Rejected", "UnknownIssuer"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_certificate_from_an_unknown_ca_is_rejected_and_logged() {
    let (known, unknown) = (Authority::new("known"), Authority::new("unknown"));
    let both = format!("{}{}", known.pem, unknown.pem);
    let first = Node::start("first", &known.issue(LOOPBACK), &known.pem, None).await;
    let id = first.silence("not for everybody").await;

    // The new peer trusts the first, but the first does not trust it.
    let stranger = Node::start("stranger", &unknown.issue(LOOPBACK), &both, Some(first.addr)).await;
    first
        .tocsin
        .wait_for_log(&[
            "level=WARN",
            "Rejected",
            "UnknownIssuer",
            "component=cluster",
            "127.0.0.1",
        ])
        .await;
    // The connection may close before the TLS alert arrives, so the reason is not checked.
    stranger.tocsin.wait_for_log(&["level=WARN", "could not join peer"]).await;
    // The first trusts the new peer, but the new peer does not trust it.
    let distrusting =
        Node::start("wary", &known.issue(LOOPBACK), &unknown.pem, Some(first.addr)).await;
    distrusting
        .tocsin
        .wait_for_log(&["level=WARN", "TLS to a peer failed", "UnknownIssuer", "component=cluster"])
        .await;
    distrusting.tocsin.wait_for_log(&["level=WARN", "could not join peer", "UnknownIssuer"]).await;

    // The peers keep retrying, but the log is rate-limited.
    eventually("further attempts", || async {
        let errors = first.metric_or_zero("alertmanager_tls_transport_read_errors_total").await;
        (errors >= 5.0).then_some(())
    })
    .await;
    let log = first.tocsin.log();
    let lines = log.lines().filter(|line| line.contains("TLS handshake failed")).count();
    assert!(lines <= 2, "{log}");
    for node in [&first, &stranger, &distrusting] {
        assert_eq!(node.metric_or_zero("alertmanager_cluster_members").await, 1.0);
    }
    for node in [&stranger, &distrusting] {
        assert!(!node.has_silence(&id).await);
    }
}
