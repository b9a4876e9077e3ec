//! Pushes that wait in a socket while tocsin does not run.

use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Sink, Tocsin, TocsinBuilder, ago, eventually};

const RULE_LINK: &str = "http://prometheus:9090/graph?g0.expr=up";
const JOBS: usize = 20;

fn alert(name: &str, link: &str, ends_in: i64) -> Value {
    json!([{
        "labels": { "alertname": name },
        "startsAt": ago(3600),
        "endsAt": ago(-ends_in),
        "generatorURL": link,
    }])
}

fn send<S: Write>(mut stream: S, alerts: &Value) -> S {
    let body = alerts.to_string();
    let head =
        format!("POST /api/v2/alerts HTTP/1.1\r\nHost: tocsin\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).expect("room in the socket");
    stream
}

/// Leaves pushes in the socket. Returns the connection of the only client that still waits.
fn leave_pushes<S: Write>(connect: impl Fn() -> S) -> S {
    send(connect(), &alert("Standing", RULE_LINK, -60));
    send(connect(), &alert("Ended", RULE_LINK, 600));

    // An hourly rule's alerts may share a push with those of other rules.
    let (hourly, frequent) = (alert("Hourly", RULE_LINK, 4 * 3600), alert("Ended", RULE_LINK, 240));
    send(connect(), &json!([hourly[0], frequent[0]]));
    for ends_in in [4 * 3600, -1] {
        send(connect(), &alert("HourlyRecovered", RULE_LINK, ends_in));
    }

    for job in 0..JOBS {
        for ends_in in [3600, -1, 3600] {
            send(connect(), &alert(&format!("Failing{job}"), "", ends_in));
        }
        for ends_in in [3600, -1] {
            send(connect(), &alert(&format!("Recovered{job}"), "", ends_in));
        }
    }
    send(connect(), &alert("Waiting", RULE_LINK, 600))
}

async fn assert_only_the_rule_engines_old_pushes_are_ignored(tocsin: &Tocsin, sink: &Sink) {
    let mut firing = eventually("the last push", || async {
        Some(tocsin.firing("alertname").await).filter(|all| all.iter().any(|it| it == "Waiting"))
    })
    .await;
    firing.sort();

    let mut expected = Vec::from_iter((0..JOBS).map(|job| format!("Failing{job}")));
    expected.extend(["Hourly", "Standing", "Waiting"].map(String::from));
    expected.sort();
    assert_eq!(firing, expected);
    assert!(!sink.accepted_labels("alertname").contains(&"Ended".to_owned()));
}

#[tokio::test]
async fn after_a_startup_only_scripts_and_waiting_clients_count() {
    let sink = Sink::start().await;
    let listener = TcpListener::bind("127.0.0.1:0").expect("a loopback port");
    let address = listener.local_addr().expect("its address");
    let mut tocsin = TocsinBuilder::forwarding_to(&[sink.address().to_string()])
        .listener_as_stdin(listener)
        .launched_by(&["sh", "-c", r#"LISTEN_PID=$$ LISTEN_FDS=1 exec "$@" 3<&0"#, "sh"])
        .flag("--web.systemd-socket")
        .start()
        .await;
    assert_eq!(tocsin.push(&alert("Standing", RULE_LINK, 600)).await, Ok(200));
    assert_eq!(tocsin.stop().await, Some(0));

    let _waiting = leave_pushes(|| TcpStream::connect(address).expect("an open socket"));
    tocsin.start().await;
    assert_only_the_rule_engines_old_pushes_are_ignored(&tocsin, &sink).await;
}

#[tokio::test]
async fn after_a_suspension_the_same_holds_for_the_unix_socket() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[sink.address().to_string()]).start().await;
    assert_eq!(tocsin.push(&alert("Standing", RULE_LINK, 600)).await, Ok(200));

    tocsin.signal("STOP").await;
    let _waiting = leave_pushes(|| UnixStream::connect(tocsin.socket()).expect("an open socket"));
    tokio::time::sleep(Duration::from_secs(4)).await;
    tocsin.signal("CONT").await;
    assert_only_the_rule_engines_old_pushes_are_ignored(&tocsin, &sink).await;
}
