//! The example rule engines, on a socket that requires a login.

use std::path::Path;

use reqwest::Method;
use tokio::process::Command;

use crate::harness::{Tocsin, TocsinBuilder, eventually};

/// It has characters that are special in a URL.
const PASSWORD: &str = "a:b@c/%41 ü";

async fn start() -> Tocsin {
    let hash = bcrypt::hash(PASSWORD, 4).expect("a hash");
    let mut tocsin = TocsinBuilder::forwarding_to(&[])
        .file("web.yml", format!("basic_auth_users: {{me: '{hash}'}}"))
        .file("password", format!("{PASSWORD}\n"))
        .flag("--web.config.file=web.yml")
        .build();
    tocsin.spawn();
    tocsin.wait_for_log(&["Server is ready to receive alerts."]).await;
    tocsin
}

async fn wait_for_alert(tocsin: &Tocsin, engine: &mut Command, name: &str) {
    let _engine = engine.current_dir(tocsin.directory()).kill_on_drop(true).spawn().expect("it");
    eventually(name, || async {
        let request =
            tocsin.request(Method::GET, "/api/v2/alerts").basic_auth("me", Some(PASSWORD));
        request.send().await.ok()?.text().await.ok()?.contains(name).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs python3"]
async fn the_python_rule_engine_sends_a_password() {
    let tocsin = start().await;
    let mut engine = Command::new("python3");
    engine.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/rule_engine.py"));
    engine.arg(tocsin.socket()).arg(".");
    engine.env("TOCSIN_USER", "me").env("TOCSIN_PASSWORD_FILE", "password");
    wait_for_alert(&tocsin, &mut engine, "Watchdog").await;
}

#[tokio::test]
#[ignore = "needs `cargo build --example rule_engine`"]
async fn the_rust_rule_engine_sends_a_password() {
    let tocsin = start().await;
    let program = Path::new(env!("CARGO_BIN_EXE_tocsin")).with_file_name("examples/rule_engine");
    let mut engine = Command::new(program);
    engine.args(["--user=me", "--password-file=password", "--interval=200ms", "--socket"]);
    wait_for_alert(&tocsin, engine.arg(tocsin.socket()), "DiskAlmostFull").await;
}
