//! Hashes an integration's settings, so that a delivery is evidence only for those that it used.

use std::collections::HashMap;

use serde::Serialize;
use serde_json::{Value, json};

use crate::config::alertmanager::ReceiverConfig;
use crate::config::{Config, ConfigHash, FileReference, FileRole, text_file};
use crate::daemon::reload::referenced_files;
use crate::notify::Integration;

pub(super) struct SettingsHasher<'a> {
    config: &'a Config,
    receivers: HashMap<&'a str, &'a ReceiverConfig>,
    /// The files that the configuration names, by path.
    files: HashMap<&'a str, &'a FileReference>,
}

impl<'a> SettingsHasher<'a> {
    pub(super) fn new(config: &'a Config) -> Self {
        let files = config.remarks().flat_map(|remarks| &remarks.files);
        Self {
            config,
            receivers: config.receivers().map(|it| (it.name.as_str(), it)).collect(),
            files: files.filter_map(|file| Some((file.path.to_str()?, file))).collect(),
        }
    }

    /// Hashes the settings and the secrets in their files, which blocks. The error says why the
    /// integration is unusable.
    pub(super) fn hash(&self, integration: &Integration) -> Result<String, String> {
        if let Some(reason) = integration.broken_reason() {
            return Err(reason.to_owned());
        }
        let id = integration.id();
        let receiver = self.receivers.get(&*id.receiver).into_iter();
        let mut configs = receiver.flat_map(|receiver| &receiver.integrations);
        let config = configs.find(|it| *it.kind == *id.kind && it.index == id.index);
        let settings = config.map(|it| it.all_settings());
        let mut secrets = Vec::new();
        for file in self.files_of(&settings) {
            if let Some(warning) = referenced_files::check(file).pop() {
                return Err(self.config.redact(&warning.message));
            }
            // Reading a pipe could block.
            if matches!(file.role, FileRole::Secret | FileRole::Url) && file.path.is_file() {
                secrets.push(text_file::read(&file.path).unwrap_or_default().trim().to_owned());
            }
        }
        Ok(ConfigHash::of(&(settings, secrets)).to_string())
    }

    /// An integration can inherit a file from `global`, so its files are found by their paths.
    fn files_of(&self, settings: &impl Serialize) -> Vec<&'a FileReference> {
        let mut found = Vec::new();
        self.add_files(&serde_json::to_value(settings).unwrap_or_default(), &mut found);
        // `Value` sorts the keys, but stored hashes have the secrets in the order of the fields.
        let text = serde_json::to_string(settings).unwrap_or_default();
        found.sort_by_key(|file| text.find(&json!(file.path.to_str()).to_string()));
        found
    }

    fn add_files(&self, value: &Value, found: &mut Vec<&'a FileReference>) {
        match value {
            Value::String(text) => found.extend(self.files.get(text.as_str()).copied()),
            Value::Array(items) => items.iter().for_each(|item| self.add_files(item, found)),
            Value::Object(fields) => fields.values().for_each(|item| self.add_files(item, found)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}
