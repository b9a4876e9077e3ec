use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, UnixListener};

use super::*;
use crate::model::{LabelSet, Timestamp};

const MINUTE: Duration = Duration::from_secs(60);

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_unix(seconds, 0)
}

fn firing(name: &str, since: i64) -> Alert {
    let labels = LabelSet::from_iter([("alertname", name)]);
    let mut alert = Alert::pending(labels, LabelSet::default(), at(since - 60));
    alert.fire(at(since));
    alert
}

/// A mock server that records request bodies. It responds with the given statuses, then with 200.
#[derive(Clone, Default)]
struct MockServer {
    statuses: Arc<Mutex<Vec<u16>>>,
    bodies: Arc<Mutex<Vec<String>>>,
}

impl MockServer {
    fn responding(statuses: &[u16]) -> Self {
        let receiver = Self::default();
        *receiver.statuses.lock().unwrap() = statuses.to_vec();
        receiver
    }

    fn bodies(&self) -> Vec<String> {
        self.bodies.lock().unwrap().clone()
    }

    /// Serves on a loopback port.
    async fn on_tcp(&self) -> Endpoint {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let receiver = self.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(receiver.clone().serve(stream));
            }
        });
        Endpoint::parse(&format!("http://{address}")).unwrap()
    }

    async fn serve(self, mut stream: impl AsyncRead + AsyncWrite + Unpin) {
        let mut received = Vec::new();
        loop {
            while let Some((length, body)) = split_request(&received) {
                self.bodies.lock().unwrap().push(body);
                received.drain(..length);
                let status = {
                    let mut statuses = self.statuses.lock().unwrap();
                    if statuses.is_empty() { 200 } else { statuses.remove(0) }
                };
                let response = format!("HTTP/1.1 {status} X\r\nContent-Length: 5\r\n\r\n\"why\"");
                if stream.write_all(response.as_bytes()).await.is_err() {
                    return;
                }
            }
            match stream.read_buf(&mut received).await {
                Ok(0) | Err(_) => return,
                Ok(_) => {}
            }
        }
    }
}

/// Returns the length and body of the first request in `bytes`, once it is complete.
fn split_request(bytes: &[u8]) -> Option<(usize, String)> {
    let text = std::str::from_utf8(bytes).unwrap();
    let (head, rest) = text.split_once("\r\n\r\n")?;
    assert!(head.starts_with("POST /api/v2/alerts HTTP/1.1\r\n"), "{head}");
    assert!(head.to_ascii_lowercase().contains("content-type: application/json"), "{head}");
    let head_lower = head.to_ascii_lowercase();
    let length = head_lower.split("content-length: ").nth(1)?.lines().next()?.parse().unwrap();
    let body = rest.get(..length)?;
    Some((head.len() + 4 + length, body.to_owned()))
}

fn client(endpoint: &Endpoint, options: PushOptions) -> Client {
    Client::new(endpoint, options).unwrap()
}

#[tokio::test]
async fn push_body_has_prometheus_times_and_generator_url() {
    let receiver = MockServer::default();
    let client = client(&receiver.on_tcp().await, PushOptions::default());
    let url = generator_url("http://localhost:9090", "up == 0");
    let mut alerts = [firing("NodeDown", 600), firing("DiskFull", 300)];
    alerts[0].annotations = LabelSet::from_iter([("runbook", "reboot")]);
    alerts[1].resolve(at(900));

    assert_eq!(client.send_alerts(at(900), 2 * MINUTE, &url, &mut alerts).await.unwrap(), 2);
    let link = "http://localhost:9090/graph?g0.expr=up+%3D%3D+0&g0.tab=1";
    let expected = serde_json::json!([
        {
            "annotations": {"runbook": "reboot"},
            "startsAt": "1970-01-01T00:10:00.000Z",
            "endsAt": "1970-01-01T00:23:00.000Z",
            "generatorURL": link,
            "labels": {"alertname": "NodeDown"},
        },
        {
            "startsAt": "1970-01-01T00:05:00.000Z",
            "endsAt": "1970-01-01T00:15:00.000Z",
            "generatorURL": link,
            "labels": {"alertname": "DiskFull"},
        },
    ]);
    assert_eq!(serde_json::from_str::<serde_json::Value>(&receiver.bodies()[0]).unwrap(), expected);

    assert_eq!(client.send_alerts(at(900), MINUTE, &url, &mut []).await.unwrap(), 0);
    assert_eq!(receiver.bodies().len(), 1);
}

