//! Which servers the audit reads, and what it says when it cannot.

use serde_json::json;

use super::{Setup, audit, rule, run};
use crate::harness::{MockServer, TocsinBuilder, free_addr, ok};

fn setup() -> Setup {
    Setup::new("oncall", &[], &["DiskFull"])
}

#[tokio::test]
async fn a_prometheus_that_cannot_be_read_exits_with_3_and_the_cause() {
    audit(&free_addr().to_string(), &[]).await.assert(3, &["refused", "--prometheus.url"]);
    let html = vec![("content-type", "text/html".to_owned())];
    for (response, parts) in [
        ((401, Vec::new(), String::new()), ["401", "--prometheus.http.config.file"]),
        ((404, Vec::new(), String::new()), ["404", "Check the port and the path"]),
        ((422, Vec::new(), String::new()), ["422", "A Prometheus agent has no rules"]),
        ((200, html, "<html>Sign in</html>".to_owned()), ["login page", "own port"]),
        (ok("{}"), ["not from Prometheus's API", "--prometheus.url"]),
        (ok(" ".repeat(33 << 20)), ["/api/v1/status/config", "larger than 32 MiB"]),
    ] {
        let server = MockServer::start(move |_request| response.clone()).await;
        audit(&server.address(), &[]).await.assert(3, &parts);
    }
}

#[tokio::test]
async fn a_server_that_never_responds_times_out() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    audit(&address, &[]).await.assert(3, &["no response within 10s"]);
}

#[tokio::test]
#[ignore = "slow"]
async fn the_list_of_alertmanagers_skips_sidecars_and_can_be_replaced() {
    let alertmanager = setup().alertmanager().await;
    let sidecar = TocsinBuilder::forwarding_to(&[]).start().await;
    let (up, down) = (alertmanager.address(), free_addr().to_string());
    let forwarder = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
    let flag = format!("--alertmanager.url=http://{up}/");
    let assert = async |targets: Vec<String>, code, part| {
        let prometheus = setup().prometheus(&targets).await;
        let (address, flags) = (prometheus.address(), [flag.as_str()]);
        let (listed, replaced) = tokio::join!(audit(&address, &[]), audit(&address, &flags));
        listed.assert(code, &[part]);
        if code == 1 {
            replaced.assert(1, &[part]);
        } else {
            replaced.assert(0, &["Routes are from 1 Alertmanager. ✓ No problems found. ? Nothing"]);
        }
    };
    tokio::join!(
        assert(vec![], 1, "✗ Prometheus has no Alertmanagers"),
        assert(vec![sidecar.address()], 1, "✗ Prometheus has no Alertmanagers"),
        assert(vec![down.clone()], 3, "--alertmanager.url="),
        assert(vec![forwarder.address()], 0, "sends through tocsin to 1 Alertmanager. ✓"),
        assert(vec![sidecar.address(), up.clone()], 0, "sends to 1 Alertmanager. ✓"),
        assert(vec![down.clone(), up.clone()], 0, "! Cannot read an Alertmanager"),
    );
}

