//! The state of one rendering: its environment, its work budget and its caches.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    data::{Alert, ByStatus, Data},
    error::Error,
    text::Text,
    time::{Time, Zone},
    value::{Items, Value},
};
use crate::model::Regex;

/// The limits of one rendering. Exceeding one is an execution error.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The maximum nesting of blocks, includes and parentheses.
    pub depth: usize,
    /// The maximum size in bytes of the output, and of each intermediate string.
    pub output: usize,
    /// The work budget. A node costs one step, and strings, lists and regexes cost by size.
    pub steps: u64,
}

impl Default for Limits {
    /// 200 levels, 16 MiB, and ten million steps, which take about a second.
    fn default() -> Self {
        Self { depth: 200, output: 16 << 20, steps: 10_000_000 }
    }
}

/// The inputs of a rendering besides the notification data.
#[derive(Debug, Clone)]
pub struct Environment {
    /// What `now` returns.
    pub now: Time,
    /// The zone called `Local`.
    pub local: Zone,
    /// The limits of each rendering.
    pub limits: Limits,
}

impl Environment {
    /// An environment with the default limits.
    #[must_use]
    pub fn new(now: Time, local: Zone) -> Self {
        Self { now, local, limits: Limits::default() }
    }
}

/// Compiles and renders route labels on demand.
pub(super) trait RouteLabelSource {
    /// Renders a label on the caller's machine, so that both share one budget.
    fn render(
        &self,
        machine: &mut Machine<'_>,
        template: &Text,
        data: &Arc<Data>,
    ) -> Result<Text, Error>;
}

/// The state that all templates of one rendering share.
pub(super) struct Machine<'a> {
    pub(super) environment: &'a Environment,
    pub(super) depth: usize,
    steps: u64,
    regexes: Vec<(Text, Regex)>,
    data: Arc<Data>,
    label_source: &'a dyn RouteLabelSource,
    rendered_labels: BTreeMap<Text, Text>,
    labels_in_progress: Vec<Text>,
    by_status: Option<ByStatus>,
}

/// How many compiled regexes one rendering caches.
const MAX_REGEXES: usize = 16;

/// The steps that compiling a regex costs.
const REGEX_COST: usize = 2_000;

impl<'a> Machine<'a> {
    pub(super) fn new(
        environment: &'a Environment,
        data: Arc<Data>,
        label_source: &'a dyn RouteLabelSource,
    ) -> Self {
        Self {
            environment,
            depth: 0,
            steps: environment.limits.steps,
            regexes: Vec::new(),
            data,
            label_source,
            rendered_labels: BTreeMap::new(),
            labels_in_progress: Vec::new(),
            by_status: None,
        }
    }

    /// Takes `cost` steps from the budget.
    #[inline]
    pub(super) fn spend(&mut self, cost: usize) -> Result<(), String> {
        self.steps = self.steps.checked_sub(cost as u64).ok_or_else(|| self.exhaust())?;
        Ok(())
    }

    #[cold]
    fn exhaust(&mut self) -> String {
        self.steps = 0;
        format!("template runs for more than {} steps", self.environment.limits.steps)
    }

    /// Charges for a new string, and rejects it if it is too long.
    pub(super) fn make_text(&mut self, text: impl Into<Text>) -> Result<Value, String> {
        Ok(Value::string(self.charge_text(text)?))
    }

    pub(super) fn charge_text(&mut self, text: impl Into<Text>) -> Result<Text, String> {
        let text = text.into();
        self.check_size(text.len())?;
        self.spend(text.len() / 8)?;
        Ok(text)
    }

    pub(super) fn check_size(&self, len: usize) -> Result<(), String> {
        let limit = self.environment.limits.output;
        if len > limit { Err(format!("text is longer than {limit} bytes")) } else { Ok(()) }
    }

    /// Compiles a regex in Go's syntax, or returns it from the cache.
    pub(super) fn regex(&mut self, pattern: &Text) -> Result<Regex, String> {
        if let Some((_, regex)) = self.regexes.iter().find(|(cached, _)| cached == pattern) {
            return Ok(regex.clone());
        }
        self.spend(REGEX_COST + pattern.len() * 8)?;
        let regex = Regex::search(&pattern.lossy()).map_err(|error| error.to_string())?;
        if self.regexes.len() == MAX_REGEXES {
            self.regexes.remove(0);
        }
        self.regexes.push((pattern.clone(), regex.clone()));
        Ok(regex)
    }

    /// Splits alerts by status. The last result is cached, as templates ask repeatedly.
    pub(super) fn by_status(&mut self, alerts: &Items<Arc<Alert>>) -> &ByStatus {
        let cached = self.by_status.take().filter(|cached| cached.is_for(alerts));
        self.by_status.insert(cached.unwrap_or_else(|| ByStatus::new(alerts)))
    }

    /// Renders a route label at most once, and detects labels that refer to themselves.
    pub(super) fn route_label(&mut self, name: &Text) -> Result<Text, String> {
        let Some(raw) = self.data.route_labels.get(name).cloned() else { return Ok(Text::new()) };
        if self.data.route_labels_rendered {
            return Ok(raw);
        }
        if let Some(cached) = self.rendered_labels.get(name) {
            return Ok(cached.clone());
        }
        if self.labels_in_progress.contains(name) {
            let path: Vec<_> =
                self.labels_in_progress.iter().chain([name]).map(Text::to_string).collect();
            return Err(Error::RouteLabelCycle(path.join(" -> ")).to_string());
        }
        self.labels_in_progress.push(name.clone());
        let (label_source, data) = (self.label_source, Arc::clone(&self.data));
        let rendered = label_source.render(self, &raw, &data);
        self.labels_in_progress.pop();
        let rendered = rendered.map_err(|error| error.to_string())?;
        self.rendered_labels.insert(name.clone(), rendered.clone());
        Ok(rendered)
    }
}
