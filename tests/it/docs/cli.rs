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

/// Flags that many commands take. They are listed once, under `title`.
struct Shared {
    title: &'static str,
    items: Vec<String>,
}

impl Shared {
    /// The flags of a command that has none of its own.
    fn of(title: &'static str, root: &Command, path: &[&str]) -> Self {
        let command = path.iter().try_fold(root, |command, name| command.find_subcommand(name));
        let flags = visible_arguments(command.expect("a command")).filter(|it| !it.is_positional());
        Self { title, items: flags.map(list_item).collect() }
    }

    /// A command may override a shared flag, for example with another default.
    fn applies_to(&self, items: &[String]) -> bool {
        let syntax = |item: &str| item.split(": ").next().map(String::from);
        self.items.iter().all(|shared| items.iter().any(|item| syntax(item) == syntax(shared)))
    }
}

/// Appends the paragraphs for `command` and its subcommands. `name` includes the parent commands.
fn describe(command: &Command, name: &str, shared: &[Shared], paragraphs: &mut Vec<String>) {
    paragraphs.push(format!("## {name}"));
    paragraphs.extend(command.get_long_about().or_else(|| command.get_about()).map(sentences));
    let items: Vec<String> = visible_arguments(command).map(list_item).collect();
    let taken = shared.iter().find(|shared| shared.applies_to(&items));
    let mut groups: Vec<(Option<&str>, Vec<String>)> = Vec::new();
    groups.extend(taken.map(|Shared { title, .. }| {
        (None, vec![format!("- [{title}](#{})", title.to_lowercase().replace(' ', "-"))])
    }));
    for (argument, item) in visible_arguments(command).zip(items) {
        if taken.is_some_and(|shared| shared.items.contains(&item)) {
            continue;
        }
        let heading = argument.get_help_heading();
        match groups.iter_mut().find(|(other, _)| *other == heading) {
            Some((_, items)) => items.push(item),
            None => groups.push((heading, vec![item])),
        }
    }
    for (heading, items) in groups {
        paragraphs.extend(heading.map(|heading| format!("### {heading}")));
        paragraphs.push(items.join("\n"));
    }
    for subcommand in command.get_subcommands().filter(|sub| !sub.is_hide_set()) {
        describe(subcommand, &format!("{name} {}", subcommand.get_name()), shared, paragraphs);
    }
}

#[test]
fn the_cli_reference_is_current() {
    let page = read(PAGE);
    let (introduction, _) = page.split_once(MARKER).expect("the end of the introduction");
    let mut paragraphs = Vec::new();
    let command = tocsin::command();
    let shared = [
        Shared::of("Connection flags", &command, &["unack"]),
        Shared::of("amtool flags", &command, &["cluster", "show"]),
    ];
    describe(&command, "tocsin", &shared, &mut paragraphs);
    for Shared { title, items } in &shared {
        paragraphs.extend([format!("## {title}"), items.join("\n")]);
    }
    let expected = format!("{introduction}{MARKER}\n{}\n", paragraphs.join("\n\n"));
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
