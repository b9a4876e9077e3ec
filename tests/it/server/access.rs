//! What a sidecar's loopback port gives to users outside tocsin's group.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use tokio::process::Command;

use crate::docs::api::{resolve, routes_in_the_code};
use crate::harness::{
    Api, Sink, Tocsin, TocsinBuilder, ago, eventually, in_own_network, shell, wait_for_finding,
};

const NOBODY: u32 = 65534;
const FOREIGN_HOST: [&str; 2] = ["--header", "Host: rebound.example.org"];
const ROUTES: &str = "route: {receiver: payroll}\nreceivers: [{name: payroll}]";

/// Every route, and the status that an outside user gets.
const STATUSES: &[(&str, u16)] = &[
    ("POST /api/v2/alerts", 200),
    ("POST /api/v1/alerts", 200),
    ("GET /-/healthy", 200),
    ("GET /-/ready", 200),
    ("GET /metrics", 200),
    ("GET /api/v2/status", 200),
    ("GET /", 403),
    ("GET /ui/0/app.js", 403),
    ("GET /-/ready?verbose", 403),
    ("POST /-/reload", 403),
    ("GET /api/v1/acknowledgements", 403),
    ("GET /api/v1/alertmanagers", 403),
    ("GET /api/v1/check", 403),
    ("GET /api/v1/check/rules", 403),
    ("POST /api/v1/check/drill", 403),
    ("GET /api/v1/compare", 403),
    ("GET /api/v1/explain", 403),
    ("GET /api/v1/groups", 403),
    ("GET /api/v1/history", 403),
    ("GET /api/v1/history/1", 403),
    ("GET /api/v1/history/copy", 403),
    ("GET /api/v1/matchers", 403),
    ("GET /api/v1/openapi.json", 403),
    ("GET /api/v1/preview/silence", 403),
    ("GET /api/v1/queues", 403),
    ("POST /api/v1/rejected/retry", 403),
    ("GET /api/v1/report", 403),
    ("GET /api/v1/routes", 403),
    ("GET /api/v1/silenced", 403),
    ("GET /api/v1/status", 403),
    ("GET /api/v1/timeline", 403),
    ("GET /api/v2/alerts", 403),
    ("GET /api/v2/alerts/groups", 403),
    ("GET /api/v2/receivers", 403),
    ("GET /api/v2/silence/1", 403),
    ("DELETE /api/v2/silence/1", 403),
    ("GET /api/v2/silences", 403),
    ("POST /api/v2/silences", 403),
    ("GET /api/v2/swagger.json", 403),
];

/// curl, as the test's user or another.
#[derive(Clone, Copy, Default)]
struct Client {
    user: Option<u32>,
    flags: &'static [&'static str],
}

impl Client {
    fn of(user: u32) -> Self {
        Self { user: Some(user), flags: &[] }
    }

    /// Returns the status and the body.
    async fn request(self, address: &str, endpoint: &str) -> (u16, String) {
        self.send(address, endpoint, "[]").await
    }

    async fn push(self, tocsin: &Tocsin, alerts: &[Value]) -> (u16, String) {
        self.send(&tocsin.address(), "POST /api/v2/alerts", &json!(alerts).to_string()).await
    }

    async fn send(self, address: &str, endpoint: &str, body: &str) -> (u16, String) {
        let (method, path) = endpoint.split_once(' ').expect("a method and a path");
        let mut curl = Command::new("curl");
        curl.args(["-qs", "--noproxy", "*", "--write-out", "\n%{http_code}", "--request", method]);
        if method == "POST" {
            curl.args(["--header", "Content-Type: application/json", "--data", body]);
        }
        if let Some(user) = self.user {
            curl.uid(user).gid(user).current_dir("/");
        }

        let output = curl.args(self.flags).arg(format!("http://{address}{path}")).output().await;
        let output = String::from_utf8(output.expect("curl").stdout).expect("UTF-8");
        let (body, status) = output.rsplit_once('\n').expect("a status");
        (status.parse().expect("a number"), body.to_owned())
    }

