//! Formats silences for output.

use crate::cli::amtool::{Amtool, Output, Table, json_line};
use crate::model::{ACKNOWLEDGEMENT, ApiMatcher, GettableSilence, Matcher, SilenceMatcher, quote};

/// Formats silences as `--output` requests.
pub(super) fn render(
    mut silences: Vec<GettableSilence>,
    amtool: &Amtool,
) -> anyhow::Result<String> {
    if amtool.output == Output::Json {
        return Ok(json_line(&silences)? + "\n");
    }

    silences.sort_by_key(|silence| silence.ends_at.at);
    let mut table;
    if amtool.output == Output::Simple {
        table = Table::new(&["ID", "Matchers", "Ends At", "Created By", "Comment"]);
        for silence in silences {
            let matchers = texts(&silence.matchers).join(" ");
            table.row([
                silence.id.clone(),
                matchers,
                amtool.date(silence.ends_at),
                silence.created_by.clone(),
                comment(&silence),
            ]);
        }
    } else {
        let headings =
            ["ID", "Matchers", "Starts At", "Ends At", "Updated At", "Created By", "Comment"];
        table = Table::new(&headings);
        for silence in silences {
            let matchers = format!("{{{}}}", texts(&silence.matchers).join(","));
            table.row([
                silence.id.clone(),
                matchers,
                amtool.date(silence.starts_at),
                amtool.date(silence.ends_at),
                amtool.date(silence.updated_at),
                silence.created_by.clone(),
                comment(&silence),
            ]);
        }
    }
    Ok(table.text())
}

/// Marks acknowledgements, which suppress only repeat notifications, and silences that do not mute
/// the Alertmanagers.
fn comment(silence: &GettableSilence) -> String {
    let is_acknowledgement = silence.annotations.contains_key(ACKNOWLEDGEMENT);
    match is_acknowledgement.then_some("acknowledgement").or(silence.note.as_deref()) {
        Some(mark) => format!("({mark}) {}", silence.comment).trim_end().to_owned(),
        None => silence.comment.clone(),
    }
}

fn texts(matchers: &[ApiMatcher]) -> Vec<String> {
    matchers.iter().map(text).collect()
}

fn text(matcher: &ApiMatcher) -> String {
    let kind = SilenceMatcher::from(matcher.clone()).kind;
    match Matcher::new(kind, &matcher.name, &matcher.value) {
        Ok(matcher) => matcher.to_string(),
        // A peer may have sent an invalid regex.
        Err(_) => format!("{}{kind}{}", matcher.name, quote(&matcher.value)),
    }
}
