//! The web UI's requests as they arrive through a reverse proxy over plain HTTP.

use reqwest::Method;
use serde_json::json;

use crate::harness::{TocsinBuilder, ago};

const OWN: (&str, &str) = ("origin", "http://ops.example.net:8000");
const OTHER: (&str, &str) = ("origin", "http://wiki.example.net:8000");
const FORWARDED: (&str, &str) = ("x-forwarded-for", "127.0.0.1");

#[tokio::test]
async fn the_external_origin_can_silence_unless_the_ui_is_read_only() {
    let silence = json!({
        "matchers": [{ "name": "job", "value": "backup", "isRegex": false }],
        "startsAt": ago(0), "endsAt": ago(-600), "createdBy": "me", "comment": "",
    });
    for (mode, from_ui) in [("full", 200), ("read-only", 403)] {
        let tocsin = TocsinBuilder::new("route: {receiver: a}\nreceivers: [{name: a}]\n")
            .flag("--web.external-url=http://ops.example.net:8000/alerts/")
            .flag("--web.route-prefix=/")
            .flag(format!("--web.page={mode}"))
            .start()
            .await;
        for (headers, status) in [
            // The proxy replaces `Host`, drops its port, or keeps it.
            (&[OWN][..], from_ui),
            (&[OWN, ("host", "ops.example.net")], from_ui),
            (&[OWN, ("host", "ops.example.net:8000")], from_ui),
            (&[OWN, FORWARDED], from_ui),
            // The proxy has a second name.
            (&[OTHER, FORWARDED], from_ui),
            // Another site, and amtool.
            (&[OTHER], 403),
            (&[FORWARDED], 200),
        ] {
            let request = tocsin.request(Method::POST, "/api/v2/silences").json(&silence);
            let request = headers
                .iter()
                .fold(request, |request, (name, value)| request.header(*name, *value));
            let response = request.send().await.expect("a response");
            assert_eq!(response.status(), status, "{mode} {headers:?}");
        }
    }
}
