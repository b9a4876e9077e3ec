//! Files as Windows programs save them, and selectors as people type them, work like clean ones.
//! A file with the wrong content is named.

use reqwest::Method;
use serde_json::{Value, json};

use crate::harness::{Sink, Tocsin, TocsinBuilder, eventually, firing};

fn utf8_with_mark(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).into_bytes()
}

fn utf16(text: &str) -> Vec<u8> {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

const ENCODINGS: [fn(&str) -> Vec<u8>; 2] = [utf8_with_mark, utf16];

const ROUTING: &str = "route: {receiver: a}\nreceivers: [{name: a}]";

#[tokio::test]
async fn configs_secrets_templates_and_pushes_are_decoded() {
    for encode in ENCODINGS {
        let sink = Sink::start().await;
        let config = "route: {receiver: a, group_wait: 0s}\ntemplates: [a.tmpl]\nreceivers:\n  \
                      - name: a\n    webhook_configs:\n      - url_file: url\n        \
                      payload: {title: '{{ template `title` . }}'}\n        \
                      http_config: {authorization: {credentials_file: token}}\n";
        let tocsin = TocsinBuilder::new("")
            .file("prometheus.yml", encode(config))
            .file("url", encode(&format!("http://{}/hook\n", sink.address())))
            .file("token", encode("s3cret\n"))
            .file("a.tmpl", encode("{{ define `title` }}Störung{{ end }}\n"))
            .start()
            .await;
        let push = tocsin.request(Method::POST, "/api/v2/alerts");
        let push = push.header("content-type", "application/json");
        let response =
            push.body(encode(&firing(0..1).to_string())).send().await.expect("a response");
        assert_eq!(response.status(), 200);
        let sent = eventually("a notification", || async { sink.received().pop() }).await;
        assert_eq!((sent.path.as_str(), &sent.body), ("/hook", &json!({"title": "Störung"})));
        assert_eq!(sent.headers["authorization"], "Bearer s3cret");
        assert!(!tocsin.log().contains("-file]"), "{}", tocsin.log());
    }
}

#[tokio::test]
async fn discovery_files_are_decoded() {
    let sinks = [Sink::start().await, Sink::start().await];
    let config = "alerting: {alertmanagers: [{file_sd_configs: [{files: [a.json, b.yml]}]}]}";
    let tocsin = TocsinBuilder::new(config)
        .file("a.json", utf8_with_mark(&json!([{"targets": [sinks[0].address()]}]).to_string()))
        .file("b.yml", utf16(&format!("- targets: ['{}']\n", sinks[1].address())))
        .start()
        .await;
    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    for sink in &sinks {
        assert_eq!(sink.wait_for(1).await.len(), 1);
    }
}

#[tokio::test]
async fn a_secret_file_with_the_wrong_content_is_named() {
    let sink = Sink::start().await;
    let url = format!("http://{}/hunter2", sink.address());
    let files = [
        ("quoted.url", format!("\"{url}\"\n"), true),
        ("assignment.url", format!("BACKUP_URL={url}\n"), true),
        ("two-lines.url", format!("{url}\n{url}\n"), true),
        ("two-words.url", format!("{url} {url}"), true),
        ("plain.url", format!("\n{url}\n\n"), false),
        ("template.url", format!("{url}/\n{{{{- .Status }}}}"), false),
    ];
    let mut webhooks = Vec::from_iter(files.iter().map(|(name, ..)| json!({ "url_file": name })));
    webhooks[0]["http_config"] = json!({ "authorization": { "credentials_file": "token" } });
    let config = json!({
        "route": { "receiver": "a", "group_wait": "0s" },
        "receivers": [{ "name": "a", "webhook_configs": webhooks }],
    });
    let mut builder = TocsinBuilder::new(&config.to_string()).file("token", "# old\nhunter2\n");
    for (name, content, _) in &files {
        builder = builder.file(name, content);
    }
    let tocsin = builder.start().await;

    assert_eq!(tocsin.push(&firing(0..1)).await, Ok(200));
    tocsin.wait_for_log(&["assignment.url: not a URL"]).await;
    tocsin.wait_for_log(&["token: the file has several lines", "[invalid-file]"]).await;
    let log = tocsin.log();
    for (name, _, is_wrong) in files {
        let warns = log.lines().any(|line| line.contains(name) && line.contains("[invalid-file]"));
        assert_eq!(warns, is_wrong, "{name}: {log}");
    }
    assert!(!log.contains("hunter2"), "{log}");
}

#[tokio::test]
async fn a_web_config_that_protects_nothing_is_named_at_startup_and_after_a_change() {
    let builder = TocsinBuilder::new(ROUTING).file("web.yml", "");
    let mut tocsin = builder.flag("--web.config.file=web.yml").start().await;
    let warning = "neither TLS nor a user";
    tocsin.wait_for_log(&["web.yml", warning]).await;

    let user = format!("basic_auth_users: {{me: '$2b$04${}'}}", ".".repeat(53));
    for (content, status) in [(user.as_str(), 401), ("", 200)] {
        tocsin.set_file("web.yml", content);
        eventually("the file takes effect", || async {
            let push = tocsin.request(Method::POST, "/api/v1/alerts").body("[]");
            (push.send().await.ok()?.status() == status).then_some(())
        })
        .await;
    }
    tocsin.stop().await;
    assert_eq!(tocsin.log().matches(warning).count(), 2, "{}", tocsin.log());
}

/// Runs a command that must succeed, and returns its stderr.
async fn run(tocsin: &Tocsin, arguments: &[&str]) -> String {
    let output = tocsin.command(arguments).await;
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).expect("UTF-8")
}

