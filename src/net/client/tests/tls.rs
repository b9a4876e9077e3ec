use std::path::Path;

use super::{TIMEOUT, client, get, post};
use crate::config::{
    ClientAuth, ClientCertificate, HttpClientConfig, Secret, Source, TlsConfig, TlsVersion,
};
use crate::net::testing::{Authority, CertifiedKey, Server, ok, self_signed, server_tls};
use crate::net::web::TlsServer;
use crate::net::{ClientOptions, HttpClient, NetError, Request, SendError};

async fn server(pair: &CertifiedKey) -> Server {
    Server::start_tls(TlsServer::new(&server_tls(pair), true).unwrap(), |_| ok("secure")).await
}

fn trusting(ca: &Authority) -> HttpClientConfig {
    let tls_config = TlsConfig { ca: Some(Source::Inline(ca.pem.clone())), ..TlsConfig::default() };
    HttpClientConfig { tls_config, ..HttpClientConfig::default() }
}

fn url(server: &Server, host: &str) -> url::Url {
    url::Url::parse(&format!("https://{host}:{}/", server.address.port())).unwrap()
}

fn write(path: &Path, pair: &CertifiedKey) {
    std::fs::write(path.with_extension("crt"), &pair.cert).unwrap();
    std::fs::write(path.with_extension("key"), &pair.key).unwrap();
}

#[tokio::test]
async fn only_the_configured_ca_is_trusted() {
    let ca = Authority::new("ours");
    let server = server(&ca.issue(&["localhost", "127.0.0.1"])).await;
    let ours = client(&trusting(&ca));
    assert_eq!(post(&ours, &url(&server, "localhost")).await.unwrap().body, "secure");
    assert_eq!(post(&ours, &url(&server, "127.0.0.1")).await.unwrap().body, "secure");
    assert_eq!(server.requests()[0].version, ::http::Version::HTTP_2);
    let error = post(&client(&trusting(&Authority::new("theirs"))), &url(&server, "localhost"))
        .await
        .unwrap_err();
    assert!(matches!(error, SendError::Tls(_)), "{error:?}");
    let error =
        post(&client(&HttpClientConfig::default()), &url(&server, "localhost")).await.unwrap_err();
    assert!(matches!(error, SendError::Tls(_)), "{error:?}");
    let mut insecure = HttpClientConfig::default();
    insecure.tls_config.insecure_skip_verify = true;
    post(&client(&insecure), &url(&server, "localhost")).await.unwrap();
}

#[tokio::test]
async fn a_configured_self_signed_certificate_is_trusted() {
    let names = &["localhost"];
    for (is_expired, host, is_accepted) in
        [(false, "localhost", true), (false, "127.0.0.1", false), (true, "localhost", false)]
    {
        let pair = self_signed(names, is_expired);
        let server = server(&pair).await;
        let trusting = |pair: &CertifiedKey| {
            let tls_config =
                TlsConfig { ca: Some(Source::Inline(pair.cert.clone())), ..TlsConfig::default() };
            client(&HttpClientConfig { tls_config, ..HttpClientConfig::default() })
        };
        let response = post(&trusting(&pair), &url(&server, host)).await;
        assert_eq!(response.is_ok(), is_accepted, "{host}: {response:?}");
        let other = post(&trusting(&self_signed(names, false)), &url(&server, host)).await;
        let Err(SendError::Tls(error)) = other else { panic!("{other:?}") };
        assert_eq!(error.contains("add it to tls_config.ca_file"), !is_expired, "{error}");
    }
}

#[tokio::test]
async fn http2_can_be_turned_off() {
    let ca = Authority::new("ours");
    let server = server(&ca.issue(&["localhost"])).await;
    let config = HttpClientConfig { enable_http2: false, ..trusting(&ca) };
    post(&client(&config), &url(&server, "localhost")).await.unwrap();
    assert_eq!(server.requests()[0].version, ::http::Version::HTTP_11);
}

#[tokio::test]
async fn server_name_is_verified_and_sent() {
    let ca = Authority::new("ours");
    let server = server(&ca.issue(&["am.example"])).await;
    let error = get(&client(&trusting(&ca)), &url(&server, "localhost")).await.unwrap_err();
    assert!(matches!(error, SendError::Tls(_)), "{error:?}");
    for http2 in [true, false] {
        let mut config = HttpClientConfig { enable_http2: http2, ..trusting(&ca) };
        config.tls_config.server_name = Some("am.example".to_owned());
        let client = client(&config);
        for host in ["localhost", "127.0.0.1"] {
            let url = url(&server, host);
            assert_eq!(get(&client, &url).await.unwrap().body, "secure");
            let seen = server.requests().pop().unwrap();
            assert_eq!(seen.uri.host(), None, "nginx rejects a second host");
            assert_eq!(
                seen.header("host"),
                Some(format!("{host}:{}", server.address.port()).as_str())
            );
        }
    }
}

