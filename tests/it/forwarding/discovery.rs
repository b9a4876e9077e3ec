//! Discovery of Alertmanagers through files, HTTP and DNS: dropped targets, and what happens when a
//! source fails.

mod consul;
mod errors;

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::sync::{Arc, Mutex};

use crate::harness::{
    MockResponse, MockServer, Sink, Tocsin, TocsinBuilder, eventually, firing, numbers,
    swap_config_map,
};

fn alertmanagers(entry: &str) -> String {
    let entry: String = entry.lines().map(|line| format!("      {line}\n")).collect();
    format!("alerting:\n  alertmanagers:\n    - timeout: 10s\n{entry}")
}

async fn urls(tocsin: &Tocsin, list: &str) -> Vec<String> {
    let body = tocsin.json("/api/v1/alertmanagers").await;
    assert_eq!(body["status"], "success");
    let urls = body["data"][list].as_array().expect("a list").iter();
    urls.map(|entry| entry["url"].as_str().expect("a URL").to_owned()).collect()
}

fn url(address: impl std::fmt::Display) -> String {
    format!("http://{address}/api/v2/alerts")
}

/// Waits until exactly these Alertmanagers are active.
async fn wait_for_active(tocsin: &Tocsin, addresses: &[String]) {
    let mut wanted: Vec<_> = addresses.iter().map(url).collect();
    wanted.sort();
    eventually(&format!("{wanted:?} are active"), || async {
        let mut active = urls(tocsin, "activeAlertmanagers").await;
        active.sort();
        (active == wanted).then_some(())
    })
    .await;
}

/// Pushes the alert `number` and waits until every sink has it.
async fn push_and_wait(tocsin: &Tocsin, sinks: &[&Sink], number: usize) {
    assert_eq!(tocsin.push(&firing(number..number + 1)).await, Ok(200));
    for sink in sinks {
        eventually("the alert at the sink", || async {
            sink.accepted_labels("n").contains(&number.to_string()).then_some(())
        })
        .await;
    }
}

fn json_targets(addresses: &[&Sink]) -> String {
    let addresses: Vec<_> = addresses.iter().map(|sink| sink.address().to_string()).collect();
    serde_json::json!([{ "targets": addresses }]).to_string()
}

