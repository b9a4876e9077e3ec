use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rustls::sign::{CertifiedKey as SigningPair, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};
use tokio::time::Instant;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::headers::response_headers;
use super::rate_limit::RateLimiter;
use super::*;
use crate::config::{
    ClientAuth, ClientCertificate, HttpClientConfig, RateLimit, Secret, ServerTls, Source,
    TlsConfig, TlsVersion, WebConfig,
};
use crate::net::certificate::alternative_names;
use crate::net::testing::{Authority, CertifiedKey, Server, ok, self_signed, server_tls};
use crate::net::{ClientOptions, HttpClient, Request, pem};

async fn serve(config: &ServerTls) -> Server {
    Server::start_tls(TlsServer::new(config, true).unwrap(), |_| ok("in")).await
}

/// Returns true if the server accepts a client that trusts `ca` and presents `pair`.
async fn is_accepted(server: &Server, ca: &Authority, pair: Option<&CertifiedKey>) -> bool {
    let certificate = pair.map(|pair| ClientCertificate {
        cert: Source::Inline(pair.cert.clone()),
        key: Source::Inline(Secret::new(&pair.key)),
    });
    let tls_config =
        TlsConfig { ca: Some(Source::Inline(ca.pem.clone())), certificate, ..TlsConfig::default() };
    let client = HttpClient::new(
        &HttpClientConfig { tls_config, ..HttpClientConfig::default() },
        ClientOptions::default(),
    );
    let url = url::Url::parse(&format!("https://localhost:{}/", server.address.port())).unwrap();
    let response =
        client.unwrap().send(Request::new(::http::Method::GET, url, Duration::from_secs(20))).await;
    response.is_ok_and(|response| response.body == "in")
}

#[tokio::test]
async fn client_auth_types() {
    let ca = Authority::new("server");
    let clients = Authority::new("clients");
    let pair = ca.issue(&["localhost"]);
    let known = clients.issue(&["client"]);
    let unknown = Authority::new("others").issue(&["client"]);
    // Expected results: with no certificate, an untrusted one and a trusted one.
    for (kind, expected) in [
        (ClientAuth::None, [true, true, true]),
        (ClientAuth::Request, [true, true, true]),
        (ClientAuth::RequireAny, [false, true, true]),
        (ClientAuth::VerifyIfGiven, [true, false, true]),
        (ClientAuth::RequireAndVerify, [false, false, true]),
    ] {
        let client_ca = (kind != ClientAuth::None).then(|| Source::Inline(clients.pem.clone()));
        let server = serve(&ServerTls { client_ca, client_auth: kind, ..server_tls(&pair) }).await;
        let mut got = Vec::new();
        for shown in [None, Some(&unknown), Some(&known)] {
            got.push(is_accepted(&server, &ca, shown).await);
        }
        assert_eq!(got, expected, "{kind:?}");
    }
}

/// Returns true if the server accepts a client that presents `cert` and signs with `key`. tocsin's
/// own client would reject a pair that does not match.
async fn accepts_signature(config: &ServerTls, ca: &Authority, cert: &str, key: &str) -> bool {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let key = provider.key_provider.load_private_key(pem::private_key(key.as_bytes()).unwrap());
    let pair = SigningPair::new(pem::certificates(cert.as_bytes()).unwrap(), key.unwrap());
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(pem::certificates(ca.pem.as_bytes()).unwrap());
    let client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(pair)));

    let server = TlsServer::new(config, true).unwrap().current().await;
    let (near, far) = tokio::io::duplex(1 << 16);
    let (_client, accepted) = tokio::join!(
        TlsConnector::from(Arc::new(client)).connect("localhost".try_into().unwrap(), near),
        TlsAcceptor::from(server).accept(far)
    );
    accepted.is_ok()
}

#[tokio::test]
async fn a_client_certificate_needs_its_own_key() {
    let ca = Authority::new("ours");
    let (client, other) = (ca.issue(&["client"]), ca.issue(&["client"]));
    for max_version in [TlsVersion::Tls12, TlsVersion::Tls13] {
        for client_auth in [ClientAuth::RequireAny, ClientAuth::RequireAndVerify] {
            let config = ServerTls {
                client_ca: Some(Source::Inline(ca.pem.clone())),
                client_auth,
                max_version,
                ..server_tls(&ca.issue(&["localhost"]))
            };
            let with_own = accepts_signature(&config, &ca, &client.cert, &client.key).await;
            let with_other = accepts_signature(&config, &ca, &client.cert, &other.key).await;
            assert_eq!((with_own, with_other), (true, false), "{max_version:?}, {client_auth:?}");
        }
    }
}

#[tokio::test]
async fn a_configured_self_signed_client_is_accepted() {
    let ca = Authority::new("server");
    let client = self_signed(&["client"], false);
    let server = serve(&ServerTls {
        client_ca: Some(Source::Inline(client.cert.clone())),
        client_auth: ClientAuth::RequireAndVerify,
        ..server_tls(&ca.issue(&["localhost"]))
    })
    .await;
    assert!(is_accepted(&server, &ca, Some(&client)).await);
    assert!(!is_accepted(&server, &ca, Some(&self_signed(&["client"], false))).await);
}

#[tokio::test]
async fn only_allowed_sans_are_accepted() {
    let ca = Authority::new("ours");
    let server = serve(&ServerTls {
        client_ca: Some(Source::Inline(ca.pem.clone())),
        client_auth: ClientAuth::RequireAndVerify,
        client_allowed_sans: Some(vec!["good.example".to_owned(), "10.1.2.3".to_owned()]),
        ..server_tls(&ca.issue(&["localhost"]))
    })
    .await;
    for (names, expected) in [
        (&["good.example"][..], true),
        (&["other", "10.1.2.3"], true),
        (&["bad.good.example", "10.1.2.4"], false),
        (&[], false),
    ] {
        assert_eq!(is_accepted(&server, &ca, Some(&ca.issue(names))).await, expected, "{names:?}");
    }

    let untrusted = Authority::new("others").issue(&["good.example"]);
    assert!(!is_accepted(&server, &ca, Some(&untrusted)).await);
}

