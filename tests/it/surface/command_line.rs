//! Commands, flags, defaults and allowed values, as `--help` shows them.

use regex::Regex;

use super::{Facts, fixtures, run};

pub(super) async fn facts() -> Facts {
    let mut facts = Facts::new();
    let mut commands = vec!["tocsin".to_owned()];
    while let Some(command) = commands.pop() {
        let arguments = format!("{} --help", command.trim_start_matches("tocsin"));
        let output = run(&fixtures(), &arguments).await;
        assert!(output.status.success(), "{command} --help: {output:?}");
        let help = String::from_utf8(output.stdout).expect("UTF-8");
        commands.extend(subcommands(&help).map(|name| format!("{command} {name}")));
        add_flags(&mut facts, &command, &help);
        facts.insert(format!("command {command}"));
    }
    facts
}

fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    let sections = help.split("\n\n").filter(|section| section.starts_with("Commands"));
    sections
        .flat_map(str::lines)
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next())
        .filter(|name| !["", "help"].contains(name))
}

fn add_flags(facts: &mut Facts, command: &str, help: &str) {
    let regex = |pattern| Regex::new(pattern).expect("a regex");
    let flag = regex(r"(?m)^  (?:(-\w), |    )(--[\w.-]+)( <|\[=<)?");
    let (default, values) = (regex(r"\[default: (.*?)\]"), regex(r"\[possible values: (.*?)\]"));
    let described_value = regex(r"(?m)^ {10}- ([\w-]+)");
    for (head, description) in flag.captures_iter(help).zip(flag.split(help).skip(1)) {
        let long = &head[2];
        let form = match head.get(3).map(|value| value.as_str()) {
            None => "",
            Some(" <") => " VALUE",
            Some(_) => "[=VALUE]",
        };
        facts.insert(format!("flag {command} {long}{form}"));
        facts.extend(
            head.get(1).map(|short| format!("flag {command} {} is {long}", short.as_str())),
        );
        let unwrapped = description.split_whitespace().collect::<Vec<_>>().join(" ");
        facts.extend(
            default
                .captures(&unwrapped)
                .map(|found| format!("default {command} {long}={}", &found[1])),
        );
        let lists =
            values.captures_iter(&unwrapped).chain(described_value.captures_iter(description));
        for list in lists {
            facts
                .extend(list[1].split(", ").map(|value| format!("value {command} {long}={value}")));
        }
    }
}
