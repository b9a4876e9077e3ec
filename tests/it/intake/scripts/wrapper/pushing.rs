//! Where the alert goes, and what happens if that fails.

use std::process::Stdio;

use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use super::{ROUTING, wrapper};
use crate::harness::{Reply, Sink, Tocsin, TocsinBuilder, in_own_network};

fn configure_amtool(tocsin: &Tocsin, text: &str) {
    std::fs::create_dir_all(tocsin.directory().join(".config/amtool")).expect("a directory");
    tocsin.set_file(".config/amtool/config.yml", text);
}

#[tokio::test]
async fn a_bad_url_does_not_stop_the_job() {
    let tocsin = TocsinBuilder::new(ROUTING).build();
    for code in [0, 3] {
        let job = format!("echo out; exit {code}");
        let mut command = wrapper(&tocsin, &["Export", "sh", "-c", &job]);
        let output = command.env("TOCSIN_URL", "http://me:hunter2@[").output().await.unwrap();

        assert_eq!((output.status.code(), &output.stdout[..]), (Some(code), &b"out\n"[..]));
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(
            errors.contains("could not push Export") && !errors.contains("hunter2"),
            "{errors}"
        );
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn the_output_and_status_are_passed_on_while_tocsin_is_down() {
    let tocsin = TocsinBuilder::new(ROUTING).build();
    let check = async |code: i32, url: String| {
        let job = format!("echo out; exit {code}");
        let mut command = wrapper(&tocsin, &["Export", "sh", "-c", &job]);
        let output = command.env("TOCSIN_URL", &url).output().await.expect("the wrapper");

        assert_eq!((output.status.code(), &output.stdout[..]), (Some(code), &b"out\n"[..]));
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(errors.contains("could not push Export") && errors.contains(&url), "{errors}");
    };
    tokio::join!(check(0, tocsin.url("")), check(3, format!("unix:{}", tocsin.socket().display())));
}

#[tokio::test]
async fn the_push_is_retried_until_tocsin_is_back_despite_a_signal() {
    let mut tocsin = TocsinBuilder::new(ROUTING).start().await;
    let socket = format!("unix:{}", tocsin.socket().display());
    for (name, url) in [("Port", tocsin.url("")), ("Socket", socket)] {
        tocsin.stop().await;
        let mut command = wrapper(&tocsin, &[name, "false"]);
        command.env("TOCSIN_URL", url).stderr(Stdio::piped()).process_group(0);
        let mut job = command.spawn().unwrap();
        let mut errors = BufReader::new(job.stderr.take().expect("a pipe")).lines();
        let warning = errors.next_line().await.unwrap().expect("a warning");
        assert!(warning.contains("retrying"), "{warning}");
        let group = format!("-{}", job.id().expect("a process"));
        let signal = Command::new("kill").args(["-TERM", "--", &group]).status().await;
        assert!(signal.expect("kill").success());

        tocsin.start().await;
        assert_eq!(errors.next_line().await.unwrap(), None);
    }
    assert_eq!(tocsin.firing("alertname").await, ["Port", "Socket"]);
}

#[tokio::test]
async fn a_503_is_retried_even_on_a_full_disk_and_a_rejection_is_not() {
    let (tocsin, server) = (TocsinBuilder::new(ROUTING).build(), Sink::start().await);
    let is_first = std::cell::Cell::new(true);
    server.set_handler(move |request| {
        Reply::Status(if !request.alerts().is_empty() && is_first.take() { 503 } else { 400 })
    });

    let full = std::fs::File::options().write(true).open("/dev/full").expect("a device");
    let mut command = wrapper(&tocsin, &["Export", "false"]);
    command.env("TOCSIN_URL", format!("http://{}", server.address())).stderr(full);
    assert_eq!(command.status().await.unwrap().code(), Some(1));
    assert_eq!(server.count(), 2);
}

#[tokio::test]
async fn a_broken_amtool_file_costs_no_alert() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    configure_amtool(&tocsin, "- not a map");

    let output = wrapper(&tocsin, &["Export", "false"]).output().await.expect("the wrapper");
    assert!(output.stderr.is_empty(), "{output:?}");
    assert_eq!(tocsin.firing("alertname").await, ["Export"]);
}

#[tokio::test]
async fn amtools_credentials_are_tried_after_a_rejection() {
    let hash = bcrypt::hash("hunter2", 4).expect("a hash");
    let mut tocsin = TocsinBuilder::new(ROUTING)
        .file("web.yml", format!("basic_auth_users: {{me: '{hash}'}}"))
        .file("client.yml", "basic_auth: {username: me, password: hunter2}")
        .flag("--web.config.file=web.yml")
        .build();
    tocsin.spawn();
    tocsin.wait_for_log(&["Server is ready to receive alerts."]).await;
    let file = tocsin.directory().join("client.yml");
    configure_amtool(&tocsin, &format!("http.config.file: {}", file.display()));

    let output = wrapper(&tocsin, &["Export", "false"]).output().await.expect("the wrapper");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(errors.contains("401") && errors.contains("pushed Export"), "{errors}");

    let mut command = wrapper(&tocsin, &["Export", "false"]);
    let output = command.env("TOCSIN_HTTP_CONFIG_FILE", file).output().await.expect("the wrapper");
    assert!(output.stderr.is_empty(), "{output:?}");
}

#[tokio::test]
#[ignore = "needs root"]
async fn amtools_url_is_only_the_second_choice() {
    in_own_network(module_path!(), "amtools_url_is_only_the_second_choice", async {
        let alertmanager = Sink::start().await;
        let sidecar = Sink::start_at(([127, 0, 0, 1], 9095).into()).await;
        let home = TocsinBuilder::new(ROUTING).build();
        configure_amtool(&home, &format!("alertmanager.url: http://{}", alertmanager.address()));
        let mut command = wrapper(&home, &["Export", "false"]);
        command.env_remove("TOCSIN_URL");

        assert!(command.output().await.expect("the wrapper").stderr.is_empty());
        assert_eq!((sidecar.count(), alertmanager.count()), (1, 0));

        sidecar.set_reply(Reply::Status(404));
        let errors = command.output().await.expect("the wrapper").stderr;
        assert!(String::from_utf8_lossy(&errors).contains("with amtool's configuration instead"));
        assert_eq!(alertmanager.accepted_labels("alertname"), ["Export"]);
    })
    .await;
}
