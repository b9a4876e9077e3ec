//! Runs the files and commands of the README as a new user would.

use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;

use crate::harness::{Api, Sink, eventually, free_port};

/// The contents of the fenced code blocks in `language`.
fn blocks<'a>(markdown: &'a str, language: &str) -> Vec<&'a str> {
    let fence = format!("\n```{language}\n");
    markdown
        .split(&fence)
        .skip(1)
        .map(|rest| rest.split("```").next().expect("a code block"))
        .collect()
}

/// Builds a command from a line of the README.
fn tocsin(line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
    command
        .args(line.strip_prefix("tocsin ").expect("a command").split_whitespace())
        .kill_on_drop(true);
    command
}

/// For each deployment, writes its files (named in their first lines), starts tocsin and runs the
/// checks. Only addresses and path prefixes are replaced.
#[tokio::test]
async fn every_layout_works() {
    let markdown = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md"))
        .expect("the README");
    let layouts: Vec<&str> =
        markdown.split("\n## ").filter(|section| section.contains("```bash")).collect();
    assert_eq!(layouts.len(), 2);
    for layout in layouts {
        let (root, port) = (tempfile::tempdir().expect("a directory"), free_port());
        let sinks = [Sink::start().await, Sink::start().await];
        let layout = layout
            .replace("/etc/", &format!("{}/etc/", root.path().display()))
            .replace("/var/", &format!("{}/var/", root.path().display()))
            .replace("alertmanager-0:9093", &sinks[0].address().to_string())
            .replace("alertmanager-1:9093", &sinks[1].address().to_string())
            .replace("https://chat.example.org", &format!("http://{}", sinks[0].address()))
            .replace("tocsin queues", "tocsin queues --tocsin.url=http://localhost:9095")
            .replace("localhost:9095", &format!("localhost:{port}"));
        for file in blocks(&layout, "yaml") {
            let path = Path::new(
                file.lines().next().and_then(|line| line.strip_prefix("# ")).expect("a path"),
            );
            std::fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
            std::fs::write(path, file).expect("a file");
        }
        let own = format!("--web.listen-address=127.0.0.1:{port} --cluster.listen-address=");
        let command = format!("{} {own}", blocks(&layout, "bash")[0]);
        let _running = tocsin(&command).stderr(Stdio::null()).spawn().expect("the binary");
        let api = Api::new(port);
        let greeting = eventually(&command, || api.get("/")).await;
        assert!(greeting.starts_with("tocsin: point Prometheus"), "{greeting}");
        let checks =
            layout.lines().find(|line| line.starts_with("*Does it work?*")).expect("a check");
        for check in checks.split('`').skip(1).step_by(2) {
            let output = tocsin(check).output().await.expect("the binary");
            assert!(output.status.success(), "{check}: {output:?}");
        }
        for sink in sinks.iter().filter(|sink| layout.contains(&sink.address().to_string())) {
            sink.wait_for_body(|body| body.to_string().contains("alertname")).await;
        }
    }
}

/// Writes the files in `docs/testing.md` (named in their first lines), runs its command and
/// compares the output.
#[tokio::test]
async fn the_config_test_example_prints_what_the_docs_show() {
    let markdown =
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/testing.md"))
            .expect("the page");
    let directory = tempfile::tempdir().expect("a directory");
    for file in blocks(&markdown, "yaml") {
        let name = file.lines().next().and_then(|line| line.strip_prefix("# ")).expect("a name");
        std::fs::write(directory.path().join(name), file).expect("a file");
    }
    let (command, printed) = blocks(&markdown, "console")[0].split_once('\n').expect("lines");
    let output = tocsin(command.trim_start_matches("$ "))
        .current_dir(&directory)
        .output()
        .await
        .expect("the binary");
    assert_eq!(String::from_utf8_lossy(&output.stdout), printed);
    assert_eq!(output.status.code(), Some(1));
}