#[test]
fn alternative_names_are_read() {
    let pair = Authority::new("x").issue(&["a.example", "192.0.2.1", "2001:db8::1"]);
    let der = pem::certificates(pair.cert.as_bytes()).unwrap().remove(0);
    assert_eq!(alternative_names(&der), ["a.example", "192.0.2.1", "2001:db8::1"]);
    for end in 0..der.len() {
        assert!(alternative_names(&der[..end]).is_empty(), "cut at {end}");
    }
    assert!(alternative_names(&[0x30, 0x84, 0xff, 0xff, 0xff, 0xff]).is_empty());
}

#[tokio::test]
async fn a_renewed_certificate_is_used_at_once_and_a_broken_one_is_not() {
    let directory = tempfile::tempdir().unwrap();
    let cert = directory.path().join("tls.crt");
    let key = directory.path().join("tls.key");
    let put = |pair: &CertifiedKey| {
        std::fs::write(&cert, &pair.cert).unwrap();
        std::fs::write(&key, &pair.key).unwrap();
    };
    let first = Authority::new("first");
    let second = Authority::new("second");
    put(&first.issue(&["localhost"]));
    let server = serve(&ServerTls {
        cert: Source::File(cert.clone()),
        key: Source::File(key.clone()),
        ..server_tls(&first.issue(&["unused"]))
    })
    .await;
    assert!(is_accepted(&server, &first, None).await);
    put(&second.issue(&["localhost"]));
    assert!(is_accepted(&server, &second, None).await);
    assert!(!is_accepted(&server, &first, None).await);
    std::fs::write(&key, "half a key").unwrap();
    assert!(is_accepted(&server, &second, None).await, "the last valid certificate stays in use");
    std::fs::remove_file(&cert).unwrap();
    assert!(is_accepted(&server, &second, None).await);
}

// IANA IDs of cipher suites and groups.
const RSA_WITH_AES_128_CBC: u16 = 0x002f;
const ECDHE_ECDSA_WITH_AES_128_GCM: u16 = 0xc02b;
const CURVE_P256: u16 = 23;
const CURVE_P521: u16 = 25;

#[test]
fn invalid_tls_config_is_reported() {
    let pair = Authority::new("x").issue(&["x"]);
    let error = |config: ServerTls| TlsServer::new(&config, true).unwrap_err().to_string();
    let ca = Some(Source::Inline("x".to_owned()));
    for (config, text) in [
        (
            ServerTls { client_ca: ca, ..server_tls(&pair) },
            "a client CA has no effect without client_auth_type",
        ),
        (
            ServerTls { min_version: TlsVersion::Tls11, ..server_tls(&pair) },
            "tls_server_config: min_version TLS11 is not supported: use TLS12 or TLS13",
        ),
        (
            ServerTls {
                max_version: TlsVersion::Tls12,
                cipher_suites: vec![RSA_WITH_AES_128_CBC],
                ..server_tls(&pair)
            },
            "none of the cipher_suites is supported: TLS 1.2 needs an ECDHE suite with AES-GCM or ChaCha20",
        ),
        (
            ServerTls { curve_preferences: vec![CURVE_P521], ..server_tls(&pair) },
            "none of the curve_preferences is supported: use CurveP256, CurveP384 or X25519",
        ),
        (
            ServerTls { cert: Source::Inline(String::new()), ..server_tls(&pair) },
            "certificate: no PEM certificate found",
        ),
        (
            ServerTls { key: Source::Inline(Secret::new("x")), ..server_tls(&pair) },
            "key: no unencrypted PEM private key found",
        ),
    ] {
        assert_eq!(error(config), format!("(built in):1:1: {text}"));
    }
    let missing = ServerTls { cert: Source::File("/no/such.crt".into()), ..server_tls(&pair) };
    assert!(
        error(missing).starts_with("(built in):1:1: unable to read certificate /no/such.crt: ")
    );
    let chosen = ServerTls {
        max_version: TlsVersion::Tls12,
        cipher_suites: vec![ECDHE_ECDSA_WITH_AES_128_GCM, RSA_WITH_AES_128_CBC],
        curve_preferences: vec![CURVE_P256, CURVE_P521],
        ..server_tls(&pair)
    };
    TlsServer::new(&chosen, false).unwrap();
}

#[tokio::test(start_paused = true)]
async fn rate_limit_allows_a_burst_then_one_per_interval() {
    let now = Instant::now();
    let limiter = RateLimiter::new(RateLimit { interval: Duration::from_secs(1), burst: 2 }, now);
    assert_eq!([limiter.allow(now), limiter.allow(now), limiter.allow(now)], [true, true, false]);
    let later = now + Duration::from_millis(1500);
    assert_eq!([limiter.allow(later), limiter.allow(later)], [true, false]);
    let much_later = now + Duration::from_secs(100);
    assert_eq!([0, 1, 2].map(|_| limiter.allow(much_later)), [true, true, false]);
}

#[test]
fn configured_response_headers_are_built() {
    let headers = BTreeMap::from([("X-Frame-Options".to_owned(), "deny".to_owned())]);
    let headers = response_headers(&WebConfig { headers, ..WebConfig::default() });
    assert_eq!(headers["x-frame-options"], "deny");
}