#[tokio::test]
async fn a_signed_host_header_is_not_sent_twice_over_http2() {
    let ca = Authority::new("ours");
    let server = server(&ca.issue(&["localhost"])).await;
    let url = url(&server, "localhost");
    let mut request = Request::new(::http::Method::GET, url.clone(), TIMEOUT);
    request.headers.insert("host", url.authority().parse().unwrap());
    client(&trusting(&ca)).send(request).await.unwrap();

    let seen = server.requests().remove(0);
    assert_eq!(seen.uri.authority().unwrap(), url.authority());
    assert_eq!(seen.header("host"), None);
}

#[tokio::test]
async fn rotated_certificates_apply_without_a_reload() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("client");
    let ca = Authority::new("server");
    let first = Authority::new("first");
    let second = Authority::new("second");
    let mut config = server_tls(&ca.issue(&["localhost"]));
    config.client_ca = Some(Source::Inline(second.pem.clone()));
    config.client_auth = ClientAuth::RequireAndVerify;
    let server = Server::start_tls(TlsServer::new(&config, true).unwrap(), |_| ok("known")).await;
    let ca_file = directory.path().join("ca.crt");
    std::fs::write(&ca_file, &ca.pem).unwrap();
    write(&path, &first.issue(&["client"]));
    let certificate = ClientCertificate {
        cert: Source::File(path.with_extension("crt")),
        key: Source::File(path.with_extension("key")),
    };
    let mut config = HttpClientConfig::default();
    config.tls_config.ca = Some(Source::File(ca_file.clone()));
    config.tls_config.certificate = Some(certificate);
    let client = client(&config);
    let url = url(&server, "localhost");
    get(&client, &url).await.unwrap_err();
    // Switch to a certificate from the CA that the server trusts.
    write(&path, &second.issue(&["client"]));
    assert_eq!(get(&client, &url).await.unwrap().body, "known");
    // A missing file fails the request, as in Prometheus. Restoring it recovers.
    std::fs::remove_file(&ca_file).unwrap();
    let error = get(&client, &url).await.unwrap_err();
    assert!(error.to_string().starts_with("unable to read CA cert "), "{error}");
    std::fs::write(&ca_file, &first.pem).unwrap();
    let error = get(&client, &url).await.unwrap_err();
    assert!(matches!(error, SendError::Tls(_)), "{error:?}");
    std::fs::write(&ca_file, &ca.pem).unwrap();
    get(&client, &url).await.unwrap();
    // A key that does not match the certificate, as happens in the middle of a rotation.
    std::fs::write(path.with_extension("key"), &first.issue(&["x"]).key).unwrap();
    let error = get(&client, &url).await.unwrap_err();
    assert!(error.to_string().contains("unable to use specified client cert"), "{error}");
}

#[test]
fn invalid_tls_config_fails_the_build() {
    let build = |tls_config: TlsConfig| {
        let config = HttpClientConfig { tls_config, ..HttpClientConfig::default() };
        HttpClient::new(&config, ClientOptions::default()).unwrap_err()
    };
    let missing =
        TlsConfig { ca: Some(Source::File("/no/such/ca.crt".into())), ..TlsConfig::default() };
    let error = build(missing);
    assert!(matches!(error, NetError::File { .. }));
    let text = "(built in):1:1: unable to read CA cert /no/such/ca.crt: No such file or directory (os error 2)";
    assert_eq!(error.to_string(), text);
    let empty = TlsConfig { ca: Some(Source::Inline("no pem".to_owned())), ..TlsConfig::default() };
    let text = "(built in):1:1: unable to use specified CA cert inline: no PEM certificate found";
    assert_eq!(build(empty).to_string(), text);
    let old = TlsConfig { min_version: Some(TlsVersion::Tls10), ..TlsConfig::default() };
    assert!(build(old).to_string().contains("min_version TLS10 is not supported"));
    let crossed = TlsConfig {
        min_version: Some(TlsVersion::Tls13),
        max_version: Some(TlsVersion::Tls12),
        ..TlsConfig::default()
    };
    assert!(build(crossed).to_string().contains("max_version is lower than min_version"));
    let pair = Authority::new("x").issue(&["x"]);
    let other = Authority::new("x").issue(&["x"]);
    let certificate = ClientCertificate {
        cert: Source::Inline(pair.cert),
        key: Source::Inline(Secret::new(&other.key)),
    };
    let mismatched = TlsConfig { certificate: Some(certificate), ..TlsConfig::default() };
    assert!(
        build(mismatched)
            .to_string()
            .contains("unable to use specified client cert (inline) & key (inline)")
    );
}

#[tokio::test]
async fn version_limits_are_enforced() {
    let ca = Authority::new("ours");
    let mut config = server_tls(&ca.issue(&["localhost"]));
    config.max_version = TlsVersion::Tls12;
    let server = Server::start_tls(TlsServer::new(&config, true).unwrap(), |_| ok("")).await;
    get(&client(&trusting(&ca)), &url(&server, "localhost")).await.unwrap();
    let mut newer = trusting(&ca);
    newer.tls_config.min_version = Some(TlsVersion::Tls13);
    let error = get(&client(&newer), &url(&server, "localhost")).await.unwrap_err();
    assert!(matches!(error, SendError::Tls(_)), "{error:?} within {TIMEOUT:?}");
}