#[test]
fn generator_url_is_escaped_like_go() {
    assert_eq!(
        generator_url("https://p/x", "a*b{c=~\"é.+\"} > ~-_."),
        "https://p/x/graph?g0.expr=a%2Ab%7Bc%3D~%22%C3%A9.%2B%22%7D+%3E+~-_.&g0.tab=1"
    );
}

#[tokio::test]
async fn resends_after_the_delay_and_resolves_immediately() {
    let receiver = MockServer::default();
    let options = PushOptions { resend_delay: Duration::from_secs(2), ..PushOptions::default() };
    let client = client(&receiver.on_tcp().await, options);
    let second = Duration::from_secs(1);
    let mut alerts = [firing("a", 10)];
    let mut pending = [Alert::pending(LabelSet::default(), LabelSet::default(), at(10))];
    let mut sent_at = Vec::new();
    for now in 10..=22 {
        if now == 17 {
            alerts[0].resolve(at(17));
        }
        if client.send_alerts(at(now), second, "", &mut alerts).await.unwrap() > 0 {
            sent_at.push(now);
        }
        assert_eq!(client.send_alerts(at(now), second, "", &mut pending).await.unwrap(), 0);
    }
    // The delay must be exceeded, so resends come every third second. The resolve at 17 is
    // immediate.
    assert_eq!(sent_at, [10, 13, 16, 17, 20]);
    let bodies = receiver.bodies();
    assert!(bodies[2].contains(r#""endsAt":"1970-01-01T00:00:24.000Z""#), "{}", bodies[2]);
    assert!(bodies[4].contains(r#""endsAt":"1970-01-01T00:00:17.000Z""#), "{}", bodies[4]);
}

#[tokio::test]
async fn sends_large_rules_in_batches_over_a_socket() {
    let receiver = MockServer::default();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("t.sock");
    let listener = UnixListener::bind(&path).unwrap();
    let server = receiver.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(server.clone().serve(stream));
        }
    });
    let endpoint = Endpoint::parse(&format!("unix:{}", path.display())).unwrap();
    let client = client(&endpoint, PushOptions::default());
    let mut alerts: Vec<Alert> = (0..513).map(|number| firing(&format!("a{number}"), 10)).collect();
    assert_eq!(client.send_alerts(at(10), MINUTE, "", &mut alerts).await.unwrap(), 513);
    let sizes: Vec<usize> =
        receiver.bodies().iter().map(|body| body.matches("alertname").count()).collect();
    assert_eq!(sizes, [256, 256, 1]);
}

#[tokio::test]
async fn retries_temporary_failures() {
    let receiver = MockServer::responding(&[503, 429]);
    let client = client(&receiver.on_tcp().await, PushOptions::default());
    assert_eq!(client.send_alerts(at(10), MINUTE, "", &mut [firing("a", 10)]).await.unwrap(), 1);
    let bodies = receiver.bodies();
    assert_eq!(bodies.len(), 3);
    assert!(bodies.iter().all(|body| *body == bodies[0]));
}

#[tokio::test]
async fn undelivered_alerts_stay_due() {
    let nobody = crate::net::testing::ClosedPort::new();
    let closed = Endpoint::parse(&nobody.url()).unwrap();
    let options =
        PushOptions { give_up_after: Duration::from_millis(200), ..PushOptions::default() };
    let mut alerts = [firing("a", 10)];
    let error =
        client(&closed, options).send_alerts(at(10), MINUTE, "", &mut alerts).await.unwrap_err();
    assert!(matches!(error, PushError::Unavailable { attempts: 2.., .. }), "{error}");
    assert!(alerts[0].is_due(at(10), MINUTE));
}

#[tokio::test]
async fn rejected_alerts_are_not_retried() {
    let receiver = MockServer::responding(&[400]);
    let options = PushOptions { batch_size: 1, ..PushOptions::default() };
    let endpoint = receiver.on_tcp().await;
    let mut alerts = [firing("a", 10), firing("b", 10)];
    let error =
        client(&endpoint, options).send_alerts(at(10), MINUTE, "", &mut alerts).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        format!("{}: rejected with status 400: \"why\"", endpoint.url("/api/v2/alerts"))
    );
    assert!(alerts.iter().all(|alert| !alert.is_due(at(10), MINUTE)));
    assert_eq!(receiver.bodies().len(), 2);
}

