use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ::http::{HeaderMap, HeaderName, HeaderValue, Method};
use url::Url;

use super::chain::{CredentialSource, resolve};
use super::sign::{Scope, amz_date, authorization, clean_path};
use super::{Credentials, Signer, sts};
use crate::config::{AwsKeys, Position, Secret, SigV4Config};
use crate::model::Timestamp;
use crate::net::clock;
use crate::net::testing::{Server, ok};

/// 2026-11-21T14:00:10Z.
const NOW: Timestamp = Timestamp::from_unix(1_795_269_610, 0);

fn test_keys() -> Credentials {
    Credentials {
        access_key: "TOCSINKEY".to_owned(),
        secret_key: Secret::new("not/a+real/secret"),
        session_token: None,
    }
}

fn signature(
    service: &str,
    method: Method,
    url: &str,
    headers: &[(&'static str, &str)],
    body: &str,
) -> String {
    let url = Url::parse(url).unwrap();
    let mut all = HeaderMap::new();
    all.insert("host", HeaderValue::from_str(url.host_str().unwrap()).unwrap());
    all.insert("x-amz-date", HeaderValue::from_str(&amz_date(NOW)).unwrap());
    for (name, value) in headers {
        all.append(HeaderName::from_static(name), HeaderValue::from_str(value).unwrap());
    }
    let scope = Scope { credentials: &test_keys(), region: "eu-west-1", service, now: NOW };
    authorization(scope, &method, &url, &all, body.as_bytes())
}

/// The expected values were computed with botocore 1.45.8.
#[test]
fn signatures_match_botocore() {
    for (service, method, url, headers, body, signed, expected) in [
        (
            "aps",
            Method::GET,
            "https://aps.example.org/",
            &[][..],
            "",
            "host;x-amz-date",
            "c1da98f98511bcea805d964699b986338bf367bc86e44c9734bf0ef005010606",
        ),
        (
            "aps",
            Method::GET,
            "https://aps.example.org/api/v2/alerts?silenced=false&filter=job%3D%22db%20main%22&active=true&filter=a~b",
            &[][..],
            "",
            "host;x-amz-date",
            "76bf6b1f2efa1d5546e75e5e9c314b01ad40d1b26e687361e59aecd91f1f7cca",
        ),
        (
            "aps",
            Method::POST,
            "https://aps.example.org/workspaces/ws%201/api/v2/alerts",
            &[("content-type", "application/json"), ("x-team", "on   call")][..],
            "[]",
            "content-type;host;x-amz-date;x-team",
            "9c8db1dedf33bf00443f1668042fb00cafd4a59e21ca8d43e6b5cd84dc70c935",
        ),
        (
            "sns",
            Method::POST,
            "https://sns.example.org/",
            &[("content-type", "application/x-www-form-urlencoded")][..],
            "Action=Publish&Message=disk+full",
            "content-type;host;x-amz-date",
            "5176ff6d3f18d883659da0caf6c84ae38e3ea64a3ac13292f1e70a10438e9a9b",
        ),
    ] {
        let scope = format!("TOCSINKEY/20261121/eu-west-1/{service}/aws4_request");
        assert_eq!(
            signature(service, method, url, headers, body),
            format!(
                "AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders={signed}, Signature={expected}"
            ),
            "{url}"
        );
    }
}

#[test]
fn paths_are_cleaned() {
    assert_eq!(clean_path("//a/./b/../c/"), "/a/c");
    assert_eq!(clean_path("/"), "/");
    assert_eq!(clean_path("/../x"), "/x");
}

fn config() -> SigV4Config {
    SigV4Config {
        region: Some("eu-west-1".to_owned()),
        keys: None,
        profile: None,
        role_arn: None,
        external_id: None,
        session_name: None,
        tags: [].into(),
        use_fips_sts_endpoint: false,
        service_name: "aps".to_owned(),
        position: Position::default(),
    }
}

fn resolved(
    config: &SigV4Config,
    env: &[(&str, &str)],
) -> Result<(String, CredentialSource), String> {
    let env: HashMap<String, String> =
        env.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    resolve(config, &|name| env.get(name).cloned())
}

fn fixed(access_key: &str, secret_key: &str, token: Option<&str>) -> CredentialSource {
    CredentialSource::Fixed(Credentials {
        access_key: access_key.to_owned(),
        secret_key: Secret::new(secret_key),
        session_token: token.map(Secret::new),
    })
}

#[test]
fn keys_come_from_the_configuration_then_the_environment() {
    let env = [
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "key"),
        ("AWS_SESSION_TOKEN", "token"),
    ];
    assert_eq!(
        resolved(&config(), &env).unwrap(),
        ("eu-west-1".to_owned(), fixed("id", "key", Some("token")))
    );
    let keys = Some(AwsKeys { access_key: "mine".to_owned(), secret_key: Secret::new("own") });
    let config = SigV4Config { keys, ..config() };
    assert_eq!(resolved(&config, &env).unwrap().1, fixed("mine", "own", None));
}

#[test]
fn keys_and_region_come_from_the_shared_files() {
    let directory = tempfile::tempdir().unwrap();
    let aws = directory.path().join(".aws");
    std::fs::create_dir(&aws).unwrap();
    std::fs::write(
        aws.join("credentials"),
        "# keys\n[default]\naws_access_key_id = a\naws_secret_access_key=b\n[other]\naws_access_key_id = c\n\
         aws_secret_access_key = d = e\naws_session_token = t\n",
    )
    .unwrap();
    std::fs::write(aws.join("config"), "[default]\nregion = r1\n[profile  other]\nregion=r2\ns3 =\n  region = no\n[profile sso]\nsso_session = x\n")
        .unwrap();
    let home = directory.path().to_str().unwrap();
    let without_region = || SigV4Config { region: None, ..config() };
    assert_eq!(
        resolved(&without_region(), &[("HOME", home)]).unwrap(),
        ("r1".to_owned(), fixed("a", "b", None))
    );
    let profile = SigV4Config { profile: Some("other".to_owned()), ..without_region() };
    let expected = ("r2".to_owned(), fixed("c", "d = e", Some("t")));
    assert_eq!(resolved(&profile, &[("HOME", home)]).unwrap(), expected);
    assert_eq!(
        resolved(&without_region(), &[("HOME", home), ("AWS_PROFILE", "other")]).unwrap(),
        expected
    );
    let missing = SigV4Config { profile: Some("gone".to_owned()), ..config() };
    let error = resolved(&missing, &[("HOME", home)]).unwrap_err();
    assert!(error.starts_with("failed to get shared config profile: profile \"gone\""), "{error}");
    let sso = SigV4Config { profile: Some("sso".to_owned()), ..config() };
    let error = resolved(&sso, &[("HOME", home)]).unwrap_err();
    assert!(error.contains("uses sso_session, which is not supported"), "{error}");
}

#[test]
fn errors_name_the_missing_setting() {
    let error = resolved(&config(), &[("AWS_EC2_METADATA_DISABLED", "true")]).unwrap_err();
    assert!(error.starts_with("could not get SigV4 credentials: none in sigv4"), "{error}");
    let error = resolved(&SigV4Config { region: None, ..config() }, &[]).unwrap_err();
    assert!(error.starts_with("sigv4 has no region"), "{error}");
}

const STS_RESPONSE: &str = "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>ASIA</AccessKeyId>\
    <SecretAccessKey>s&amp;t</SecretAccessKey><SessionToken>tok</SessionToken>\
    <Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>";

#[test]
fn parses_the_sts_response() {
    let now = Timestamp::parse("2998-12-31T23:00:00Z").unwrap();
    let (credentials, lifetime) = sts::parse_credentials(STS_RESPONSE, now).unwrap();
    assert_eq!(credentials.secret_key.expose(), "s&t");
    assert_eq!(lifetime, Some(Duration::from_secs(3540)));
    assert!(sts::parse_credentials("<AccessKeyId>", now).is_none());
}

#[tokio::test]
async fn a_role_is_assumed_once() {
    let server = Server::start(|_| ok(STS_RESPONSE)).await;
    let endpoint = server.url("/").to_string();
    let env = |name: &str| match name {
        "AWS_ACCESS_KEY_ID" => Some("AKID".to_owned()),
        "AWS_SECRET_ACCESS_KEY" => Some("secret".to_owned()),
        "AWS_ENDPOINT_URL_STS" => Some(endpoint.clone()),
        _ => None,
    };
    let role_arn = Some("arn:aws:iam::1:role/x".to_owned());
    let config = SigV4Config {
        role_arn,
        external_id: Some("ext".to_owned()),
        session_name: Some("alerts".to_owned()),
        tags: [("team".to_owned(), "db".to_owned())].into(),
        ..config()
    };
    let signer = Signer::with_env(&config, &env).unwrap();
    for _ in 0..2 {
        let mut headers = HeaderMap::new();
        let mut url = Url::parse("https://aps/x").unwrap();
        signer.sign(&Method::POST, &mut url, &mut headers, b"[]").await.unwrap();
        assert_eq!(headers["x-amz-security-token"], "tok");
        assert!(headers["authorization"].to_str().unwrap().contains("Credential=ASIA/"));
    }
    let seen = server.requests();
    assert_eq!(seen.len(), 1);
    let form = String::from_utf8(seen[0].body.to_vec()).unwrap();
    assert!(form.contains("Action=AssumeRole&") && form.contains("ExternalId=ext"), "{form}");
    for field in ["&RoleSessionName=alerts&", "&Tags.member.1.Key=team&Tags.member.1.Value=db"] {
        assert!(form.contains(field), "{form}");
    }
    assert!(seen[0].header("authorization").unwrap().contains("/eu-west-1/sts/aws4_request"));
}

#[tokio::test]
async fn fetches_instance_and_container_credentials() {
    let server = Server::start(|seen| {
        let keys = r#"{"Code": "Success", "AccessKeyId": "ASIA", "SecretAccessKey": "s", "Token": "tok",
                       "Expiration": "2999-01-01T00:00:00Z"}"#;
        let header = |name: &str| seen.header(name).unwrap_or_default().to_owned();
        match seen.uri.path() {
            "/latest/api/token" if header("x-aws-ec2-metadata-token-ttl-seconds") == "60" => ok("session"),
            "/latest/meta-data/iam/security-credentials/"
                if header("x-aws-ec2-metadata-token") == "session" =>
            {
                ok("pager\n")
            }
            "/latest/meta-data/iam/security-credentials/pager"
                if header("x-aws-ec2-metadata-token") == "session" =>
            {
                ok(keys)
            }
            "/pod" if header("authorization") == "let me in" => ok(keys),
            _ => ok("no"),
        }
    })
    .await;
    let machine = server.url("/").to_string();
    let pod = server.url("/pod").to_string();
    for (env, requests) in [
        (vec![("AWS_EC2_METADATA_SERVICE_ENDPOINT", machine.as_str())], 3),
        (
            vec![
                ("AWS_CONTAINER_CREDENTIALS_FULL_URI", pod.as_str()),
                ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "let me in"),
            ],
            1,
        ),
    ] {
        let env: HashMap<&str, &str> = env.into_iter().collect();
        let signer =
            Signer::with_env(&config(), &|name| env.get(name).map(ToString::to_string)).unwrap();
        let before = server.requests().len();
        for _ in 0..2 {
            let mut headers = HeaderMap::new();
            let mut url = Url::parse("https://aps/x").unwrap();
            signer.sign(&Method::POST, &mut url, &mut headers, b"[]").await.unwrap();
            assert_eq!(headers["x-amz-security-token"], "tok");
        }
        assert_eq!(server.requests().len() - before, requests, "credentials are fetched once");
    }
    let env = |name: &str| (name == "AWS_CONTAINER_CREDENTIALS_FULL_URI").then(|| pod.clone());
    let signer = Signer::with_env(&config(), &env).unwrap();
    let mut headers = HeaderMap::new();
    let mut url = Url::parse("https://aps/x").unwrap();
    let error =
        signer.sign(&Method::POST, &mut url, &mut headers, b"[]").await.unwrap_err().to_string();
    assert!(error.contains("/pod sent no credentials"), "{error}");
}

