//! Generates the command line reference from the definition that `--help` uses.

use clap::{Arg, Command};

use super::markdown::{read, root};

const PAGE: &str = "docs/reference/cli.md";
/// Ends the hand-written introduction.
const MARKER: &str = "-->\n";

/// Escapes what Markdown would interpret, except in code spans.
fn escape(text: &str) -> String {
    let parts = text.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => part.replace('\\', "\\\\").replace('<', "\\<").replace('*', "\\*"),
        _ => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join("`")
}

/// Joins the paragraphs of a help text, and restores the period that clap strips.
fn sentences(help: &impl ToString) -> String {
    let text = help.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
    format!("{}.", escape(text.trim_end_matches('.')))
}

fn syntax(argument: &Arg) -> String {
    let value = match argument.get_value_names() {
        Some([name, ..]) => name.to_string(),
        _ => argument.get_id().as_str().to_uppercase(),
    };
    let Some(long) = argument.get_long() else { return format!("`{value}`") };
    let short = argument.get_short().map(|short| format!("`-{short}`, ")).unwrap_or_default();
    if !argument.get_action().takes_values() {
        format!("{short}`--{long}`")
    } else if argument.get_num_args().is_some_and(|range| range.min_values() == 0) {
        format!("{short}`--{long}[={value}]`")
    } else {
        format!("{short}`--{long}={value}`")
    }
}

fn list_item(argument: &Arg) -> String {
    let help = argument.get_long_help().or_else(|| argument.get_help());
    let mut parts = vec![format!("- {}:", syntax(argument))];
    parts.extend(help.map(sentences));
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        let values = values.iter().filter(|value| !value.is_hide_set());
        let values: Vec<_> = values.map(|value| format!("`{}`", value.get_name())).collect();
        if !values.is_empty() && !values.contains(&"`true`".to_owned()) {
            parts.push(format!("One of {}.", values.join(", ")));
        }
        let defaults = argument.get_default_values().iter().filter(|value| !value.is_empty());
        parts.extend(defaults.map(|value| format!("Default: `{}`.", value.to_string_lossy())));
    }
    parts.join(" ")
}

fn visible_arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|argument| !argument.is_hide_set())
}

/// A table of the commands. Their own flags are left to `--help`.
fn commands(server: &Command) -> String {
    let mut rows = vec!["| Command | Purpose |\n|---|---|".to_owned()];
    for command in server.get_subcommands().filter(|command| !command.is_hide_set()) {
        let about = command.get_about().expect("a summary").to_string();
        rows.push(format!("| `{}` | {} |", command.get_name(), escape(&about)));
    }
    rows.join("\n")
}

/// The server's flags, under the headings of `--help`.
fn flags(server: &Command) -> String {
    let mut groups: Vec<(&str, Vec<String>)> = Vec::new();
    for argument in visible_arguments(server) {
        let heading = argument.get_help_heading().expect("a heading");
        match groups.iter_mut().find(|(other, _)| *other == heading) {
            Some((_, items)) => items.push(list_item(argument)),
            None => groups.push((heading, vec![list_item(argument)])),
        }
    }

    let sections =
        groups.iter().map(|(heading, items)| format!("### {heading}\n\n{}", items.join("\n")));
    sections.collect::<Vec<_>>().join("\n\n")
}

#[test]
fn the_cli_reference_is_current() {
    let page = read(PAGE);
    let (introduction, _) = page.split_once(MARKER).expect("the end of the introduction");
    let server = tocsin::command();
    let expected = format!(
        "{introduction}{MARKER}\n## Commands\n\n{}\n\n## Server flags\n\n{}\n",
        commands(&server),
        flags(&server)
    );
    if std::env::var_os("TOCSIN_RENEW_DOCS").is_some() {
        std::fs::write(root().join(PAGE), &expected).expect("a writable page");
    }
    let page = read(PAGE);
    assert!(
        page == expected,
        "{PAGE} is outdated. Run `TOCSIN_RENEW_DOCS=1 cargo test --test it docs::cli`. \
         First difference: {:#?}",
        page.lines().zip(expected.lines()).find(|(old, new)| old != new)
    );
}
