//! The recipe is the same wherever it appears, and survives being pasted into systemd.

use std::process::Command;

use regex::Regex;

use super::markdown::{Page, read, section};

/// The flags of the first server command in `text`, as they are written.
fn flags_in(text: &str) -> String {
    let text = text.replace("\\\n", " ");
    let command = text.lines().find_map(|line| line.trim().strip_prefix("tocsin --"));
    let words: Vec<_> = command.expect("a server command").split_whitespace().collect();
    format!("--{}", words.join(" "))
}

/// The lines of YAML that are neither blank nor a comment.
fn settings(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.is_empty() && !line.trim_start().starts_with('#'))
}

/// What the sections add to the service's `tocsin.yml`.
fn additions(sections: &[&str]) -> String {
    let blocks = sections.iter().flat_map(|section| Page::section(section).blocks);
    let texts = blocks.map(|block| block.text);
    texts.filter(|text| text.starts_with("# /etc/tocsin/tocsin.yml, additions")).collect()
}

/// The flags that the installation and the backup's recipe give the service, as on a command line.
fn service_recipe() -> String {
    let added = additions(&[
        "docs/setup.md#2-connect-a-switch",
        "docs/setup.md#5-send-prometheuss-alerts",
        "docs/setup.md#9-name-your-pagers",
        "docs/setup.md#11-add-a-backup",
    ]);
    let flags = settings(&added).filter_map(|line| match line.strip_prefix("  ")?.trim() {
        item if let Some(file) = item.strip_prefix("- ") => {
            Some(format!("--config.file=/etc/tocsin/{file}"))
        }
        key => {
            let (name, value) = key.split_once(": ")?;
            let directory = if name.ends_with("file") { "/etc/tocsin/" } else { "" };
            Some(format!("--{name}={directory}{}", value.trim_matches(['[', ']'])))
        }
    });
    let variables = read("packaging/templates/default");
    Vec::from_iter(flags.chain(settings(&variables).map(str::to_owned))).join(" ")
}

#[test]
fn each_step_uncomments_lines_of_the_installed_file_and_together_they_finish_it() {
    let added = additions(&["docs/setup.md"]);
    let mut file = read("packaging/templates/tocsin.yml");
    for line in settings(&added) {
        let text = line.trim_start();
        file = file.replace(&line.replace(text, &format!("# {text}")), line);
        assert!(file.lines().any(|it| it == line), "the installed file lacks {line}");
    }

    // The setup of 0.15.0 had no password.
    let moved = file.replace("  web.config.file: web.yml\n", "");
    for (section, file) in [
        ("docs/setup.md#the-finished-file", file),
        ("CHANGELOG.md#move-the-flags-into-tocsinyml", moved),
    ] {
        let finished = &Page::section(section).blocks[0].text;
        assert_eq!(
            Vec::from_iter(settings(finished)),
            Vec::from_iter(settings(&file)),
            "{section}"
        );
    }
}

#[test]
fn the_short_help_and_the_service_have_the_flags_of_the_readme() {
    let readme = read("README.md");
    let (_, steps) = readme.split_once("## Page a backup").expect("the recipe");
    let recipe = flags_in(steps);
    let help = read("src/cli/help.rs").replace(r"\\", r"\");
    let (_, steps) = help.split_once("Page a backup").expect("the recipe");
    assert_eq!(flags_in(steps), recipe);

    let service = service_recipe();
    for flag in recipe.replace("=fallback.yml", "=/etc/tocsin/fallback.yml").split(' ') {
        assert!(service.contains(flag), "the service's recipe lacks {flag}");
    }
}

#[test]
fn the_help_and_the_readme_start_with_the_demo() {
    assert_eq!(Page::read("README.md").blocks[1].text, "cargo demo\n");
    assert!(read("src/cli/help.rs").contains("Start with `tocsin demo`."));
}

#[test]
fn every_example_has_the_flags_of_the_permanent_recipe() {
    let recipe = service_recipe();

    // Each platform has its own addresses.
    let words = recipe.split(['"', ' ', '\n']);
    let flags: Vec<_> =
        words.filter(|word| word.starts_with("--") && !word.contains("url=")).collect();
    assert!(flags.contains(&"--delivery.pagers=pagerduty"), "{flags:?}");
    for file in [
        "compose/compose.yml",
        "kube-prometheus-stack.values.yml",
        "kubernetes-sidecar.yml",
        "prometheus-chart.values.yml",
        "prometheus-operator.yml",
    ] {
        let example = read(format!("examples/{file}"));
        for flag in &flags {
            let has_flag = example.lines().any(|line| line.trim() == format!("- {flag}"));
            assert!(has_flag, "{file} lacks {flag}");
        }
    }
}

/// With Prometheus's default timeout, a hung tocsin delays the Alertmanagers' alerts. A grace
/// changes what the Alertmanagers send.
#[test]
fn every_recipe_has_a_short_timeout_and_no_grace() {
    let entry = Regex::new(r#"targets: \["[\w.]+:9095"\].*\n +timeout: 2s"#).expect("a regex");
    for file in [
        "docs/install.md",
        "docs/setup.md",
        "examples/compose/prometheus/prometheus.yml",
        "examples/kube-prometheus-stack.values.yml",
        "examples/kubernetes-sidecar.yml",
        "examples/prometheus-chart.values.yml",
        "examples/prometheus-operator.yml",
        "examples/prometheus.yml",
    ] {
        let text = section(file);
        assert!(entry.is_match(&text), "{file} lacks tocsin's own entry with a timeout");
        assert!(!text.contains("--alerts.timeout-grace="), "{file} sets a grace");
    }
}

/// The value of `ARGS="flags"` in an environment file. systemd's generator for `environment.d` has
/// the parser of `EnvironmentFile=`, and needs no running service manager.
fn parsed_by_systemd(flags: &str) -> String {
    let home = tempfile::tempdir().expect("a directory");
    let directory = home.path().join("environment.d");
    std::fs::create_dir(&directory).expect("a directory");
    std::fs::write(directory.join("tocsin.conf"), format!("ARGS=\"{flags}\"\n")).expect("a file");
    let output = Command::new(
        "/usr/lib/systemd/user-environment-generators/30-systemd-environment-d-generator",
    )
    .env("XDG_CONFIG_HOME", home.path())
    .output()
    .expect("systemd's generator");
    let stdout = String::from_utf8(output.stdout).expect("UTF-8");
    stdout.lines().find_map(|line| line.strip_prefix("ARGS=")).expect("ARGS").to_owned()
}

#[test]
#[ignore = "needs systemd"]
fn the_flags_of_the_guides_work_in_the_environment_file() {
    // systemd keeps the second of these quotes, which is why no recipe has any.
    let quoted = r#"--config.file=a --delivery.must-page='severity="critical"'"#;
    assert_ne!(parsed_by_systemd(quoted), format!("\"{quoted}\""));

    for page in ["README.md", "docs/backup/how-it-works.md", "docs/backup/other-setups.md"] {
        let blocks = Page::read(page).blocks;
        let commands: Vec<_> =
            blocks.iter().filter(|block| block.text.starts_with("tocsin --")).collect();
        assert!(!commands.is_empty(), "{page} has no server command");
        for command in commands {
            let flags = flags_in(&command.text);
            // Without quotes and backslashes, ExecStart splits $ARGS at spaces, as a shell does.
            assert!(!flags.contains(['\'', '"', '\\']), "{page}: {flags}");
            assert_eq!(parsed_by_systemd(&flags), format!("\"{flags}\""), "{page}");
        }
    }
}
