//! Every type in the signatures of `tocsin::client` can be imported from there, and every argument
//! can be constructed.

use std::error::Error;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::thread::JoinHandle;
use std::time::Duration;

use tocsin::client::{
    AlertQuery, ApiError, ApiTime, ApiV2, Client, DurationError, Endpoint, EndpointError,
    Fingerprint, GettableAlert, HttpClient, HttpClientError, Instant, LabelIter, LabelSet, Method,
    PostableMatcher, PostableSilence, PushError, PushOptions, RawAlert, ReqwestError, SendError,
    StatusCode, TimeError, Timestamp, Url, parse_duration,
};

type TestResult = Result<(), Box<dyn Error>>;

/// Responds to one request. Returns the endpoint, and a thread that returns the request.
fn serve_once(status: u16, body: &'static str) -> (Endpoint, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint =
        Endpoint::parse(&format!("http://user:pass@{}", listener.local_addr().unwrap())).unwrap();
    let server = std::thread::spawn(move || {
        let mut stream = BufReader::new(listener.accept().unwrap().0);
        let mut request = String::new();
        while stream.read_line(&mut request).unwrap() > "\r\n".len() {}
        let length =
            request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        stream.by_ref().take(length.unwrap_or(0)).read_to_string(&mut request).unwrap();
        write!(
            stream.get_mut(),
            "HTTP/1.1 {status} \r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
        request
    });
    (endpoint, server)
}

fn api(endpoint: Endpoint) -> Result<ApiV2, HttpClientError> {
    Ok(ApiV2::new(HttpClient::new(&endpoint)?, endpoint, Instant::now() + Duration::from_secs(60)))
}

#[tokio::test]
async fn pushes_a_raw_alert() -> TestResult {
    let (endpoint, server) = serve_once(400, "invalid");
    let alert = RawAlert {
        labels: LabelSet::from_iter([("alertname", "DiskFull")]),
        annotations: LabelSet::default(),
        starts_at: Timestamp::UNIX_EPOCH,
        ends_at: Timestamp::ZERO,
        updated_at: Timestamp::UNIX_EPOCH,
        generator_url: "".into(),
        timeout: false,
    };
    let mut labels: LabelIter<'_> = alert.labels.iter();
    assert_eq!(labels.next(), Some(("alertname", "DiskFull")));
    assert_eq!(alert.fingerprint(), Fingerprint::of(&alert.labels));

    let client: Result<Client, ReqwestError> = Client::new(&endpoint, PushOptions::default());
    let Err(PushError::Refused { url, status: 400, .. }) = client?.push(&[alert]).await else {
        return Err("the push was not rejected".into());
    };
    assert_eq!(Url::path(&url), "/api/v2/alerts");
    assert!(server.join().unwrap().contains(r#""alertname":"DiskFull""#));
    Ok(())
}

#[tokio::test]
async fn queries_with_basic_authentication() -> TestResult {
    let (endpoint, server) = serve_once(200, "[]");
    let alerts: Vec<GettableAlert> = api(endpoint)?.alerts(&AlertQuery::default()).await?;
    assert!(alerts.is_empty());
    assert!(server.join().unwrap().contains("authorization: Basic dXNlcjpwYXNz"));
    Ok(())
}

#[tokio::test]
async fn posts_a_silence() -> TestResult {
    let (endpoint, server) = serve_once(400, "");
    let matcher = PostableMatcher {
        name: Some("team".into()),
        value: Some("db".into()),
        is_regex: None,
        is_equal: None,
    };
    let silence = PostableSilence {
        id: None,
        annotations: None,
        comment: None,
        created_by: None,
        starts_at: Some(ApiTime::utc(Timestamp::UNIX_EPOCH)),
        ends_at: None,
        matchers: Some(vec![matcher]),
    };
    let result = api(endpoint)?.post_silence(&silence).await;
    assert!(matches!(
        result,
        Err(ApiError::Refused { method: Method::POST, status: StatusCode::BAD_REQUEST, .. })
    ));
    assert!(server.join().unwrap().contains(r#""name":"team""#));
    Ok(())
}

#[tokio::test]
async fn errors_can_be_matched() -> TestResult {
    let result = api(Endpoint::parse("unix:missing.sock")?)?.status().await;
    assert!(
        matches!(result, Err(ApiError::Send { source: SendError::Connect(_), .. })),
        "{result:?}"
    );
    assert_eq!(parse_duration(""), Err(DurationError::Empty));
    assert!(matches!(Timestamp::parse("soon"), Err(TimeError { .. })));
    assert!(matches!(Endpoint::parse("unix:"), Err(EndpointError { .. })));
    Ok(())
}