    async fn can_read(self, address: &str) -> bool {
        self.request(address, "GET /api/v2/alerts").await.0 == 200
    }

    /// Asserts the whole list. Each rejection must contain `advice`.
    async fn assert_is_outside(self, tocsin: &Tocsin, advice: &str) {
        for (endpoint, expected) in STATUSES {
            let (status, body) = self.request(&tocsin.address(), endpoint).await;
            assert_eq!(status, *expected, "{endpoint}: {body}");
            assert!(status == 200 || body.contains(advice), "{endpoint}: {body}");
        }

        let (_, status) = self.request(&tocsin.address(), "GET /api/v2/status").await;
        assert!(status.contains(advice) && !status.contains("payroll"), "{status}");
        let status: Value = serde_json::from_str(&status).expect("JSON");
        let why = status["tocsin"]["configHidden"].as_str();
        assert!(why.is_some_and(|why| why.contains(advice)), "{status}");
        let whole = tocsin.json("/api/v2/status").await;
        assert_eq!(status["uptime"], whole["uptime"]);
        assert!(whole["config"].to_string().contains("payroll"), "{whole}");
    }
}

fn with_local_routes() -> TocsinBuilder {
    let builder = TocsinBuilder::forwarding_to(&[]).file("routes.yml", ROUTES);
    builder.flag("--config.file=routes.yml").flag("--delivery.local=always")
}