/// The STS response to request `number`, with credentials valid for 15 minutes.
fn sts_response(number: usize) -> String {
    let end = Timestamp::from_unix(clock::now().unix_seconds() + 900, 0);
    let numbered = STS_RESPONSE
        .replace("ASIA", &format!("ASIA{number}"))
        .replace("tok", &format!("tok{number}"));
    numbered.replace("2999-01-01T00:00:00Z", &end.to_string())
}

#[tokio::test]
async fn role_credentials_are_renewed_before_expiry() {
    let requests = AtomicUsize::new(0);
    let server =
        Server::start(move |_| ok(&sts_response(requests.fetch_add(1, Ordering::Relaxed) + 1)))
            .await;
    let endpoint = server.url("/").to_string();
    let env = |name: &str| (name == "AWS_ENDPOINT_URL_STS").then(|| endpoint.clone());
    let keys = Some(AwsKeys { access_key: "mine".to_owned(), secret_key: Secret::new("own") });
    let config =
        SigV4Config { role_arn: Some("arn:aws:iam::1:role/x".to_owned()), keys, ..config() };
    let signer = Signer::with_env(&config, &env).unwrap();
    for (minutes, number) in [(0, 1), (5, 1), (5, 1), (4, 2), (10, 2), (60, 3)] {
        // Pause only between requests: paused time would skip ahead to the request's timeout.
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(minutes * 60 + u64::from(number == 2))).await;
        tokio::time::resume();
        let mut headers = HeaderMap::new();
        let mut url = Url::parse("https://aps/x").unwrap();
        signer.sign(&Method::POST, &mut url, &mut headers, b"[]").await.unwrap();
        assert_eq!(headers["x-amz-security-token"], format!("tok{number}").as_str(), "{minutes}");
        let authorization = headers["authorization"].to_str().unwrap();
        assert!(authorization.contains(&format!("Credential=ASIA{number}/")), "{authorization}");
        assert!(
            authorization.contains(";x-amz-security-token,"),
            "the token is signed: {authorization}"
        );
    }
    let seen = server.requests();
    assert_eq!(seen.len(), 3);
    assert!(
        seen.iter().all(|seen| seen.header("authorization").unwrap().contains("Credential=mine/"))
    );
}
