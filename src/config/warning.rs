//! Warnings about a configuration that loads but will not work as intended.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use super::position::Position;
use super::suggest::nearest;
use super::variables::Variables;
use crate::model::printable_line;

/// Declares the codes with their names.
macro_rules! codes {
    ($($code:ident $name:literal,)*) => {
        /// The kind of a warning. Users pass its name to `--lint-ignore`, so names never change.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum WarningCode {
            $(#[doc = concat!("`", $name, "`.")] $code,)*
        }

        impl WarningCode {
            pub const ALL: &[Self] = &[$(Self::$code),*];

            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$code => $name,)*
                }
            }
        }
    };
}

codes! {
    AmbiguousMatcher "ambiguous-matcher",
    MatcherTypo "matcher-typo",
    MatcherPattern "matcher-pattern",
    ConflictingMatchers "conflicting-matchers",
    LabelNameTypo "label-name-typo",
    UnreachableRoute "unreachable-route",
    IntervalAlwaysMatches "interval-always-matches",
    IntervalNotInherited "interval-not-inherited",
    ShortRepeat "short-repeat",
    NoDelivery "no-delivery",
    TargetRelabeling "target-relabeling",
    NoTargets "no-targets",
    InvalidTarget "invalid-target",
    DropsEverything "drops-everything",
    BrokenIntegration "broken-integration",
    InvalidValue "invalid-value",
    InvalidAddress "invalid-address",
    CopyHeader "copy-header",
    SettingNotInherited "setting-not-inherited",
    NoEffect "no-effect",
    RetiredService "retired-service",
    UnexpandedVariable "unexpanded-variable",
    InvalidTemplate "invalid-template",
    DuplicateTemplate "duplicate-template",
    TemplateWithoutData "template-without-data",
    UnknownTemplateField "unknown-template-field",
    MissingFile "missing-file",
    InvalidFile "invalid-file",
    IgnoredDocument "ignored-document",
    UnknownReceiver "unknown-receiver",
    ExternalAcknowledgement "external-acknowledgement",
    ShortWithin "short-within",
    // Only `check-config --lint` looks for these.
    ShadowedRoute "shadowed-route",
    UnusedReceiver "unused-receiver",
    BroadInhibition "broad-inhibition",
    LateRepeat "late-repeat",
    IntervalGap "interval-gap",
    IntervalEnded "interval-ended",
    ClusterPort "cluster-port",
}

impl FromStr for WarningCode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = || Self::ALL.iter().map(|code| code.name());
        Self::ALL.iter().copied().find(|code| code.name() == text).ok_or_else(|| {
            match nearest(text, names()) {
                Some(near) => format!("unknown warning code: did you mean {near}?"),
                None => format!("expected one of: {}", names().collect::<Vec<_>>().join(", ")),
            }
        })
    }
}

/// Displays on one line, as `file:line:column: message [code]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    pub code: WarningCode,
    /// `None` if the warning is about the configuration as a whole.
    pub position: Option<Position>,
    /// The key, the problem and the fix. Never contains a secret.
    pub message: String,
}

impl Warning {
    #[must_use]
    pub fn at(code: WarningCode, position: &Position, message: impl Into<String>) -> Self {
        Self { code, position: Some(position.clone()), message: message.into() }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(position) = &self.position {
            write!(f, "{position}: ")?;
        }
        write!(f, "{} [{}]", printable_line(&self.message), self.code.name())
    }
}

/// What decoding a file finds besides its settings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Remarks {
    /// In file order.
    pub warnings: Vec<Warning>,
    /// Decoding opens none of them, because the text may be untrusted.
    pub files: Vec<FileReference>,
    pub variables: Variables,
}

impl Remarks {
    /// Adds those of another file.
    pub(super) fn append(&mut self, other: Self) {
        self.warnings.extend(other.warnings);
        self.files.extend(other.files);
        self.variables.append(other.variables);
    }
}

/// A file that a configuration names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileReference {
    /// The path as tocsin opens it. A glob pattern for templates and targets.
    pub path: PathBuf,
    pub role: FileRole,
    /// The key path, such as `global.slack_api_url_file`.
    pub key: String,
    pub position: Position,
    /// Whether the path is relative to the working directory instead of the configuration.
    pub in_working_directory: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileRole {
    /// One value, such as a password.
    Secret,
    /// A secret that is a URL.
    Url,
    /// A file that is parsed when its client is built.
    Credentials,
    Templates,
    /// `file_sd_configs`.
    Targets,
}

impl FileRole {
    /// Returns the role of the file at this key path, or `None` if tocsin does not read it as text.
    pub(super) fn of(key: &str) -> Option<Self> {
        let name = key.rsplit('.').next()?.split('[').next()?;
        match name {
            _ if key.starts_with("tracing.") => None,
            "templates" => Some(Self::Templates),
            "files" if key.contains(".file_sd_configs[") => Some(Self::Targets),
            "ca_file"
            | "cert_file"
            | "key_file"
            | "kubeconfig_file"
            | "client_certificate_key_file" => Some(Self::Credentials),
            _ if name.ends_with("url_file") => Some(Self::Url),
            _ => (name == "files" || name.ends_with("_file")).then_some(Self::Secret),
        }
    }
}