/// Runs tocsin under `command` as another user, who may not reach the binary's directory.
async fn launched_as(builder: TocsinBuilder, user: u32, command: &str) -> TocsinBuilder {
    shell(&format!("chown -R {user} {}", builder.directory().display())).await;
    let setpriv = format!("setpriv --reuid={user} --regid={user} --clear-groups");
    let line = format!(r#"exec 3<"$1"; shift; exec {setpriv} {command} /proc/self/fd/3 "$@""#);
    builder.launched_by(&["sh", "-c", &line, "sh"])
}

fn ending_in(name: &str, seconds: i64) -> Value {
    json!({ "labels": { "alertname": name }, "startsAt": ago(60), "endsAt": ago(-seconds) })
}

#[test]
fn the_list_has_every_route() {
    let paths = STATUSES.iter().filter_map(|(endpoint, _)| endpoint.split('?').next());
    assert_eq!(paths.map(resolve).collect::<BTreeSet<_>>(), routes_in_the_code());
}

#[tokio::test]
#[ignore = "needs root"]
async fn no_one_is_advised_to_join_the_group_root() {
    let tocsin = with_local_routes().start().await;
    let (status, advice) =
        Client::of(NOBODY).request(&tocsin.address(), "GET /api/v2/alerts").await;
    assert_eq!(status, 403);
    assert!(advice.contains("--web.socket-group") && !advice.contains("usermod"), "{advice}");
}

#[tokio::test]
async fn a_foreign_host_gets_what_an_outside_user_gets() {
    let tocsin =
        with_local_routes().flag("--web.external-url=http://ops.example.org").start().await;
    let rebound = Client { user: None, flags: &FOREIGN_HOST };
    rebound.assert_is_outside(&tocsin, "--web.external-url").await;

    for flags in [&["--header", "Host: localhost:8000"], &["--header", "Host: ops.example.org"]] {
        assert!(Client { user: None, flags }.can_read(&tocsin.address()).await, "{flags:?}");
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn an_outside_user_can_push_and_read_health_until_it_joins_the_group() {
    let name = "an_outside_user_can_push_and_read_health_until_it_joins_the_group";
    in_own_network(module_path!(), name, async {
        let groups = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&groups, "on-call:x:900:\n").expect("a file");
        shell(&format!("mount --bind {} /etc/group", groups.path().display())).await;
        let tocsin = with_local_routes()
            .flag("--web.socket-group=on-call")
            .flag("--web.listen-address=[::1]:9095")
            .start()
            .await;

        let nobody = Client::of(NOBODY);
        nobody.assert_is_outside(&tocsin, "usermod -aG on-call").await;
        assert!(!nobody.can_read("[::1]:9095").await);

        std::fs::write(&groups, "on-call:x:900:nobody\n").expect("a file");
        assert!(nobody.can_read(&tocsin.address()).await);
        assert!(nobody.can_read("[::1]:9095").await);
        assert!(!Client::of(NOBODY - 1).can_read(&tocsin.address()).await);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_login_another_address_and_standalone_mode_admit_any_user() {
    let name = "a_login_another_address_and_standalone_mode_admit_any_user";
    in_own_network(module_path!(), name, async {
        let nobody = Client { user: Some(NOBODY), flags: &FOREIGN_HOST };
        let open = with_local_routes().flag("--web.listen-address=:9095").start().await;
        assert!(nobody.can_read("127.0.0.1:9095").await);
        assert!(!nobody.can_read(&open.address()).await);

        let standalone = TocsinBuilder::new(ROUTES).start().await;
        assert!(nobody.can_read(&standalone.address()).await);

        let hash = bcrypt::hash("secret", 4).expect("a hash");
        let web = with_local_routes().file("web.yml", "").flag("--web.config.file=web.yml");
        let tocsin = web.start().await;
        let logged_in = Client { flags: &["--user", "me:secret"], ..nobody };
        assert!(!logged_in.can_read(&tocsin.address()).await);
        tocsin.set_file("web.yml", &format!("basic_auth_users: {{me: '{hash}'}}"));
        assert!(logged_in.can_read(&tocsin.address()).await);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_chain_loses_no_alert_without_the_group() {
    let sink = Sink::start().await;
    let mut second = TocsinBuilder::forwarding_to(&[sink.address().to_string()]).start().await;

    // The second shows no routes, so a firing that its restart has lost would be late.
    let first =
        TocsinBuilder::forwarding_to(&[second.address()]).flag("--alertmanager.late-max-age=0s");
    let first = launched_as(first, NOBODY, "").await.start().await;
    assert!(Client::of(NOBODY).can_read(&first.address()).await, "tocsin's own user");

    // After a restart, a resolve waits for senders that bypass tocsin, unless a rule engine resends it.
    let push = async |number: &str, ends_in: i64| {
        let alert = json!({
            "labels": { "n": number },
            "startsAt": ago(60),
            "endsAt": ago(-ends_in),
            "generatorURL": "http://prometheus:9090/graph?g0.expr=up",
        });
        assert_eq!(first.push(&json!([alert])).await, Ok(200));
    };
    push("0", 3600).await;
    push("1", 3600).await;
    sink.wait_for(2).await;

    // Before a late resolve, the first tries to list the second's alerts.
    second.stop().await;
    push("0", -1).await;
    push("2", 3600).await;
    second.start().await;
    let has_all = async || {
        push("0", -1).await;
        (second.firing("n").await == ["1", "2"]).then_some(())
    };
    eventually("the second has every change", has_all).await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn an_outside_user_can_fire_and_extend_anothers_alert_but_not_end_it() {
    let mut tocsin = with_local_routes().start().await;
    let (owner, other) = (Client::of(1001), Client::of(1002));
    assert_eq!(owner.push(&tocsin, &[ending_in("Owned", 3600)]).await.0, 200);
    assert_eq!(tocsin.push_over_socket(&json!([ending_in("Socket", 3600)])).await, 200);
    for seconds in [600, 7200] {
        assert_eq!(other.push(&tocsin, &[ending_in("Owned", seconds)]).await.0, 200);
    }

    // The owner is read from the log, and then from a snapshot.
    for is_clean in [false, true] {
        if is_clean {
            tocsin.stop().await;
            tocsin.start().await;
        } else {
            tocsin.crash_and_restart().await;
        }
        let alerts = [ending_in("Owned", -1), ending_in("Socket", -1), ending_in("Other", 3600)];
        let (status, body) = other.push(&tocsin, &alerts).await;
        assert_eq!((status, body.matches("`tocsin alert expire`").count()), (400, 2), "{body}");
        assert_eq!(tocsin.firing("alertname").await, ["Other", "Owned", "Socket"]);
    }
    wait_for_finding(&tocsin, "`tocsin alert expire`").await;

    assert_eq!(owner.push(&tocsin, &[ending_in("Owned", -1)]).await.0, 200);
    assert_eq!(tocsin.push(&json!([ending_in("Other", -1)])).await, Ok(200));
    assert_eq!(tocsin.firing("alertname").await, ["Socket"]);

    // The next firing has its own owner.
    for seconds in [3600, -1] {
        assert_eq!(other.push(&tocsin, &[ending_in("Owned", seconds)]).await.0, 200);
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn an_outside_user_cannot_shorten_anothers_alert() {
    let tocsin = with_local_routes().start().await;
    let event = |name: &str| json!({ "labels": { "alertname": name } });
    assert_eq!(tocsin.push(&json!([event("Event"), ending_in("Short", 200)])).await, Ok(200));

    let other = Client::of(1002);
    assert_eq!(other.push(&tocsin, &[event("Event")]).await.0, 200);
    assert_eq!(other.push(&tocsin, &[ending_in("Event", 10)]).await.0, 400);
    // After the first of these, the second would replace the alert's end.
    assert_eq!(other.push(&tocsin, &[event("Short"), ending_in("Short", 10)]).await.0, 200);

    let alerts = tocsin.json("/api/v2/alerts").await;
    let is_long = |alert: &&Value| alert["endsAt"].as_str() > Some(ago(-60).as_str());
    assert_eq!(alerts.as_array().expect("a list").iter().filter(is_long).count(), 2, "{alerts}");
}

#[tokio::test]
#[ignore = "needs root"]
async fn an_alert_of_an_unidentified_client_has_no_owner() {
    in_own_network(module_path!(), "an_alert_of_an_unidentified_client_has_no_owner", async {
        let tocsin = with_local_routes().flag("--web.listen-address=:9095").start().await;
        let (open, other) = (Api::new(9095), Client::of(1002));
        assert_eq!(open.push(&json!([ending_in("Open", 3600)])).await, Ok(200));
        assert_eq!(
            other.push(&tocsin, &[ending_in("Open", -1), ending_in("Owned", 3600)]).await.0,
            200
        );
        assert_eq!(open.push(&json!([ending_in("Owned", -1)])).await, Ok(200));
        assert_eq!(tocsin.firing("alertname").await, [""; 0]);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn the_user_agent_of_alert_expire_skips_no_relabeling_for_an_outside_user() {
    let config = "alerting: {alertmanagers: [{static_configs: [{targets: []}]}], \
                  alert_relabel_configs: [{target_label: env, replacement: prod}]}";
    let tocsin = TocsinBuilder::new(config).start().await;
    let flags = &["--user-agent", "tocsin/0.15.0 (command) (expire)"];
    Client { user: Some(1002), flags }.push(&tocsin, &[ending_in("Down", 3600)]).await;
    assert_eq!(tocsin.firing("env").await, ["prod"]);
}

#[tokio::test]
#[ignore = "needs root"]
async fn an_unmapped_user_is_no_member_although_it_appears_as_tocsins_own() {
    let container = format!("unshare --map-user={NOBODY} --map-group={NOBODY}");
    let tocsin = launched_as(with_local_routes(), 4000, &container).await.start().await;
    let (status, advice) = Client::of(4001).request(&tocsin.address(), "GET /api/v2/alerts").await;
    assert!(status == 403 && advice.contains("user namespace"), "{status} {advice}");
    assert_eq!(Client::of(4001).push(&tocsin, &[ending_in("Down", 3600)]).await.0, 200);
}
