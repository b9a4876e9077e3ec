//! API v1 and v2 accept the same pushes.

use reqwest::Method;

use super::{FORM, PATHS, ROUTING, post};
use crate::harness::{TocsinBuilder, firing};

/// One body per line. Each `&` becomes a label with the push's number.
const ACCEPTED: &str = r#"{"labels":{&}}
[{"labels":{&},"generatorURL":"web1.example.org"}]
[{"labels":{&},"generatorURL":"http://${HOSTNAME}/logs"}]
[{"labels": {&}, "generatorURL": "http://web1/disk/95%"}]
[{"labels":{&,"host.name":"web1"},"annotations":{"runbook-url":"none"}}]
[{"labels":{&},"startsAt":"2001-01-01"}]
[{"labels":{&},"startsAt":"2001-01-01T00:00Z"}]
[{"labels":{&},"startsAt":"2001-01-01 00:00:00"}]
[{"labels":{&},"startsAt":"2001-01-01T00:00:00+0200"}]"#;

#[tokio::test]
async fn a_sloppy_push_fires_without_its_unusable_link() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let mut count = 0;
    for path in PATHS {
        for line in ACCEPTED.lines() {
            for headers in [&[FORM][..], &[]] {
                count += 1;
                let body = line.replace('&', &format!(r#""n":"{count}""#));
                assert_eq!(post(&tocsin, path, headers, &body).await.0, 200, "{path} {body}");
            }
        }
    }

    assert_eq!(tocsin.firing("n").await.len(), count);
    for alert in tocsin.json("/api/v2/alerts").await.as_array().expect("a list") {
        assert_eq!(alert.get("generatorURL"), None);
    }
}

#[tokio::test]
async fn an_alert_without_labels_costs_no_other() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    for (api, status, error) in [
        ("v1", 400, "at least one label pair required"),
        ("v2", 422, "1.labels in body is required"),
    ] {
        let body = format!(r#"[{{"labels":{{"n":"{api}"}}}},{{"labels":null}}]"#);
        let response = post(&tocsin, &format!("/api/{api}/alerts"), &[], &body).await;
        assert!(response.0 == status && response.1.contains(error), "{response:?}");
    }
    assert_eq!(tocsin.firing("n").await, ["v1", "v2"]);
}

#[tokio::test]
async fn an_invalid_or_dropped_alert_costs_none_before_or_after_it() {
    let config = "alerting:
  alertmanagers: [{file_sd_configs: [{files: [none.json]}]}]
  alert_relabel_configs: [{source_labels: [drop], regex: .+, action: drop}]";
    let tocsin = TocsinBuilder::new(config).start().await;
    let mut count = 0;
    for bad in [
        "{}",
        r#"{"labels":null}"#,
        r#"{"labels":{}}"#,
        r#"{"labels":{"n":"0"},"startsAt":"2002-01-01","endsAt":"2001-01-01"}"#,
        r#"{"labels":{"n":"0","drop":"yes"}}"#,
    ] {
        // Each `&` becomes another alert.
        for pattern in ["[BAD,&]", "[&,BAD,&]", "&\nBAD\n&"] {
            let mut body = pattern.replace("BAD", bad);
            while body.contains('&') {
                count += 1;
                body = body.replacen('&', &format!(r#"{{"labels":{{"n":"{count}"}}}}"#), 1);
            }

            post(&tocsin, "/api/v2/alerts", &[], &body).await;
            assert_eq!(tocsin.firing("n").await.len(), count, "{body}");
        }
    }
}

#[tokio::test]
async fn a_body_with_several_values_is_read_whole_or_rejected() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).start().await;
    let mut number = 0;
    for path in &PATHS[..2] {
        // Each `&` becomes another alert.
        for (pattern, status, kept) in [
            ("&\n&\n&\n", 200, 3),
            ("\u{feff} &\r\n&&", 200, 3),
            (r#"&{"labels":{"a":"\ud800"}}&"#, 200, 2),
            ("&'", 200, 1),
            ("&\"", 200, 1),
            ("&}", 200, 1),
            ("&\n&,", 200, 2),
            ("[&]&", 200, 2),
            ("&[&]", 200, 2),
            ("[&,&]\n[]\nnull\n[&]\n", 200, 3),
            ("&,&", 400, 0),
            ("[&],[&]", 400, 0),
            ("&{}{", 400, 0),
            ("&\n&\n{\"labels\":1}\n&", 400, 0),
        ] {
            let mut body = pattern.to_owned();
            while body.contains('&') {
                number += 1;
                body = body.replacen('&', &format!(r#"{{"labels":{{"n":"{number}"}}}}"#), 1);
            }

            let before = tocsin.firing("n").await.len();
            assert_eq!(post(&tocsin, path, &[], &body).await.0, status, "{path} {body}");
            assert_eq!(tocsin.firing("n").await.len() - before, kept, "{path} {body}");
        }
    }

    assert_eq!(tocsin.metric("tocsin_pushes_rejected_total", &[]).await, Some(8.0));
    let check = tocsin.json("/api/v1/check").await.to_string();
    assert!(check.contains("at line 3"), "{check}");
}

#[tokio::test]
async fn a_rejection_names_the_field_and_the_check_names_the_alert() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).start().await;
    for path in &PATHS[..2] {
        for (name, body, error) in [
            ("Number", r#"[{"labels":{&,"exit_code":2}}]"#, "exit_code"),
            ("Lines", r#"{"labels":{&},"annotations":{"stderr":["a"]}}"#, "stderr"),
            ("Epoch", r#"[{"labels":{&},"endsAt":1800000000}]"#, "endsAt"),
            ("East", r#"[{"labels":{&},"startsAt":"2100-01-01"}]"#, "is in the future"),
        ] {
            let body = body.replace('&', &format!(r#""alertname":"{name}""#));
            let response = post(&tocsin, path, &[], &body).await;
            assert!(response.0 == 400 && response.1.contains(error), "{response:?}");

            let check = tocsin.json("/api/v1/check").await.to_string();
            assert!(check.contains(name) && check.contains(error), "{check}");
        }
    }
}

#[tokio::test]
async fn only_an_allowed_site_can_push() {
    let allowed = "http://allowed.example";
    let flag = format!("--web.cors.origin={allowed}");
    let tocsin = TocsinBuilder::new(ROUTING).flag(flag).start().await;
    let body = firing(0..1).to_string();

    // A browser sends these without a preflight.
    let (text, other) = (("content-type", "text/plain"), ("origin", "http://other.example"));
    for headers in [
        &[other][..],
        &[FORM, ("origin", "null")],
        &[text, ("sec-fetch-site", "cross-site")],
        &[text, other, ("x-forwarded-for", "10.0.0.1")],
        &[text, other, ("host", "other.example")],
    ] {
        for path in PATHS {
            assert_eq!(post(&tocsin, path, headers, &body).await.0, 403, "{path} {headers:?}");
        }
    }
    assert_eq!(tocsin.firing("n").await, [""; 0]);

    for (path, success) in [("/api/v1/alerts", r#"{"status":"success"}"#), ("/api/v2/alerts", "")] {
        for origin in [other.1, allowed] {
            let preflight = tocsin.request(Method::OPTIONS, path).header("origin", origin);
            let preflight = preflight.header("access-control-request-method", "POST");
            let response = preflight.send().await.expect("a response");
            let is_allowed = response.headers().contains_key("access-control-allow-origin");
            assert_eq!(is_allowed, origin == allowed);
        }
        assert_eq!(post(&tocsin, path, &[("origin", allowed)], &body).await, (200, success.into()));
    }
    assert_eq!(tocsin.firing("n").await, ["0"]);
}
