//! One tocsin with local routes and a backup.

use serde_json::{Value, json};

use crate::harness::{
    Reply, Sink, Tocsin, TocsinBuilder, ago, eventually, notified, pages, wait_for_finding,
    wait_for_pages,
};

const BACKUP: &str = "--config.file=fallback.yml";
const LOCAL_ROUTES: &str = "--delivery.local-routes=routes.yml";

/// Its receiver is the sink's path of that name.
fn routes(sink: &Sink, name: &str) -> String {
    format!(
        "route: {{receiver: {name}, group_by: [alertname], group_wait: 0s, group_interval: 200ms}}
receivers:
  - {{name: discard}}
  - {{name: {name}, webhook_configs: [{{url: 'http://{}/{name}'}}]}}
",
        sink.address()
    )
}

fn with_both(alertmanager: &Sink, sink: &Sink) -> TocsinBuilder {
    TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .file("fallback.yml", routes(sink, "sms"))
        .file("routes.yml", routes(sink, "chat"))
        .flag(BACKUP)
        .flag(LOCAL_ROUTES)
}

async fn push(tocsin: &Tocsin, name: &str, seconds: i64) {
    let alert =
        json!({ "labels": { "alertname": name }, "startsAt": ago(60), "endsAt": ago(-seconds) });
    assert_eq!(tocsin.push(&json!([alert])).await, Ok(200));
}

async fn failure(builder: TocsinBuilder) -> String {
    let mut tocsin = builder.build();
    tocsin.spawn();
    assert_eq!(tocsin.exit_code().await, Some(1));
    tocsin.log()
}

#[tokio::test]
async fn every_view_tells_the_local_notification_from_the_backups_page() {
    let (alertmanager, sink) = (Sink::start().await, Sink::start().await);
    alertmanager.set_reply(Reply::Status(503));
    let tocsin = with_both(&alertmanager, &sink).flag("--delivery.fallback-after=1s").start().await;
    push(&tocsin, "DiskFull", 3600).await;
    for path in ["/chat", "/sms"] {
        wait_for_pages(&sink, path, &["+DiskFull"]).await;
    }

    let explained = eventually("both notifications", || async {
        let text = tocsin.printed(&["explain", "DiskFull", "--json"]).await;
        let paths = serde_json::from_str::<Value>(&text).ok()?["paths"].take();
        let line = |kind: &str| {
            paths.as_array()?.iter().find(|path| path["kind"] == kind)?["text"].as_str()
        };
        let (backup, local) = (line("backup")?, line("local")?);
        (backup.contains("sms was notified") && local.contains("chat was notified"))
            .then(|| (backup.to_owned(), local.to_owned()))
    })
    .await;
    assert!(!explained.0.contains("chat") && !explained.1.contains("sms"), "{explained:?}");

    let routes = tocsin.json("/api/v1/routes").await;
    assert_eq!(routes["tree"]["receiver"], "sms");
    assert_eq!(routes["localRoutes"]["tree"]["receiver"], "chat");
    for body in sink.bodies() {
        assert_eq!(body["fallback"] == true, body["receiver"] == "sms", "{body}");
    }

    push(&tocsin, "DiskFull", -1).await;
    for path in ["/chat", "/sms"] {
        wait_for_pages(&sink, path, &["+DiskFull", "-DiskFull"]).await;
    }
}

#[tokio::test]
async fn the_check_has_a_link_for_each_and_the_drill_tests_each() {
    let (alertmanager, sink) = (Sink::start().await, Sink::start().await);
    sink.set_reply_at("/chat", Reply::Status(401));
    let builder = with_both(&alertmanager, &sink).flag("--prometheus.poll-interval=200ms");
    let tocsin = builder.start().await;

    let printed = tocsin.printed(&["check", "--drill"]).await;
    for part in
        ["✗ chat/webhook[0] firing failed", "✓ sms/webhook[0] firing", "✗ Receivers", "✓ Backup"]
    {
        assert!(printed.contains(part), "{part}\n{printed}");
    }
}

