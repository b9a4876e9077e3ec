//! Where the alert goes, and what happens if that fails.

use std::process::Stdio;

use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use super::{ROUTING, wrapper};
use crate::harness::{MockServer, Reply, Sink, TocsinBuilder, in_own_network, ok, shell};

/// The result goes to the spool, so the test must not see the host's.
#[tokio::test]
#[ignore = "needs root"]
async fn a_bad_url_does_not_stop_the_job() {
    in_own_network(module_path!(), "a_bad_url_does_not_stop_the_job", run_with_a_bad_url()).await;
}

async fn run_with_a_bad_url() {
    shell("mount -t tmpfs none /var/spool").await;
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
async fn the_push_has_the_credentials_of_the_named_file() {
    let hash = bcrypt::hash("hunter2", 4).expect("a hash");
    let mut tocsin = TocsinBuilder::new(ROUTING)
        .file("web.yml", format!("basic_auth_users: {{me: '{hash}'}}"))
        .file("client.yml", "basic_auth: {username: me, password: hunter2}")
        .flag("--web.config.file=web.yml")
        .build();
    tocsin.spawn();
    tocsin.wait_for_log(&["Server is ready to receive alerts."]).await;
    let file = tocsin.directory().join("client.yml");

    let output = wrapper(&tocsin, &["Export", "false"]).output().await.expect("the wrapper");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(errors.contains("401"), "{errors}");

    let mut command = wrapper(&tocsin, &["Export", "false"]);
    let output = command.env("TOCSIN_HTTP_CONFIG_FILE", &file).output().await.expect("the wrapper");
    assert!(output.stderr.is_empty(), "{output:?}");

    // They are for the server in TOCSIN_URL.
    let other = MockServer::start(|_| ok("")).await;
    let url = format!("--tocsin.url=http://{}", other.address());
    let mut command = wrapper(&tocsin, &[&url, "Export", "false"]);
    command.env("TOCSIN_HTTP_CONFIG_FILE", file).output().await.expect("the wrapper");
    assert_eq!(other.requests()[0].header("authorization"), "");
}

#[tokio::test]
async fn the_url_can_be_a_flag_before_the_name() {
    let (tocsin, unused) = (TocsinBuilder::new(ROUTING).start().await, Sink::start().await);
    let url = tocsin.url("");
    for line in [
        format!("tocsin alert-on-failure --tocsin.url={url} A --"),
        format!("tocsin alert-on-failure --include-stderr --tocsin.url {url} B team=db"),
        format!("{} --tocsin.url={url} C --", super::SHIM),
    ] {
        let mut command = super::job_command(&tocsin, "sh");
        command.args(["-c", &format!("{line} sh -c 'echo $0; exit 3' --tocsin.url=own")]);
        command.env("TOCSIN_URL", format!("http://{}", unused.address()));
        let output = command.output().await.expect("a shell");
        assert_eq!(
            (output.status.code(), &output.stdout[..]),
            (Some(3), &b"--tocsin.url=own\n"[..])
        );
    }
    assert_eq!(tocsin.firing("alertname").await, ["A", "B", "C"]);
}

#[tokio::test]
async fn an_unknown_flag_fires_the_alert_and_runs_nothing() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    for line in [
        "--password=hunter2 A team=db -- echo ran",
        "--password hunter2 B team=db -- echo ran",
        "-v echo team=db echo ran",
    ] {
        let output = super::run(&tocsin, &Vec::from_iter(line.split(' '))).await;
        assert_eq!((output.status.code(), &output.stdout[..]), (Some(2), &b""[..]), "{line}");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(errors.contains("unknown flag -") && !errors.contains("hunter2"), "{errors}");
    }
    assert_eq!(tocsin.firing("alertname").await, ["A", "B", "echo"]);
    assert_eq!(tocsin.firing("team").await, ["db"; 3]);
}

#[tokio::test]
#[ignore = "needs root"]
async fn amtools_configuration_is_not_read() {
    in_own_network(module_path!(), "amtools_configuration_is_not_read", async {
        shell("mount -t tmpfs none /var/spool").await;
        let alertmanager = Sink::start().await;
        let sidecar = Sink::start_at(([127, 0, 0, 1], 9095).into()).await;
        sidecar.set_reply(Reply::Status(404));

        let home = TocsinBuilder::new(ROUTING).build();
        std::fs::create_dir_all(home.directory().join(".config/amtool")).expect("a directory");
        let config = format!("alertmanager.url: http://{}", alertmanager.address());
        home.set_file(".config/amtool/config.yml", &config);

        let mut command = wrapper(&home, &["Export", "false"]);
        command.env_remove("TOCSIN_URL").output().await.expect("the wrapper");
        assert_eq!((sidecar.count(), alertmanager.count()), (1, 0));
    })
    .await;
}
