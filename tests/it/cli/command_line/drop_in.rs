//! tocsin in Alertmanager's place: its flags, URLs, program names and state files.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;
use std::process::Output;

use reqwest::Method;
use reqwest::redirect::Policy;
use tokio::process::Command;

use crate::harness::{Api, DEADLINE, TocsinBuilder, eventually, firing, free_port, plain_client};

const CONFIG: &str = "route: {receiver: team}\nreceivers: [{name: team}]\n";

#[tokio::test]
async fn flag_values_that_alertmanager_accepts_are_accepted() {
    let flags = [
        "--web.config.file=",
        "--web.external-url=",
        "--cluster.tls-config=",
        "--web.get-concurrency=-1",
        "--web.timeout=-1s",
        "--silences.max-silences=-1",
        "--silences.max-silence-size-bytes=-1",
        "--auto-gomemlimit",
        "--auto-gomemlimit.refresh-interval=1m",
        "--enable-feature=muted-alerts-in-nflog",
        "--api.connect.unary-concurrency=-1",
        "--api.connect.stream-concurrency=8",
        "--api.connect.unary-timeout=-1s",
        "--api.connect.stream-idle-timeout=0",
        "--api.connect.stream-lifetime=1.5h",
        "--api.connect.read-max-bytes=4194304",
        "--api.connect.send-max-bytes=0",
        "--api.connect.max-request-body-bytes=4194304",
    ];
    let port = free_port();
    let builder = TocsinBuilder::new(CONFIG)
        .flag(format!("--cluster.listen-address=[127.0.0.1]:{port}"))
        .flag(format!("--cluster.advertise-address=[127.0.0.1]:{port}"));
    let tocsin = flags.into_iter().fold(builder, TocsinBuilder::flag).start().await;
    let status = tocsin.json("/api/v2/status").await;
    assert_eq!(status["cluster"]["peers"][0]["address"], format!("127.0.0.1:{port}"));
}

#[tokio::test]
async fn the_root_and_repeated_slashes_redirect() {
    let tocsin = TocsinBuilder::new(CONFIG).route_prefix("/am").start().await;
    let client = plain_client().redirect(Policy::none()).build().expect("a client");
    let root = Api::with_client(client, format!("http://127.0.0.1:{}", tocsin.port()));
    for (method, path, status, location) in [
        (Method::GET, "/", 302, Some("/am")),
        (Method::GET, "/am//api/v2/alerts?active=true", 301, Some("/am/api/v2/alerts?active=true")),
        (Method::POST, "//am/api/v2/silences", 308, Some("/am/api/v2/silences")),
        (Method::GET, "//example.org/", 404, None),
        (Method::GET, "/api/v2/alerts", 404, None),
    ] {
        let response = root.request(method, path).send().await.expect("a response");
        let found = response.headers().get("location").map(|value| value.to_str().expect("ASCII"));
        assert_eq!((response.status().as_u16(), found), (status, location), "{path}");
    }
    // A client that follows redirects gets through, like the kubelet.
    let following = Api::new(tocsin.port());
    assert_eq!(following.request(Method::GET, "/").send().await.expect("a response").status(), 200);

    let push = root.request(Method::POST, "//am//api/v2/alerts").json(&firing(0..1));
    assert_eq!(push.send().await.expect("a response").status(), 200);
    assert_eq!(tocsin.firing("n").await, ["0"]);
}

fn named(name: &str, directory: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
    command.arg0(format!("/bin/{name}")).current_dir(directory).kill_on_drop(true);
    command
}

#[tokio::test]
async fn alertmanagers_program_names_have_their_defaults() {
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("alertmanager.yml"), CONFIG).expect("a file");
    let port = free_port();
    let flags =
        [format!("--web.listen-address=127.0.0.1:{port}"), "--cluster.listen-address=".into()];
    let amtool = async |arguments: &[String]| -> Output {
        let output = named("amtool", directory.path()).args(arguments).output();
        tokio::time::timeout(DEADLINE, output).await.expect("an exit").expect("the binary")
    };
    let output = amtool(&flags).await;
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && errors.contains("requires a subcommand"), "{errors}");

    let _server = named("alertmanager", directory.path())
        .args(&flags)
        .arg("--log.level=error")
        .spawn()
        .expect("the binary");
    eventually("the server is ready", || async { Api::new(port).get("/-/ready").await }).await;
    let url = format!("--alertmanager.url=http://127.0.0.1:{port}");
    let output = amtool(&[url, "config".into()]).await;
    assert!(String::from_utf8_lossy(&output.stdout).contains("receiver: team"), "{output:?}");
}

#[tokio::test]
#[ignore = "needs root"]
async fn state_files_stay_readable_for_alertmanagers_user() {
    const NOBODY: u32 = 65534;
    let builder = TocsinBuilder::new(CONFIG);
    let data = builder.directory().join("data");
    let (old, new) = (data.join("silences"), data.join("nflog"));
    std::fs::create_dir(&data).expect("a directory");
    std::fs::write(&old, "").expect("a file");
    std::fs::set_permissions(&old, std::fs::Permissions::from_mode(0o640)).expect("a mode");
    chown(&data, Some(NOBODY), Some(NOBODY)).expect("an owner");
    chown(&old, Some(1000), Some(2000)).expect("an owner");
    let before = old.metadata().expect("a file").ino();
    let mut tocsin = builder.start().await;
    assert_eq!(tocsin.stop().await, Some(0));
    let access = |path: &Path| {
        let file = path.metadata().expect("a file");
        (file.uid(), file.gid(), file.mode() & 0o777)
    };
    assert_ne!(old.metadata().expect("a file").ino(), before, "the file was replaced");
    assert_eq!(access(&old), (1000, 2000, 0o640));
    assert_eq!(access(&new), (NOBODY, NOBODY, 0o600));
}