#[tokio::test]
async fn target_files_are_added_broken_and_removed() {
    let (first, second) = (Sink::start().await, Sink::start().await);
    let [one, two] = [first.address().to_string(), second.address().to_string()];
    let config = alertmanagers(
        "file_sd_configs:\n  - files: ['targets-*.json', 'targets.yml']\n    refresh_interval: 1h",
    );
    let tocsin = TocsinBuilder::new(&config).start().await;
    wait_for_active(&tocsin, &[]).await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    let undiscovered = serde_json::json!([{ "state": "failed", "receiver": "The discovery of Alertmanagers", "upstream": true }]);
    eventually("the web UI shows that no Alertmanager is discovered", || async {
        let groups = tocsin.json("/api/v1/groups").await;
        (groups["groups"][0]["notifications"] == undiscovered).then_some(())
    })
    .await;
    assert_eq!(tocsin.json("/api/v1/groups").await["problems"][0]["discovery"], true);

    tocsin.set_file("targets-a.json", &json_targets(&[&first]));
    wait_for_active(&tocsin, std::slice::from_ref(&one)).await;
    first.wait_for(1).await;
    tocsin.set_file("targets.yml", &format!("- targets: ['{two}']\n  labels: {{ site: b }}\n"));
    wait_for_active(&tocsin, &[one.clone(), two.clone()]).await;
    push_and_wait(&tocsin, &[&first, &second], 1).await;

    let errors = "prometheus_sd_file_read_errors_total";
    assert_eq!(tocsin.metric(errors, &[]).await, Some(0.0));
    tocsin.set_file("targets.yml", "- tragets: []\n");
    eventually("the broken file is counted", || async {
        tocsin.metric(errors, &[]).await.filter(|count| *count > 0.0)
    })
    .await;
    tocsin.wait_for_log(&["targets.yml", "tragets"]).await;
    push_and_wait(&tocsin, &[&first, &second], 2).await;

    tocsin.set_file("targets.yml", "[]\n");
    wait_for_active(&tocsin, std::slice::from_ref(&one)).await;
    std::fs::remove_file(tocsin.directory().join("targets-a.json")).expect("the file");
    wait_for_active(&tocsin, &[]).await;
    assert_eq!(tocsin.push(&firing(3..4)).await, Ok(200));
    tocsin.set_file("targets-b.json", &json_targets(&[&first]));
    push_and_wait(&tocsin, &[&first], 3).await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_config_map_with_targets_is_swapped() {
    let (first, second) = (Sink::start().await, Sink::start().await);
    let config = alertmanagers(
        "file_sd_configs:\n  - files: ['mounted/targets.json']\n    refresh_interval: 1h",
    );
    let builder = TocsinBuilder::new(&config);
    let mounted = builder.directory().join("mounted");
    std::fs::create_dir(&mounted).expect("a directory");
    swap_config_map(&mounted, "targets.json", "1", &json_targets(&[&first]));
    symlink("..data/targets.json", mounted.join("targets.json")).expect("a link");
    let tocsin = builder.start().await;
    wait_for_active(&tocsin, &[first.address().to_string()]).await;
    push_and_wait(&tocsin, &[&first], 0).await;
    swap_config_map(&mounted, "targets.json", "2", &json_targets(&[&first, &second]));
    std::fs::remove_dir_all(mounted.join("..1")).expect("the old directory");
    wait_for_active(&tocsin, &[first.address().to_string(), second.address().to_string()]).await;
    second.wait_for(1).await;
    swap_config_map(&mounted, "targets.json", "3", &json_targets(&[&second]));
    wait_for_active(&tocsin, &[second.address().to_string()]).await;
    push_and_wait(&tocsin, &[&second], 1).await;
    assert_eq!(first.accepted_labels("n"), ["0"], "no duplicate, and nothing after its removal");
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn relabeling_rewrites_drops_and_merges_targets() {
    let (kept, dropped) = (Sink::start().await, Sink::start().await);
    let config = alertmanagers(
        "file_sd_configs:\n  - files: [targets.yml]\nrelabel_configs:\n  - { source_labels: [role], regex: standby, action: drop }\n  - { source_labels: [port], regex: (.+), target_label: __address__, replacement: '127.0.0.1:$1' }\n  - { source_labels: [role], regex: renamed, target_label: __alerts_path__, replacement: /elsewhere }",
    );
    let targets = format!(
        "- targets: ['{kept}', 'nowhere.invalid:1']\n  labels: {{ port: '{port}' }}\n- targets: ['{dropped}']\n  labels: {{ role: standby }}\n- targets: ['{kept}']\n  labels: {{ role: renamed }}\n",
        kept = kept.address(),
        port = kept.address().port(),
        dropped = dropped.address(),
    );
    let tocsin = TocsinBuilder::new(&config).file("targets.yml", targets).start().await;
    assert_eq!(tocsin.push(&firing(0..5)).await, Ok(200));
    kept.wait_for(10).await;
    let mut active = urls(&tocsin, "activeAlertmanagers").await;
    active.sort();
    assert_eq!(active, [url(kept.address()), format!("http://{}/elsewhere", kept.address())]);
    assert_eq!(urls(&tocsin, "droppedAlertmanagers").await, [url(dropped.address())]);
    let mut by_path: BTreeMap<String, usize> = BTreeMap::new();
    for request in kept.received() {
        *by_path.entry(request.path.clone()).or_default() += request.alerts().len();
    }
    assert_eq!(
        by_path,
        BTreeMap::from([("/api/v2/alerts".to_owned(), 5), ("/elsewhere".to_owned(), 5)])
    );
    assert!(dropped.received().is_empty());
    tocsin.assert_balance().await;
}

/// An HTTP server whose response the test can change.
async fn list_server() -> (MockServer, Arc<Mutex<MockResponse>>) {
    let response = Arc::new(Mutex::new((200, Vec::new(), "[]".to_owned())));
    let given = Arc::clone(&response);
    let server = MockServer::start(move |_| {
        let (status, _, body) = given.lock().expect("an unpoisoned lock").clone();
        (status, vec![("content-type", "application/json".to_owned())], body)
    })
    .await;
    (server, response)
}

#[tokio::test]
async fn http_discovery_refreshes_and_keeps_targets_on_errors() {
    let (first, second) = (Sink::start().await, Sink::start().await);
    let [one, two] = [first.address().to_string(), second.address().to_string()];
    let (server, response) = list_server().await;
    let set = |status: u16, body: String| {
        *response.lock().expect("an unpoisoned lock") = (status, Vec::new(), body)
    };
    let config = alertmanagers(&format!(
        "http_sd_configs:\n  - url: http://{}/targets\n    refresh_interval: 1s\n    basic_auth: {{ username: someone, password: some-secret }}",
        server.address()
    ));
    set(200, json_targets(&[&first]));
    let tocsin = TocsinBuilder::new(&config).start().await;
    wait_for_active(&tocsin, std::slice::from_ref(&one)).await;
    push_and_wait(&tocsin, &[&first], 0).await;
    let request = server.requests().remove(0);
    assert_eq!(request.uri, "/targets");
    assert_eq!(request.header("accept"), "application/json");
    assert_eq!(request.header("x-prometheus-refresh-interval-seconds"), "1");
    assert_eq!(request.header("authorization"), "Basic c29tZW9uZTpzb21lLXNlY3JldA==");

    set(200, json_targets(&[&first, &second]));
    wait_for_active(&tocsin, &[one.clone(), two.clone()]).await;
    second.wait_for(1).await;
    let failures = "prometheus_sd_http_failures_total";
    for (count, (status, body)) in
        [(500, "[]"), (200, "nonsense"), (200, r#"[{"tragets":[]}]"#)].into_iter().enumerate()
    {
        let before = tocsin.metric(failures, &[]).await.expect("a count");
        set(status, body.to_owned());
        eventually("a failure is counted", || async {
            tocsin.metric(failures, &[]).await.filter(|after| *after > before)
        })
        .await;
        push_and_wait(&tocsin, &[&first, &second], 10 + count).await;
    }
    set(200, json_targets(&[&second]));
    wait_for_active(&tocsin, std::slice::from_ref(&two)).await;
    assert!(!tocsin.log().contains("some-secret"));
    tocsin.assert_balance().await;
}

#[cfg(feature = "dns-sd")]
mod dns {
    use std::collections::HashMap;
    use std::net::Ipv4Addr;

    use hickory_resolver::proto::op::{Message, ResponseCode};
    use hickory_resolver::proto::rr::rdata::{A, SRV};
    use hickory_resolver::proto::rr::{Name, RData, Record};
    use tokio::net::UdpSocket;

    use super::*;

    /// The records of each name. With `None`, the server responds with SERVFAIL.
    type Zone = Arc<Mutex<Option<HashMap<&'static str, Vec<RData>>>>>;

    /// Serves the zone on port 53, which `resolv.conf` implies, at a loopback address that is
    /// unique to this process.
    async fn serve(zone: Zone) -> Ipv4Addr {
        let id = std::process::id().to_be_bytes();
        let address = Ipv4Addr::new(127, id[2] | 1, id[3], 53);
        let socket = UdpSocket::bind((address, 53)).await.expect("the right to bind port 53");
        tokio::spawn(async move {
            let mut buffer = [0; 4096];
            while let Ok((length, peer)) = socket.recv_from(&mut buffer).await {
                let request = Message::from_vec(&buffer[..length]).expect("a DNS query");
                let query = request.queries[0].clone();
                let mut response = Message::response(request.metadata.id, request.metadata.op_code);
                response.add_query(query.clone());
                let name = query.name().to_ascii().to_lowercase();
                match zone
                    .lock()
                    .expect("an unpoisoned lock")
                    .as_ref()
                    .map(|zone| zone.get(name.as_str()))
                {
                    None => response.metadata.response_code = ResponseCode::ServFail,
                    Some(None) => response.metadata.response_code = ResponseCode::NXDomain,
                    Some(Some(records)) => {
                        for data in records {
                            response.add_answer(Record::from_rdata(
                                query.name().clone(),
                                1,
                                data.clone(),
                            ));
                        }
                    }
                }
                socket
                    .send_to(&response.to_vec().expect("a response"), peer)
                    .await
                    .expect("a datagram");
            }
        });
        address
    }

    /// Starts the program with its own `/etc/resolv.conf`, in a mount namespace that ends with the
    /// process.
    const WITH_RESOLV_CONF: [&str; 5] = [
        "unshare",
        "--mount",
        "sh",
        "-c",
        r#"mount --bind resolv.conf /etc/resolv.conf && exec "$0" "$@""#,
    ];

    fn srv(sink: &Sink, target: &str) -> RData {
        RData::SRV(SRV::new(0, 0, sink.address().port(), Name::from_ascii(target).expect("a name")))
    }

    fn name_of(sink: &Sink, host: &str) -> String {
        format!("{host}:{}", sink.address().port())
    }

    #[tokio::test]
    #[ignore = "needs root"]
    async fn dns_discovery_refreshes_and_keeps_targets_on_errors() {
        let (first, second) = (Sink::start().await, Sink::start().await);
        let loopback = || vec![RData::A(A(Ipv4Addr::LOCALHOST))];
        let both = || {
            HashMap::from([
                (
                    "_am._tcp.example.test.",
                    vec![srv(&first, "am1.example.test."), srv(&second, "am2.example.test.")],
                ),
                ("tasks.ops_am.example.test.", loopback()),
            ])
        };
        let zone: Zone = Arc::new(Mutex::new(Some(HashMap::new())));
        let server = serve(Arc::clone(&zone)).await;
        let set = |records| *zone.lock().expect("an unpoisoned lock") = records;
        let config = format!(
            "{}{}",
            alertmanagers(
                "dns_sd_configs:\n  - { names: [_am._tcp], refresh_interval: 1s }\nrelabel_configs:\n  - { source_labels: [__meta_dns_srv_record_port], target_label: __address__, replacement: '127.0.0.1:$1' }"
            ),
            "    - dns_sd_configs:\n        - { names: [tasks.ops_am], type: A, port: 9, refresh_interval: 1s }\n"
        );
        let tocsin = TocsinBuilder::new(&config)
            .file(
                "resolv.conf",
                format!("nameserver {server}\nsearch example.test\noptions timeout:1 attempts:1\n"),
            )
            .launched_by(&WITH_RESOLV_CONF)
            .start()
            .await;
        wait_for_active(&tocsin, &[]).await;
        assert_eq!(tocsin.push(&firing(0..5)).await, Ok(200));

        set(Some(both()));
        let [one, two] = [name_of(&first, "127.0.0.1"), name_of(&second, "127.0.0.1")];
        let discard = "127.0.0.1:9".to_owned();
        wait_for_active(&tocsin, &[one.clone(), two.clone(), discard.clone()]).await;
        for sink in [&first, &second] {
            sink.wait_for(5).await;
            assert_eq!(sink.accepted_labels("n"), numbers(0..5));
        }

        set(None);
        eventually("a lookup fails", || async {
            tocsin
                .metric("prometheus_sd_dns_lookup_failures_total", &[])
                .await
                .filter(|failures| *failures > 2.0)
        })
        .await;
        wait_for_active(&tocsin, &[one.clone(), two.clone(), discard]).await;
        push_and_wait(&tocsin, &[&first, &second], 5).await;

        let mut less = both();
        less.remove("tasks.ops_am.example.test.");
        less.insert("_am._tcp.example.test.", vec![srv(&second, "am2.example.test.")]);
        set(Some(less));
        wait_for_active(&tocsin, std::slice::from_ref(&two)).await;
        push_and_wait(&tocsin, &[&second], 6).await;
        tocsin.assert_balance().await;
    }
}
