//! `exec_configs`, a tocsin extension.

use std::collections::BTreeMap;
use std::time::Duration;

use super::IntegrationContext;
use crate::config::alertmanager::settings::Key;
use crate::config::duration::serialize_go_duration;
use crate::config::secret::Secret;
use crate::config::yaml::{Decode as _, Value};

settings! {
    /// Runs a program for each notification, with the webhook JSON on its standard input. Requires
    /// `--notify.allow-exec`.
    ExecConfig(_context: &IntegrationContext<'_>) {
        /// The program and its arguments, used without templating or a shell. A relative path with
        /// a slash is resolved against the file's directory. A bare name is looked up in `PATH`.
        command: Vec<String> => command,
        /// Variables added to the inherited environment.
        environment: BTreeMap<String, Secret>,
        /// The maximum number of alerts per notification. 0 means no limit.
        max_alerts: u64,
        /// The program is killed after this time. Never zero.
        #[serde(serialize_with = "serialize_go_duration")]
        timeout: Duration => |key| {
            let (name, fields) = (key.name, key.fields);
            let timeout = Key::new(fields, name, "").go_duration(Duration::from_secs(30));
            if timeout == Some(Duration::ZERO) {
                fields.error_at_value(name, "timeout must be greater than zero");
            }
            timeout
        },
    }
}

fn command(key: Key<'_, '_>) -> Option<Vec<String>> {
    let items = key.fields.items(key.name);
    let mut command: Vec<String> = key.fields.get_or_default(key.name);
    match (items.first(), command.first_mut()) {
        (Some(item), Some(program)) if program.contains('/') => *program = resolve_program(item)?,
        (Some(item), Some(program)) if program.is_empty() => item.error("the program name is empty"),
        (Some(_), Some(_)) => {}
        _ => key.fields.value().error_with_help(
            "missing command in exec config",
            "write the program and its arguments as a list, such as `command: [/usr/local/bin/page, --loud]`",
        ),
    }
    for (item, argument) in items.iter().zip(&command) {
        if argument.contains("{{") {
            item.error_with_help(
                "templates are not supported in command",
                "the program reads the alerts as JSON from its standard input",
            );
        }
    }
    Some(command)
}

fn resolve_program(item: &Value<'_>) -> Option<String> {
    let path = std::path::PathBuf::decode(&item.resolving_paths(true))?;
    path.into_os_string().into_string().ok()
}
