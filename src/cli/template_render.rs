//! `tocsin template render`, compatible with amtool.

mod data;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Args, Subcommand, ValueEnum};
use jiff::tz::TimeZone;

use crate::daemon::load_templates;
use crate::model::PathFlag;
use crate::template::{Environment, Time, Zone};

#[derive(Debug, Subcommand)]
pub(super) enum Template {
    /// Render a template and print the result. It can call the built-in templates.
    Render(Render),
}

#[derive(Debug, Args)]
pub(super) struct Render {
    /// Glob of template files to load. Repeatable, and may match nothing.
    #[arg(long = "template.glob", value_name = "PATTERN", required = true,
        value_parser = PathFlag::NonEmpty)]
    globs: Vec<PathBuf>,

    /// The template to render.
    #[arg(long = "template.text", value_name = "TEMPLATE")]
    text: String,

    /// Render as plain text, or as HTML with escaping.
    #[arg(long = "template.type", value_name = "TYPE", default_value = "text")]
    kind: Kind,

    /// JSON file with the notification data, in the webhook's format. Default: two sample alerts.
    #[arg(long = "template.data", value_name = "FILE", value_parser = PathFlag::NonEmpty)]
    data: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Kind {
    Html,
    Text,
}

impl Template {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let Self::Render(render) = self;
        print!("{}", render.rendered()?);
        Ok(ExitCode::SUCCESS)
    }
}

impl Render {
    fn rendered(&self) -> anyhow::Result<String> {
        let set = load_templates(&self.globs)?;
        let now = jiff::Timestamp::now();
        let nanos = u32::try_from(now.subsec_nanosecond()).unwrap_or_default();
        let now = Time::new(now.as_second(), nanos, Zone::Utc);
        let local = local_zone();
        let data = match &self.data {
            Some(file) => data::read(file, &local)?,
            None => data::sample(&now.with_zone(local.clone())),
        };
        let template = match self.kind {
            Kind::Text => set.text(&self.text)?,
            Kind::Html => set.html(&self.text)?,
        };
        Ok(template.render(&Arc::new(data), &Environment::new(now, local))?)
    }
}

/// The local time zone, under the name that Go gives it.
fn local_zone() -> Zone {
    let name = std::env::var("TZ").ok().filter(|name| !name.is_empty());
    Zone::local(name.as_deref().unwrap_or("Local"), TimeZone::system)
}
