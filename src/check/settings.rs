//! Hashes an integration's settings, so that a delivery is evidence only for those that it used.

use std::collections::HashMap;

use serde::Serialize;
use serde_json::json;

use crate::config::alertmanager::{self, IntegrationConfig, ReceiverConfig};
use crate::config::{Config, ConfigHash, FileReference, FileRole, text_file};
use crate::daemon::reload::referenced_files;
use crate::notify::Integration;

#[derive(Debug)]
pub(super) struct Hashes {
    /// Includes the secret files, apart from the tokens. Every release must compute the same hash,
    /// or an upgrade would need a drill.
    pub(super) settings: String,
    /// The files of HTTP authentication and OAuth 2, which some sites rotate hourly.
    pub(super) tokens: String,
}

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
    pub(super) fn hash(&self, integration: &Integration) -> Result<Hashes, String> {
        if let Some(reason) = integration.broken_reason() {
            return Err(reason.to_owned());
        }
        let id = integration.id();
        let receiver = self.receivers.get(&*id.receiver).into_iter();
        let mut configs = receiver.flat_map(|receiver| &receiver.integrations);
        let config = configs.find(|it| *it.kind == *id.kind && it.index == id.index);
        let settings = config.map(|it| it.all_settings());

        let mut files = self.files_of(&settings);
        let mut tokens = Vec::new();
        for token in self.files_of(&config.map(token_settings)) {
            if let Some(index) = files.iter().position(|file| file.path == token.path) {
                files.remove(index);
            }
            // Any content may be valid. For example, some services expect an empty password.
            let content = read(token);
            if content.is_none() {
                self.check(token)?;
            }
            tokens.push(content);
        }

        let mut secrets = Vec::new();
        for file in files {
            self.check(file)?;
            if matches!(file.role, FileRole::Secret | FileRole::Url) {
                secrets.extend(read(file));
            }
        }
        Ok(Hashes {
            settings: ConfigHash::of(&(settings, secrets)).to_string(),
            tokens: ConfigHash::of(&tokens).to_string(),
        })
    }

    fn check(&self, file: &FileReference) -> Result<(), String> {
        match referenced_files::check(file).pop() {
            Some(warning) => Err(self.config.redact(&warning.message)),
            None => Ok(()),
        }
    }

    /// Each use of a file, in the order of their first uses. An integration can inherit a file
    /// from `global`, so its files are found by their paths.
    fn files_of(&self, settings: &impl Serialize) -> Vec<&'a FileReference> {
        // A `Value` would keep only the last of the fields that share a name.
        let text = serde_json::to_string(settings).unwrap_or_default();
        let mut found = Vec::new();
        let mut rest = text.as_str();
        while let Some((string, after)) = next_string(rest) {
            rest = after;
            let is_key = rest.starts_with(':');
            if !is_key {
                found.extend(self.files.get(string.as_str()).copied());
            }
        }

        found.sort_by_key(|file| text.find(&json!(file.path.to_str()).to_string()));
        found
    }
}

/// The first string in this JSON, and the text that follows it.
fn next_string(json: &str) -> Option<(String, &str)> {
    let json = &json[json.find('"')?..];
    let mut strings = serde_json::Deserializer::from_str(json).into_iter::<String>();
    let string = strings.next()?.ok()?;
    Some((string, &json[strings.byte_offset()..]))
}

fn token_settings(config: &IntegrationConfig) -> impl Serialize {
    let smtp = match &config.settings {
        alertmanager::Integration::Email(email) => email.auth_xoauth2.as_ref(),
        _ => None,
    };
    (config.http_config.as_ref().map(|http| &http.authentication), smtp.map(|oauth2| &oauth2.grant))
}

fn read(file: &FileReference) -> Option<String> {
    // Reading a pipe could block.
    if !file.path.is_file() {
        return None;
    }
    Some(text_file::read(&file.path).ok()?.trim().to_owned())
}
