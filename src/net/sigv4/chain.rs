//! The AWS credential provider chain.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::Credentials;
use super::env::Env;
use super::metadata::Metadata;
use crate::config::SigV4Config;

/// Where credentials come from. Chosen when the client is built.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CredentialSource {
    /// Static keys from the config, the environment or a profile.
    Fixed(Credentials),
    /// Temporary keys from STS, in exchange for the token in a file.
    WebIdentity { token_file: PathBuf, role_arn: String, session: String },
    /// Temporary keys of the container's or instance's role.
    Metadata(Metadata),
}

/// Determines the region and the credential source.
///
/// # Errors
///
/// Either is missing. The message lists the places that were checked.
pub(super) fn resolve(
    config: &SigV4Config,
    env: Env<'_>,
) -> Result<(String, CredentialSource), String> {
    let env = |name: &str| env(name).filter(|value| !value.is_empty());
    let files = SharedFiles::locate(&env);
    let chosen = config.profile.clone().or_else(|| env("AWS_PROFILE"));
    let profile = chosen.clone().unwrap_or_else(|| "default".to_owned());

    let region = match config
        .region
        .clone()
        .or_else(|| env("AWS_REGION"))
        .or_else(|| env("AWS_DEFAULT_REGION"))
    {
        Some(region) => region,
        None => files.profile(&profile)?.remove("region").ok_or(
            "sigv4 has no region: set region, AWS_REGION, or region in \
             the profile of the AWS config file",
        )?,
    };

    if let Some(keys) = &config.keys {
        let keys = Credentials::new(keys.access_key.clone(), keys.secret_key.expose(), None);
        return Ok((region, CredentialSource::Fixed(keys)));
    }
    if config.profile.is_some() {
        return Ok((region, CredentialSource::Fixed(files.credentials(&profile)?)));
    }

    let first = |names: [&str; 2]| names.iter().find_map(|name| env(name));
    let access_key = first(["AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY"]);
    let secret_key = first(["AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY"]);
    if let (Some(access_key), Some(secret_key)) = (access_key, secret_key) {
        let keys = Credentials::new(access_key, &secret_key, env("AWS_SESSION_TOKEN"));
        return Ok((region, CredentialSource::Fixed(keys)));
    }

    if let (Some(token_file), Some(role_arn)) =
        (env("AWS_WEB_IDENTITY_TOKEN_FILE"), env("AWS_ROLE_ARN"))
    {
        let session = env("AWS_ROLE_SESSION_NAME").unwrap_or_else(|| "tocsin".to_owned());
        return Ok((
            region,
            CredentialSource::WebIdentity {
                token_file: PathBuf::from(token_file),
                role_arn,
                session,
            },
        ));
    }

    let missing = match files.credentials(&profile) {
        Ok(credentials) => return Ok((region, CredentialSource::Fixed(credentials))),
        Err(error) if chosen.is_some() => return Err(error),
        Err(_) => format!(
            "could not get SigV4 credentials: none in sigv4 (access_key, profile), in AWS_ACCESS_KEY_ID and \
             AWS_SECRET_ACCESS_KEY, in AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, or in profile {profile:?} of {}, \
             and AWS_EC2_METADATA_DISABLED is set",
            files.credentials.display()
        ),
    };
    Metadata::locate(&env)?
        .map(|metadata| (region, CredentialSource::Metadata(metadata)))
        .ok_or(missing)
}

/// The paths of the shared AWS credentials and config files.
struct SharedFiles {
    credentials: PathBuf,
    config: PathBuf,
}

impl SharedFiles {
    fn locate(env: &dyn Fn(&str) -> Option<String>) -> Self {
        let aws = Path::new(&env("HOME").unwrap_or_default()).join(".aws");
        let file = |variable: &str, name: &str| {
            env(variable).map_or_else(|| aws.join(name), PathBuf::from)
        };
        Self {
            credentials: file("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
            config: file("AWS_CONFIG_FILE", "config"),
        }
    }

    /// Reads a profile's settings. The credentials file overrides the config file, and a missing
    /// file counts as empty.
    fn profile(&self, name: &str) -> Result<HashMap<String, String>, String> {
        let named = format!("profile {name}");
        let mut found =
            section(&read(&self.config)?, if name == "default" { name } else { &named });
        if name == "default" {
            found.extend(section(&read(&self.config)?, &named));
        }
        found.extend(section(&read(&self.credentials)?, name));
        Ok(found)
    }

    fn credentials(&self, name: &str) -> Result<Credentials, String> {
        let mut profile = self.profile(name)?;
        let location = format!(
            "profile {name:?} of {} and {}",
            self.credentials.display(),
            self.config.display()
        );
        if profile.is_empty() {
            return Err(format!("failed to get shared config profile: {location} does not exist"));
        }

        if let (Some(access_key), Some(secret_key)) =
            (profile.remove("aws_access_key_id"), profile.remove("aws_secret_access_key"))
        {
            let token = profile.remove("aws_session_token");
            return Ok(Credentials::new(access_key, &secret_key, token));
        }

        let unsupported = [
            "role_arn",
            "credential_process",
            "sso_session",
            "sso_start_url",
            "web_identity_token_file",
        ];
        match unsupported.iter().find(|key| profile.contains_key(**key)) {
            Some(key) => Err(format!(
                "{location} uses {key}, which is not supported: set role_arn in sigv4, or put keys in the profile"
            )),
            None => Err(format!("{location} has no aws_access_key_id and aws_secret_access_key")),
        }
    }
}

fn read(path: &Path) -> Result<String, String> {
    match crate::config::text_file::read(path) {
        Ok(text) => Ok(text),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(format!("unable to read {}: {error}", path.display())),
    }
}

/// Parses one section of an AWS INI file. Indented lines belong to nested values and are skipped.
fn section(text: &str, wanted: &str) -> HashMap<String, String> {
    let mut inside = false;
    let mut found = HashMap::new();
    for line in text.lines() {
        let trimmed = line.trim();
        if trimmed.is_empty() || trimmed.starts_with(['#', ';']) || line.starts_with([' ', '\t']) {
            continue;
        }
        if let Some(name) = trimmed.strip_prefix('[') {
            let name = name.split(']').next().unwrap_or_default();
            inside = name.split_whitespace().collect::<Vec<_>>().join(" ") == wanted;
        } else if inside && let Some((key, value)) = trimmed.split_once('=') {
            found.insert(key.trim().to_lowercase(), value.trim().to_owned());
        }
    }
    found
}