#[tokio::test]
async fn without_a_backup_the_flag_gives_local_routes() {
    let (alertmanager, sink) = (Sink::start().await, Sink::start().await);
    let mut tocsin = with_both(&alertmanager, &sink).build();
    tocsin.set_flags(&["--config.file=routes.yml", "--delivery.local=always"]);
    tocsin.start().await;
    push(&tocsin, "DiskFull", 3600).await;
    wait_for_pages(&sink, "/chat", &["+DiskFull"]).await;

    // The incident keeps its key.
    tocsin.stop().await;
    tocsin.set_flags(&[LOCAL_ROUTES]);
    tocsin.start().await;
    push(&tocsin, "DiskFull", -1).await;
    wait_for_pages(&sink, "/chat", &["+DiskFull", "-DiskFull"]).await;
    assert_eq!(sink.bodies()[0]["groupKey"], sink.bodies()[1]["groupKey"]);
    assert!(notified(&sink, "/sms").is_empty());
}

#[tokio::test]
async fn each_root_has_its_own_inhibition_rules_and_time_intervals() {
    let (alertmanager, sink) = (Sink::start().await, Sink::start().await);
    alertmanager.set_reply(Reply::Status(503));
    let with_rules = |name: &str, target: &str, years: &str| {
        let routes = routes(&sink, name).replace(
            "200ms}",
            "200ms, routes: [{matchers: [alertname=Timed], mute_time_intervals: [quiet]}]}",
        );
        format!(
            "{routes}time_intervals: [{{name: quiet, time_intervals: [{{years: ['{years}']}}]}}]
inhibit_rules: [{{source_matchers: [alertname=Source], target_matchers: [alertname={target}]}}]"
        )
    };
    let tocsin = with_both(&alertmanager, &sink)
        .file("fallback.yml", with_rules("sms", "NotToSms", "2000:2001"))
        .file("routes.yml", with_rules("chat", "NotToChat", "2000:2999"))
        .flag("--delivery.fallback-after=1s")
        .start()
        .await;

    for name in ["Source", "NotToSms", "NotToChat", "Timed", "Last"] {
        push(&tocsin, name, 3600).await;
    }
    for (path, wanted) in [
        ("/sms", &["+Last", "+NotToChat", "+Source", "+Timed"][..]),
        ("/chat", &["+Last", "+NotToSms", "+Source"]),
    ] {
        let enough = || async { Some(pages(&sink, path)).filter(|it| it.len() >= wanted.len()) };
        let mut all = eventually(path, enough).await;
        all.sort();
        assert_eq!(all, wanted);
    }
}

#[tokio::test]
async fn conflicts_are_errors_that_name_both_sides() {
    let (alertmanager, sink) = (Sink::start().await, Sink::start().await);
    let log =
        failure(with_both(&alertmanager, &sink).file("routes.yml", routes(&sink, "sms"))).await;
    assert!(
        log.contains("routes.yml:4:") && log.contains("also defined at fallback.yml:4:"),
        "{log}"
    );

    let log = failure(with_both(&alertmanager, &sink).flag("--delivery.local=always")).await;
    assert!(
        log.contains("--delivery.local-routes cannot be combined with --delivery.local"),
        "{log}"
    );

    let log = failure(with_both(&alertmanager, &sink).file("routes.yml", "alerting: {}")).await;
    assert!(log.contains("needs a file with `route` and `receivers`"), "{log}");
}

#[tokio::test]
async fn repeated_flags_add_up() {
    let (alertmanager, sink) = (Sink::start().await, Sink::start().await);
    let config = routes(&sink, "oncall").replace(
        "200ms}",
        "200ms, routes: [{matchers: [team=db], receiver: db}, {matchers: [team=web], receiver: web}]}",
    ) + "  - {name: db, webhook_configs: [{url: 'http://127.0.0.1:1/'}]}
  - {name: web, webhook_configs: [{url: 'http://127.0.0.1:1/'}]}";
    let upstream = TocsinBuilder::new(&config).start().await;
    let url = format!("--prometheus.url=http://{}", alertmanager.address());
    let mut builder = with_both(&alertmanager, &sink).flag(&url).flag(&url);
    for list in ["oncall/webhook", "db/webhook,oncall/webhook"] {
        builder = builder.flag(format!("--delivery.pagers={list}"));
    }
    let mut tocsin = builder.flag("--delivery.confirm-interval=500ms").build();
    tocsin.set_targets(&[upstream.address()]);
    tocsin.start().await;

    let watched = "watching db (webhook), oncall (webhook); not watching web (webhook)";
    wait_for_finding(&tocsin, watched).await;
}
