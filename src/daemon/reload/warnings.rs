//! Collects the warnings about a configuration. Startup and reload log them, and `check-config`
//! prints them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::reloader::NO_DELIVERY_WARNING;
use super::{flag_needs, referenced_files, target_rules};
use crate::config::alertmanager::Integration as Settings;
use crate::config::{AlertmanagerFile, Config, Position, Warning, WarningCode, glob};
use crate::flags::Options;
use crate::notify::{Integration, NotifyContext, check_email_addresses};
use crate::template::{self, Template, TemplateSet, WarningKind};

/// Each of the `contexts` is that of a root. They and the `integrations` were built from `config`.
pub(super) fn collect(
    options: &Options,
    config: &Config,
    contexts: &[Arc<NotifyContext>],
    integrations: &[Arc<Integration>],
) -> Vec<Warning> {
    let mut warnings = flag_needs::check(options, config);
    for remarks in config.remarks() {
        warnings.extend(remarks.warnings.iter().cloned());
        warnings.extend(remarks.files.iter().flat_map(referenced_files::check));
    }
    let entries = config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
    warnings.extend(entries.flat_map(target_rules::check));

    for (root, (file, context)) in config.roots().zip(contexts).enumerate() {
        let templates = &context.templates;
        let mut checker = Checker {
            warnings: &mut warnings,
            patterns: &file.templates,
            in_files: BTreeSet::new(),
        };
        checker.route_labels(file, templates);
        checker.email_addresses(file);
        let own = integrations.iter().filter(|it| config.root_of(&it.id().receiver) == root);
        own.for_each(|integration| checker.integration(integration));
        checker.template_files(file, templates);
    }

    // These would be about a stand-in.
    warnings.retain(|it| !it.position.as_ref().is_some_and(|at| config.is_disabled(at.file())));
    warnings.iter_mut().for_each(|warning| warning.message = config.redact(&warning.message));
    if !config.delivers() {
        let code = WarningCode::NoDelivery;
        warnings.push(Warning { code, position: None, message: NO_DELIVERY_WARNING.to_owned() });
    }
    warnings
}

/// Checks templates and integrations.
struct Checker<'w> {
    warnings: &'w mut Vec<Warning>,
    /// `templates`.
    patterns: &'w [PathBuf],
    /// Mistakes in template files. Many receivers may reach the same one.
    in_files: BTreeSet<template::Warning>,
}

impl Checker<'_> {
    fn route_labels(&mut self, file: &AlertmanagerFile, templates: &TemplateSet) {
        for route in file.route.walk() {
            for (name, source) in &route.labels {
                let key = format!("labels.{name}");
                let template = match templates.text(source) {
                    Ok(template) => template,
                    Err(error) => {
                        self.warn(WarningCode::InvalidTemplate, &route.position, &key, &error);
                        continue;
                    }
                };
                match template.check() {
                    Ok(()) => self.template(&route.position, &key, &template),
                    Err(error) => self.missing_template(&route.position, &key, error.to_string()),
                }
            }
        }
    }

    /// Checks each `from` and `to` that is not a template.
    fn email_addresses(&mut self, file: &AlertmanagerFile) {
        for receiver in &file.receivers {
            for config in &receiver.integrations {
                let Settings::Email(email) = &config.settings else { continue };
                for (field, text, max, fix) in [
                    ("from", &email.from, 1, "write one address, such as Name <a@example.org>"),
                    ("to", &email.to, usize::MAX, "write a@example.org, b@example.org"),
                ] {
                    let problem = match check_email_addresses(text) {
                        _ if text.contains("{{") => continue,
                        Ok(count) if count <= max => continue,
                        Ok(count) => format!("{count} addresses"),
                        Err(problem) => problem,
                    };
                    let key = format!("receiver {}/email/{}: {field}", receiver.name, config.index);
                    let problem = format!(
                        "every email will fail, because {text:?} is invalid ({problem}); {fix}"
                    );
                    self.warn(WarningCode::InvalidAddress, &config.position, &key, &problem);
                }
            }
        }
    }

    fn integration(&mut self, integration: &Integration) {
        let position = integration.position();
        let key = |field: &str| format!("receiver {}: {field}", integration.id().name());
        if let Some(reason) = integration.broken_reason() {
            let key = key("every notification will fail");
            self.warn(WarningCode::BrokenIntegration, position, &key, &reason);
        }
        for invalid in integration.broken_templates() {
            let key = key(&invalid.field);
            // A template that parses is broken only by a call to an undefined one.
            if integration.templates().any(|(field, _)| field == &*invalid.field) {
                self.missing_template(position, &key, invalid.error);
            } else {
                self.warn(WarningCode::InvalidTemplate, position, &key, &invalid.error);
            }
        }
        for (field, template) in integration.templates() {
            self.template(position, &key(field), template);
        }
    }

    /// A pattern may match nothing, so it is named only when a template is missing.
    fn missing_template(&mut self, position: &Position, key: &str, mut error: String) {
        let empty = self.patterns.iter().filter(|pattern| glob::files(pattern).is_empty());
        error.extend(empty.map(|pattern| format!("; {} matches no file", pattern.display())));
        self.warn(WarningCode::InvalidTemplate, position, key, &error);
    }

    fn template(&mut self, position: &Position, key: &str, template: &Template) {
        for found in template.lint() {
            if found.file.is_empty() {
                self.warn(code_of(found.kind), position, key, &found.message);
            } else {
                self.in_files.insert(found);
            }
        }
    }

    fn template_files(mut self, file: &AlertmanagerFile, templates: &TemplateSet) {
        self.in_files.extend(templates.lint());
        // Templates know their files by base name, and the last file of a name wins.
        let paths: Vec<PathBuf> =
            file.templates.iter().flat_map(|pattern| glob::files(pattern)).collect();
        for found in self.in_files {
            let path = paths.iter().rev().find(|path| path.ends_with(&found.file));
            let path = path.map_or_else(|| Path::new(&found.file), PathBuf::as_path);
            let line = u32::try_from(found.line).unwrap_or(u32::MAX);
            let position = Position::new(path.into(), line, 1);
            self.warnings.push(Warning::at(code_of(found.kind), &position, found.message));
        }
    }

    fn warn(
        &mut self,
        code: WarningCode,
        position: &Position,
        key: &str,
        problem: &dyn std::fmt::Display,
    ) {
        self.warnings.push(Warning::at(code, position, format!("{key}: {problem}")));
    }
}

fn code_of(kind: WarningKind) -> WarningCode {
    match kind {
        WarningKind::DuplicateDefinition => WarningCode::DuplicateTemplate,
        WarningKind::MissingData => WarningCode::TemplateWithoutData,
        WarningKind::UnknownField => WarningCode::UnknownTemplateField,
    }
}