#[tokio::test]
async fn the_advice_fits_the_reason_why_the_routes_are_unknown() {
    let newer = Setup::new("chat", &["{matchers: ['a <> b']}"], &["A"]);
    newer.audit(&[]).await.assert(3, &["cannot parse the configuration", "Upgrade tocsin"]);
    let newer = Setup { alerting: "alert_relabel_configs: [{future: 1}]", ..setup() };
    newer.audit(&[]).await.assert(3, &["cannot parse the configuration", "Upgrade tocsin"]);
    let other = MockServer::start(|_request| ok(r#"{"config": {"route": {}}}"#)).await;
    let prometheus = setup().prometheus(&[other.address()]).await;
    audit(&prometheus.address(), &[]).await.assert(3, &["Grafana are not supported"]);
}

#[tokio::test]
async fn a_rule_engine_without_a_list_needs_the_flag() {
    let data = json!({ "data": { "groups": [{ "rules": [rule("A")] }], "alerts": [] } });
    let vmalert = MockServer::start(move |request| match request.uri.path() {
        "/api/v1/rules" | "/api/v1/alerts" => ok(data.to_string()),
        _ => (400, Vec::new(), "unsupported path requested".to_owned()),
    })
    .await;
    audit(&vmalert.address(), &[])
        .await
        .assert(3, &["cannot read the Alertmanagers", "--alertmanager.url="]);
    let alertmanager = setup().alertmanager().await;
    let flag = format!("--alertmanager.url=http://{}", alertmanager.address());
    audit(&vmalert.address(), &[&flag])
        .await
        .assert(0, &["oncall (pagerduty) 1 A", "alerting.yml"]);
}

#[tokio::test]
async fn each_server_gets_only_get_requests_with_its_own_credentials() {
    let directory = tempfile::tempdir().expect("a directory");
    let flags = ["prometheus.http", "http"].map(|name| {
        let path = directory.path().join(name);
        std::fs::write(&path, format!("authorization: {{credentials: hunter2-{name}}}"))
            .expect("a file");
        format!("--{name}.config.file={}", path.display())
    });
    let alertmanager = setup().alertmanager().await;
    let prometheus = setup().prometheus(&[alertmanager.address()]).await;
    let printed = audit(&prometheus.address(), &[&flags[0], &flags[1]]).await;
    printed.assert(0, &[&flags[0], "--web.config.file=web.yml"]);
    for (server, name) in [(&prometheus, "prometheus.http"), (&alertmanager, "http")] {
        for request in server.requests() {
            assert_eq!(request.method, "GET");
            // This asks a listed target whether it is a sidecar.
            let is_anonymous = request.uri.path() == "/api/v1/queues";
            let expected =
                if is_anonymous { String::new() } else { format!("Bearer hunter2-{name}") };
            assert_eq!(request.header("authorization"), expected);
        }
    }
    let in_url =
        audit(&prometheus.address(), &["--alertmanager.url=http://a:hunter2@127.0.0.1:1"]).await;
    in_url.assert(2, &["credentials go in --http.config.file"]);
    assert!(!printed.text.contains("hunter2") && !in_url.text.contains("hunter2"));
}

#[tokio::test]
async fn pasted_addresses_and_files_work_and_a_prefix_may_be_named_like_a_page() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("http.yml");
    std::fs::write(&file, "http_config:\n  authorization: {credentials_file: token}")
        .expect("a file");
    std::fs::write(directory.path().join("token"), "secret").expect("a file");
    let file = format!("--prometheus.http.config.file={}", file.display());
    let alertmanager = setup().alertmanager().await;
    let pasted = format!("--alertmanager.url={}/#/alerts?silenced=false", alertmanager.address());
    for (scheme, prefix, page) in [
        ("", "", ""),
        ("http://", "", "/graph?g0.expr=up"),
        ("http://", "", "/classic/graph"),
        ("", "/prometheus", "/alerts"),
        ("http://", "/alerts", ""),
        ("http://", "/query", "/query?g0.expr=probe{url='http://a'}"),
    ] {
        let server =
            MockServer::start(move |request| match request.uri.path().strip_prefix(prefix) {
                _ if request.header("authorization") != "Bearer secret" => {
                    (401, Vec::new(), String::new())
                }
                Some("/api/v1/rules") => {
                    ok(json!({ "data": { "groups": [{ "rules": [rule("A")] }] } }).to_string())
                }
                _ => (404, Vec::new(), String::new()),
            })
            .await;
        let root = format!("{}{prefix}", server.address());
        let url = format!("--prometheus.url={scheme}{root}{page}");
        run(&["audit", &url, &pasted, &file]).await.assert(0, &[&format!("url=http://{root} ")]);
    }
    for wrong in ["", "ftp://127.0.0.1:1", "a:b@127.0.0.1:1"] {
        run(&["audit", &format!("--prometheus.url={wrong}")]).await.assert(2, &["must be like"]);
    }
}