async fn silences(tocsin: &Tocsin) -> Vec<Value> {
    serde_json::from_value(tocsin.json("/api/v2/silences").await).expect("a list")
}

#[tokio::test]
async fn imported_silences_are_decoded() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let file = tocsin.directory().join("silences.json");
    let import = json!([{
        "matchers": [{"name": "a", "value": "b", "isRegex": false}],
        "startsAt": "2090-01-01T00:00:00Z", "endsAt": "2091-01-01T00:00:00Z",
        "createdBy": "x", "comment": "Störung",
    }]);
    for encode in ENCODINGS {
        std::fs::write(&file, encode(&import.to_string())).expect("a file");
        run(&tocsin, &["silence", "import", &file.to_string_lossy()]).await;
    }
    let comments: Vec<_> =
        silences(&tocsin).await.iter().map(|one| one["comment"].clone()).collect();
    assert_eq!(comments, ["Störung"; 2]);
}

#[tokio::test]
async fn silence_add_reads_selectors_and_warns_about_mistakes() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let add = ["silence", "add", "-cx", "--end=2090-01-02 03:12 UTC", r#"DiskFull{team="db"}"#];
    assert_eq!(run(&tocsin, &add).await, "");
    let silence = silences(&tocsin).await.remove(0);
    let matcher =
        |index: usize| ["name", "value"].map(|key| silence["matchers"][index][key].clone());
    assert_eq!([matcher(0), matcher(1)], [["alertname", "DiskFull"], ["team", "db"]]);
    assert_eq!(silence["endsAt"], "2090-01-02T03:12:00.000Z");
    assert!(!tocsin.log().contains("may not match"), "{}", tocsin.log());

    for (matchers, fix) in [
        (["a=b", "team==db"], r#"write team="db""#),
        (["a=b", "team=db,env=prod"], "as separate matchers"),
        (["queue=orders", "queue=mail"], r#"write queue=~"orders|mail""#),
    ] {
        let add = ["silence", "add", "-cx", "-d90min", matchers[0], matchers[1]];
        let warning = run(&tocsin, &add).await;
        assert!(warning.starts_with("Warning: ") && warning.contains(fix), "{warning}");
    }
    tocsin.wait_for_log(&["may not match", "orders|mail"]).await;
    assert_eq!(run(&tocsin, &["silence", "add", "-cx", "a=b", "team='db'"]).await, "");
    assert_eq!(silences(&tocsin).await.len(), 5);
    assert!(!tocsin.command(&["alert", "expire", "{}"]).await.status.success());
}
