//! Mocks of the rulers of Thanos, Loki and Mimir, beside a real Alertmanager.

use serde_json::json;

use super::{audit, rule};
use crate::backup::protection::{flags, paging, start_alertmanager};
use crate::harness::{
    MockServer, Reply, Sink, TocsinBuilder, ago, ok, prove, wait_for_check, wait_for_pages,
};

#[derive(Clone, Copy)]
struct Ruler {
    prefix: &'static str,
    has_readiness: bool,
    alerts_key: &'static str,
    tenant: Option<&'static str>,
    generator_url: &'static str,
    /// `Lost` as the ruler lists it.
    lost: &'static str,
}

impl Ruler {
    /// `Lost` has no route, and never reaches tocsin.
    async fn start(self) -> MockServer {
        let mut lost = rule(self.lost);
        lost["state"] = "firing".into();
        let rules = [rule("DiskFull severity=critical"), rule("Watchdog"), lost];
        let alert =
            json!({ "labels": { "alertname": "Lost" }, "state": "firing", "activeAt": ago(600) });
        MockServer::start(move |request| {
            let data = match request.uri.path().strip_prefix(self.prefix) {
                Some("/-/ready") if self.has_readiness => return ok("OK"),
                Some("/api/v1/rules") => json!({ "groups": [{ "interval": 1, "rules": rules }] }),
                Some("/api/v1/alerts") => json!({ self.alerts_key: [alert] }),
                _ => return (404, Vec::new(), "404 page not found".to_owned()),
            };
            if self.tenant.is_some_and(|tenant| request.header("x-scope-orgid") != tenant) {
                return (401, Vec::new(), "no org id".to_owned());
            }
            ok(json!({ "status": "success", "data": data }).to_string())
        })
        .await
    }

    async fn assert_protected(self) {
        let (server, sink) = (self.start().await, Sink::start().await);
        let alertmanager = start_alertmanager(&sink, &[]).await;
        let address = format!("{}{}", server.address(), self.prefix);
        let builder = TocsinBuilder::forwarding_to(&[alertmanager.address()])
            .file("fallback.yml", paging(&sink, "/fallback"))
            .file("http.yml", "http_headers: {X-Scope-OrgID: {values: [a]}}");
        let http =
            format!("--prometheus.http.config.file={}/http.yml", builder.directory().display());
        let url = format!("--alertmanager.url=http://{}", alertmanager.address());
        let lacks = "has not received the firing alerts of Lost";
        audit(&address, &[&http, &url]).await.assert(1, &["✗ Lost is firing", lacks]);

        let flags = flags(
            &address,
            &[&http, "--config.file=fallback.yml", "--prometheus.poll-interval=200ms"],
        );
        let tocsin = flags.into_iter().fold(builder, TocsinBuilder::flag).start().await;
        let push = async |name: &str, severity: &str| {
            let labels = json!({ "alertname": name, "severity": severity });
            let alert = json!({ "labels": labels, "endsAt": ago(-240), "generatorURL": self.generator_url });
            assert_eq!(tocsin.push(&json!([alert])).await, Ok(200));
        };
        let resend = async {
            loop {
                push("Watchdog", "none").await;
                tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            }
        };
        let steps = async {
            prove(&tocsin).await;
            wait_for_check(&tocsin, 0, &[lacks]).await;
            sink.set_reply_at("/alertmanager", Reply::Status(403));
            push("DiskFull", "critical").await;
            wait_for_pages(&sink, "/fallback", &["+DiskFull"]).await;
        };
        tokio::select! { () = resend => {} () = steps => {} }
    }
}

#[tokio::test]
#[ignore = "long"]
async fn long_thanos_ruler_is_audited_and_protected() {
    let generator_url = "http://query:10902/graph?g0.expr=up";
    // Thanos adds its `--label` flags to the rules, and not to the alerts.
    let lost = "Lost replica=a";
    Ruler {
        prefix: "",
        has_readiness: true,
        alerts_key: "Alerts",
        tenant: None,
        generator_url,
        lost,
    }
    .assert_protected()
    .await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_rulers_of_loki_and_mimir_are_audited_and_protected() {
    Ruler {
        prefix: "/prometheus",
        has_readiness: false,
        alerts_key: "alerts",
        tenant: Some("a"),
        generator_url: "/explore?left=up",
        lost: "Lost",
    }
    .assert_protected()
    .await;
}
