//! Loads the routing tree from a file or a server, and draws it.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::bail;
use clap::Args;

use crate::cli::amtool::Amtool;
use crate::cli::hints;
use crate::config::AlertmanagerFile;
use crate::engine::{Options, PlanDefinition, Route, RouteTree};
use crate::model::PathFlag;

/// Where the routes come from.
#[derive(Debug, Args)]
pub(super) struct Source {
    #[command(flatten)]
    pub(super) amtool: Amtool,
    /// Read the routes from this alertmanager.yml instead of a server.
    #[arg(long = "config.file", value_name = "FILE", value_parser = PathFlag::NonEmpty)]
    pub(super) file: Option<PathBuf>,
    /// Replace `${NAME}` in configuration values with that environment variable.
    #[arg(long = "config.expand-env")]
    pub(super) expand_env: bool,
}

impl Source {
    /// Loads the routes and runs `command` on them.
    pub(super) fn run(
        &self,
        command: impl FnOnce(&RouteTree) -> anyhow::Result<ExitCode>,
    ) -> anyhow::Result<ExitCode> {
        let mode = self.amtool.mode;
        if let Some(file) = &self.file {
            if self.amtool.url.is_some() {
                eprintln!("Warning: --config.file flag overrides the --alertmanager.url.");
            }
            return command(&tree(&AlertmanagerFile::load(file, mode, self.expand_env)?)?);
        }
        self.amtool.run(async |client| {
            let original = client.status().await?.config.original;
            if hints::lacks_receivers(&original) {
                bail!(hints::NEEDS_RECEIVERS);
            }

            let name = Path::new("the server's configuration");
            command(&tree(&AlertmanagerFile::parse(name, &original, mode)?)?)
        })
    }
}

fn tree(file: &AlertmanagerFile) -> anyhow::Result<RouteTree> {
    Ok(RouteTree::new(&PlanDefinition::from_config(file, Options::default()).routes)?)
}

/// Draws the tree. A route for which `text` returns `None` is left out, with its children.
pub(super) fn draw(routes: &RouteTree, text: &dyn Fn(usize, &Route) -> Option<String>) -> String {
    let mut drawing = ".\n".to_owned();
    draw_nodes(routes, &[0], "", text, &mut drawing);
    drawing
}

fn draw_nodes(
    routes: &RouteTree,
    indexes: &[usize],
    indent: &str,
    text: &dyn Fn(usize, &Route) -> Option<String>,
    drawing: &mut String,
) {
    let nodes: Vec<(&Route, String)> = indexes
        .iter()
        .filter_map(|index| {
            let route = routes.get(*index)?;
            Some((route, text(*index, route)?))
        })
        .collect();
    let last = nodes.len().saturating_sub(1);
    for (number, (route, text_of_node)) in nodes.iter().enumerate() {
        let (branch, below) =
            if number == last { ("└── ", "    ") } else { ("├── ", "│   ") };
        drawing.extend([indent, branch, text_of_node, "\n"]);
        draw_nodes(routes, &route.children, &format!("{indent}{below}"), text, drawing);
    }
}

/// A route's label in the drawing: its matchers.
pub(super) fn name(route: &Route) -> String {
    if route.matchers.is_empty() { "default-route".to_owned() } else { route.matchers.to_string() }
}
