//! `tocsin silence add`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use serde::Deserialize;

use super::end_after;
use crate::cli::amtool::{Amtool, annotations};
use crate::cli::selector::selector_in;
use crate::cli::time::parse_api_time;
use crate::model::{
    ApiTime, Matcher, PostableMatcher, PostableSilence, printable, printable_line, shell_word,
};
use crate::net::clock::now;

#[derive(Debug, Args)]
pub(in crate::cli) struct Add {
    #[command(flatten)]
    amtool: Amtool,
    /// An alert name, label matchers, or both as in PromQL.
    #[arg(value_name = "MATCHER")]
    matchers: Vec<String>,
    /// Creator of the silence. Default: the current user.
    #[arg(short, long, value_name = "NAME")]
    author: Option<String>,
    /// Reason for the silence.
    #[arg(short, long, value_name = "TEXT", default_value = "")]
    comment: String,
    /// Duration of the silence.
    #[arg(short, long, value_name = "DURATION", default_value = "1h")]
    duration: String,
    /// Start time: 22:00, +2h or 2026-12-17T22:00:00Z. Default: now.
    #[arg(long, value_name = "TIME", value_parser = parse_api_time, allow_hyphen_values = true)]
    start: Option<ApiTime>,
    /// End time, written like --start. Overrides --duration.
    #[arg(long, value_name = "TIME", value_parser = parse_api_time, allow_hyphen_values = true)]
    end: Option<ApiTime>,
    /// Annotation to add. Repeatable.
    #[arg(long = "annotation", value_name = "NAME=VALUE")]
    annotations: Vec<OsString>,
    /// Reject a silence without a comment.
    #[arg(long = "require-comment", hide = true, num_args = 0..=1, require_equals = true,
        default_missing_value = "true", default_value_t = true, action = clap::ArgAction::Set,
        value_name = "BOOL")]
    require_comment: bool,
}

/// What a silence in tocsin does in the Alertmanagers.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Preview {
    /// With a backup, a sentence about the handover.
    handover: Option<String>,
    /// With only local routes, the URLs of the Alertmanagers that it does not mute.
    unmuted: Option<Vec<String>>,
    /// The content of an `--http.config.file`, by URL.
    #[serde(default)]
    http_configs: BTreeMap<String, String>,
}

impl Add {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let mode = self.amtool.mode;
        let matchers: Vec<_> = selector_in(mode, &self.matchers)?.iter().map(postable).collect();
        if matchers.is_empty() {
            bail!("no matchers specified");
        }

        let start = self.start.unwrap_or_else(|| ApiTime::utc(now()));
        let end = match self.end {
            Some(end) => end,
            None => end_after(start, &self.duration)?,
        };
        if start.at > end.at {
            bail!("silence cannot start after it ends");
        }

        if self.require_comment && self.comment.is_empty() {
            bail!("comment required by config");
        }
        let annotations = annotations(&self.annotations, mode)?;
        let silence = PostableSilence {
            annotations: (!annotations.is_empty()).then_some(annotations),
            comment: Some(self.comment.clone()),
            created_by: Some(self.author.clone().unwrap_or_else(user)),
            ends_at: Some(end),
            matchers: Some(matchers),
            starts_at: Some(start),
            ..PostableSilence::default()
        };

        let code = self.amtool.run(async |client| {
            println!("{}", printable(&client.post_silence(&silence).await?));
            Ok(ExitCode::SUCCESS)
        })?;
        self.point_to_alertmanagers();
        Ok(code)
    }

    /// Says whether the silence reaches the Alertmanagers. If not, they page on their own.
    fn point_to_alertmanagers(&self) {
        let Some(Preview { handover, unmuted, http_configs }) = self.preview() else { return };
        if let Some(sentence) = handover {
            eprintln!("{}", printable_line(&sentence));
        }
        let Some(mut urls) = unmuted else { return };
        if urls.is_empty() {
            urls.push("THEIR-URL".to_owned());
        }

        eprintln!(
            "This mutes only tocsin's local routes. By default, a silence in Alertmanager mutes both paths:"
        );
        let arguments = self.arguments();
        for url in urls {
            let mut line =
                format!("tocsin silence add {arguments} --alertmanager.url={}", shell_word(&url));
            if let Some(file) = http_configs.get(&url) {
                let lines = Vec::from_iter(file.lines().map(shell_word)).join(" ");
                line = format!("printf '%s\\n' {lines} | {line} --http.config.file=/dev/stdin");
            }
            eprintln!("  {}", printable_line(&line));
        }
        if http_configs.values().any(|file| file.contains("<secret>")) {
            eprintln!("Replace <secret> with its value in the `alertmanagers` entry.");
        }
    }

    /// An Alertmanager lacks this API, so an error is nothing to report.
    fn preview(&self) -> Option<Preview> {
        let preview = self.amtool.connection()?.get_ok("/api/v1/preview/silence", &[]).ok()?;
        Preview::deserialize(&preview).ok()
    }

    /// The arguments that describe the silence. The others may hold tocsin's credentials.
    fn arguments(&self) -> String {
        let time = |time: ApiTime| time.at.to_rfc3339_millis();
        let mut flags = vec![
            ("start", self.start.map(time)),
            ("end", self.end.map(time)),
            ("duration", self.end.is_none().then(|| self.duration.clone())),
            ("author", self.author.clone()),
            ("comment", Some(self.comment.clone()).filter(|comment| !comment.is_empty())),
            ("require-comment", self.comment.is_empty().then(|| "false".to_owned())),
        ];
        for annotation in &self.annotations {
            flags.push(("annotation", Some(annotation.to_string_lossy().into_owned())));
        }

        let mut words = Vec::from_iter(self.matchers.iter().map(|matcher| shell_word(matcher)));
        for (name, value) in flags {
            words.extend(value.map(|value| format!("--{name}={}", shell_word(&value))));
        }
        words.join(" ")
    }
}

fn postable(matcher: &Matcher) -> PostableMatcher {
    PostableMatcher {
        is_equal: Some(matcher.kind().is_positive()),
        is_regex: Some(matcher.kind().is_regex()),
        name: Some(matcher.name().to_owned()),
        value: Some(matcher.value().to_owned()),
    }
}

/// The current user's name from `/etc/passwd`, or else `$USER`.
pub(in crate::cli) fn user() -> String {
    let number = rustix::process::geteuid().as_raw().to_string();
    let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let named = users.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)? == number).then(|| name.to_owned())
    });
    named.or_else(|| std::env::var("USER").ok()).unwrap_or_default()
}