#[tokio::test]
async fn a_cancelled_send_leaves_its_alerts_due() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = Endpoint::parse(&format!("http://{}", silent.local_addr().unwrap())).unwrap();
    let client = client(&endpoint, PushOptions::default());
    let mut alerts = [firing("NodeDown", 600)];
    tokio::select! {
        sent = client.send_alerts(at(600), MINUTE, "", &mut alerts) => panic!("{sent:?}"),
        _ = silent.accept() => {}
    }
    assert!(alerts[0].is_due(at(601), MINUTE));
}

#[tokio::test]
async fn a_resolved_alert_fires_again_at_once() {
    let receiver = MockServer::default();
    let client = client(&receiver.on_tcp().await, PushOptions::default());
    let mut alerts = [firing("NodeDown", 60)];
    alerts[0].resolve(at(120));
    client.send_alerts(at(120), MINUTE, "", &mut alerts).await.unwrap();

    alerts[0].fire(at(130));
    assert_eq!(client.send_alerts(at(130), MINUTE, "", &mut alerts).await.unwrap(), 1);
    let times = r#""endsAt":"1970-01-01T00:06:10.000Z","startsAt":"1970-01-01T00:02:10.000Z""#;
    assert!(receiver.bodies()[1].contains(times), "{:?}", receiver.bodies());
}

#[tokio::test]
async fn an_event_is_pushed_without_an_end() {
    let receiver = MockServer::default();
    let client = client(&receiver.on_tcp().await, PushOptions::default());
    let labels = LabelSet::from_iter([("alertname", "ExportFailed")]);
    let time = SystemTime::UNIX_EPOCH + Duration::from_millis(1500);
    client.push(&[RawAlert::event(labels, LabelSet::default(), time.into())]).await.unwrap();

    let times = r#""endsAt":"0001-01-01T00:00:00.000Z","startsAt":"1970-01-01T00:00:01.500Z""#;
    assert!(receiver.bodies()[0].contains(times), "{:?}", receiver.bodies());
    assert_eq!(Timestamp::from(SystemTime::UNIX_EPOCH - MINUTE), at(-60));
}

#[tokio::test]
async fn no_error_prints_a_password() {
    let url = MockServer::responding(&[400, 503]).on_tcp().await.url("/");
    let endpoint = Endpoint::parse(&url.as_str().replace("//", "//me:hunter2@")).unwrap();
    let options = PushOptions { give_up_after: Duration::ZERO, ..PushOptions::default() };
    let client = client(&endpoint, options);

    let mut printed = vec![format!("{client:?}")];
    for _status in 0..2 {
        let error = client.push(&[]).await.unwrap_err();
        printed.push(format!("{error} {error:?}"));
    }
    for invalid in ["ftp://me:hunter2@127.0.0.1", "http://me:hunter2/@127.0.0.1"] {
        let error = Endpoint::parse(invalid).unwrap_err();
        printed.push(format!("{error} {error:?}"));
    }
    for text in printed {
        assert!(text.contains("127.0.0.1") && !text.contains("hunter2"), "{text}");
    }
}
