//! `tocsin config routes test`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::bail;
use clap::Args;

use super::routes::{Source, draw, name};
use crate::cli::selector::warn_about_mistakes;
use crate::cli::test;
use crate::engine::RouteTree;
use crate::model::{LabelSet, MatchType, MatcherMode, PathFlag, printable};

#[derive(Debug, Args)]
pub(in crate::cli) struct Test {
    #[command(flatten)]
    source: Source,
    /// The alert's labels as NAME=VALUE.
    #[arg(value_name = "LABEL")]
    labels: Vec<String>,
    /// Expected receivers, comma-separated. Exits 1 if the result differs.
    #[arg(long = "verify.receivers", value_name = "NAMES", default_value = "")]
    expected: String,
    /// Run this test file instead, like `tocsin test`.
    #[arg(long = "test-file", value_name = "FILE",
        conflicts_with_all = ["labels", "expected", "tree"], value_parser = PathFlag::NonEmpty)]
    tests: Option<PathBuf>,
    /// Also draw the matching routes.
    #[arg(long)]
    tree: bool,
}

impl Test {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        if let Some(file) = self.tests {
            return test::Test::of(file, self.source.file, self.source.expand_env).run();
        }
        let labels = parse_labels(&self.labels, self.source.amtool.mode)?;
        self.source.run(|routes| {
            let ends = routes.matching(&labels);
            if self.tree {
                println!("Matching routes:\n{}\n", printable(&render(routes, &ends)));
            }
            let receivers: Vec<&str> = ends
                .iter()
                .filter_map(|index| routes.get(*index))
                .map(|route| route.options.receiver.as_ref())
                .collect();
            println!("{}", printable(&receivers.join(",")));
            if !self.expected.is_empty() && self.expected != receivers.join(",") {
                println!("WARNING: Expected receivers did not match resolved receivers.");
                return Ok(ExitCode::FAILURE);
            }
            Ok(ExitCode::SUCCESS)
        })
    }
}

fn parse_labels(texts: &[String], mode: MatcherMode) -> anyhow::Result<LabelSet> {
    let mut labels = Vec::with_capacity(texts.len());
    for text in texts {
        let matcher = mode.parse_one(text);
        let matcher =
            matcher.map_err(|error| anyhow::anyhow!("Failed to parse labels: {error}"))?.value;
        if matcher.kind() != MatchType::Equal {
            bail!("Labels must be specified as key=value pairs");
        }
        labels.push(matcher);
    }
    warn_about_mistakes(&labels);
    Ok(labels.iter().map(|label| (label.name(), label.value())).collect())
}

/// Draws the paths to the matching routes `ends`. Only those show their receiver.
fn render(routes: &RouteTree, ends: &[usize]) -> String {
    let mut on_path: BTreeSet<usize> = ends.iter().copied().collect();
    // Parents precede their children, so one reverse pass finds all ancestors.
    for (index, route) in routes.iter().enumerate().collect::<Vec<_>>().into_iter().rev() {
        if route.children.iter().any(|child| on_path.contains(child)) {
            on_path.insert(index);
        }
    }
    draw(routes, &|index, route| {
        on_path.contains(&index).then(|| {
            if ends.contains(&index) {
                format!("{}  receiver: {}", name(route), route.options.receiver)
            } else {
                name(route)
            }
        })
    })
}
