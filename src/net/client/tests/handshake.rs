//! Which certificates a handshake accepts, and how its errors read.

use std::sync::Arc;

use rustls::sign::{CertifiedKey as SigningPair, SingleCertAndKey};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use url::Url;

use super::malformed::RawServer;
use super::{client, get};
use crate::config::{
    ClientAuth, ClientCertificate, HttpClientConfig, Secret, Source, TlsConfig, TlsVersion,
};
use crate::net::testing::{Authority, CertifiedKey, Server, ok, self_signed, server_tls};
use crate::net::web::TlsServer;
use crate::net::{ClientOptions, HttpClient, pem};

const VERSION_1: &str = include_str!("../testdata/version1.pem");
const VERSIONS: [TlsVersion; 2] = [TlsVersion::Tls12, TlsVersion::Tls13];

async fn request(port: u16, tls_config: TlsConfig) -> Result<(), String> {
    let client = client(&HttpClientConfig { tls_config, ..HttpClientConfig::default() });
    let url = Url::parse(&format!("https://localhost:{port}/")).unwrap();
    get(&client, &url).await.map(drop).map_err(|error| error.to_string())
}

/// Makes a request to a server that presents `cert` and signs with `key`, even if they differ.
async fn handshake(cert: &str, key: &str, tls_config: TlsConfig) -> Result<(), String> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let key = provider.key_provider.load_private_key(pem::private_key(key.as_bytes()).unwrap());
    let pair = SigningPair::new(pem::certificates(cert.as_bytes()).unwrap(), key.unwrap());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(pair)));
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let server = RawServer::start("HTTP/1.1 204 No Content\r\n\r\n", Some(acceptor)).await;
    request(server.port, tls_config).await
}

fn trusting(pem: &str) -> TlsConfig {
    TlsConfig { ca: Some(Source::Inline(pem.to_owned())), ..TlsConfig::default() }
}

#[track_caller]
fn assert_fails(result: Result<(), String>, expected: &str) {
    assert!(result.as_ref().is_err_and(|error| error.contains(expected)), "{result:?}");
}

#[tokio::test]
async fn a_pinned_certificate_needs_no_ca() {
    let ca = Authority::new("unknown");
    let CertifiedKey { cert, key } = ca.issue(&["localhost"]);
    let sibling = ca.issue(&["localhost"]);
    assert_eq!(handshake(&cert, &key, trusting(&cert)).await, Ok(()));
    assert_eq!(handshake(&format!("{cert}{}", ca.pem), &key, trusting(&cert)).await, Ok(()));
    assert_fails(
        handshake(&sibling.cert, &sibling.key, trusting(&cert)).await,
        "not signed by a trusted CA: add it or its CA to tls_config.ca_file",
    );
    assert_fails(handshake(&cert, &sibling.key, trusting(&cert)).await, "invalid signature");
}

#[tokio::test]
async fn a_pinned_certificate_must_have_the_name_and_be_current() {
    let other = Authority::new("unknown").issue(&["other.example"]);
    assert_fails(
        handshake(&other.cert, &other.key, trusting(&other.cert)).await,
        "set tls_config.server_name",
    );
    for (years, expected) in
        [(2000..2001, "expired at 2001-01-01"), (2200..2201, "not valid before 2200-01-01")]
    {
        let mut params = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
        params.not_before = rcgen::date_time_ymd(years.start, 1, 1);
        params.not_after = rcgen::date_time_ymd(years.end, 1, 1);
        let key = rcgen::KeyPair::generate().unwrap();
        let cert = params.self_signed(&key).unwrap().pem();
        assert_fails(handshake(&cert, &key.serialize_pem(), trusting(&cert)).await, expected);
    }
}

#[tokio::test]
async fn a_version_1_server_certificate_needs_insecure_skip_verify_and_its_key() {
    let wrong_key = self_signed(&["localhost"], false).key;
    for version in VERSIONS.map(Some) {
        let insecure =
            TlsConfig { insecure_skip_verify: true, max_version: version, ..TlsConfig::default() };
        assert_eq!(handshake(VERSION_1, VERSION_1, insecure.clone()).await, Ok(()));
        assert_fails(handshake(VERSION_1, &wrong_key, insecure).await, "invalid signature");
        let verifying = TlsConfig { max_version: version, ..trusting(VERSION_1) };
        assert_fails(handshake(VERSION_1, VERSION_1, verifying).await, "X.509 version 1");
    }
}

#[tokio::test]
async fn a_version_1_client_certificate_is_presented() {
    let ca = Authority::new("ours");
    let mut config = server_tls(&ca.issue(&["localhost"]));
    config.client_auth = ClientAuth::RequireAny;
    let server = Server::start_tls(TlsServer::new(&config, true).unwrap(), |_| ok("")).await;
    let with_key = |key: &str| {
        let cert = Source::Inline(VERSION_1.to_owned());
        let certificate = Some(ClientCertificate { cert, key: Source::Inline(Secret::new(key)) });
        TlsConfig { certificate, ..trusting(&ca.pem) }
    };
    let port = server.address.port();
    for max_version in VERSIONS.map(Some) {
        assert_eq!(request(port, TlsConfig { max_version, ..with_key(VERSION_1) }).await, Ok(()));
    }
    let anonymous = TlsConfig { max_version: Some(TlsVersion::Tls12), ..trusting(&ca.pem) };
    assert_fails(request(port, anonymous).await, "tls_config.cert_file");
    let tls_config = with_key(&ca.issue(&["x"]).key);
    let mismatched = HttpClientConfig { tls_config, ..HttpClientConfig::default() };
    let error = HttpClient::new(&mismatched, ClientOptions::default()).unwrap_err();
    assert!(error.to_string().contains("KeyMismatch"), "{error}");
}

#[tokio::test]
async fn a_server_without_common_tls_is_explained() {
    for (reply, expected) in [
        (&b"HTTP/1.1 400 Bad Request\r\n\r\n"[..], "check the port, or use the scheme http"),
        // The alerts handshake_failure and protocol_version.
        (b"\x15\x03\x03\x00\x02\x02\x28", "P-521 key exchange"),
        (b"\x15\x03\x03\x00\x02\x02\x46", "tls_config.min_version"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(reply).await.unwrap();
            stream
        };
        let (_open, result) = tokio::join!(serve, request(port, TlsConfig::default()));
        assert_fails(result, expected);
    }
}
