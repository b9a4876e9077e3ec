//! The [`Decode`] trait and its implementations for basic types.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use super::value::Value;
use crate::config::paths::resolve_path;
use crate::config::secret::Secret;
use crate::config::warning::WarningCode;
use crate::model::parse_duration;

/// A type that can be decoded from a YAML value.
pub trait Decode: Sized {
    /// Decodes a non-null value. Returns `None` after reporting an error.
    fn decode(value: &Value<'_>) -> Option<Self>;

    /// The value for YAML null: Go's zero value, or `None` if null means unset.
    fn null() -> Option<Self> {
        None
    }
}

impl Decode for String {
    /// Also accepts null. The parser reports a blank value as `~`, which must never be taken as text.
    fn decode(value: &Value<'_>) -> Option<Self> {
        let scalar = value.scalar();
        if scalar.is_none() {
            value.expected("a string");
        }
        scalar.map(|scalar| if scalar.is_null() { Self::new() } else { scalar.text.clone() })
    }

    fn null() -> Option<Self> {
        Some(Self::new())
    }
}

impl Decode for Secret {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let scalar = value.scalar();
        if scalar.is_none() {
            value.secret_error("must be a string, not a list or mapping");
        }
        let is_variable = |text: &str| text.starts_with("${") && text.ends_with('}');
        if scalar.is_some_and(|scalar| is_variable(&scalar.text)) && !value.expands_env() {
            value.warn(
                WarningCode::UnexpandedVariable,
                "looks like an environment variable, but is not expanded; pass \
                 --config.expand-env, or read the value from a file with the matching _file key",
            );
        }
        scalar.map(|scalar| Self::new(&scalar.text))
    }

    fn null() -> Option<Self> {
        Some(Self::default())
    }
}

impl Decode for bool {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let decoded = value.typed_scalar().and_then(|scalar| scalar.as_bool());
        if decoded.is_none() {
            value.expected("true or false");
        }
        decoded
    }

    fn null() -> Option<Self> {
        Some(false)
    }
}

/// Decodes an integer. `min` and `max` appear in the error message.
fn integer<T: TryFrom<i128>>(value: &Value<'_>, min: i128, max: i128) -> Option<T> {
    let integer = value.typed_scalar().and_then(|scalar| scalar.as_integer());
    let decoded = integer.and_then(|integer| T::try_from(integer).ok());
    if decoded.is_none() {
        value.expected(&format!("a whole number from {min} to {max}"));
    }
    decoded
}

impl Decode for u64 {
    fn decode(value: &Value<'_>) -> Option<Self> {
        integer(value, Self::MIN.into(), Self::MAX.into())
    }

    fn null() -> Option<Self> {
        Some(0)
    }
}

impl Decode for i64 {
    fn decode(value: &Value<'_>) -> Option<Self> {
        integer(value, Self::MIN.into(), Self::MAX.into())
    }

    fn null() -> Option<Self> {
        Some(0)
    }
}

impl Decode for u16 {
    fn decode(value: &Value<'_>) -> Option<Self> {
        integer(value, Self::MIN.into(), Self::MAX.into())
    }

    fn null() -> Option<Self> {
        Some(0)
    }
}

impl Decode for Duration {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let text = String::decode(value)?;
        match parse_duration(&text) {
            Ok(duration) => Some(duration),
            Err(error) => {
                value.error_with_help(
                    error.to_string(),
                    "write a number with its unit, such as 30s, 5m or 1h30m",
                );
                None
            }
        }
    }

    fn null() -> Option<Self> {
        Some(Self::ZERO)
    }
}

impl Decode for PathBuf {
    /// Resolves a relative path against the file's directory, where that is enabled. An empty path
    /// stays empty.
    fn decode(value: &Value<'_>) -> Option<Self> {
        let text = String::decode(value)?;
        let path = value
            .directory()
            .map_or_else(|| Self::from(&text), |directory| resolve_path(directory, &text));
        if !text.is_empty() {
            value.refer_to(&path);
        }
        Some(path)
    }

    fn null() -> Option<Self> {
        Some(Self::new())
    }
}

impl Decode for f64 {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let decoded = value.typed_scalar().and_then(|scalar| scalar.as_float());
        if decoded.is_none() {
            value.expected("a number");
        }
        decoded
    }

    fn null() -> Option<Self> {
        Some(0.0)
    }
}

impl<T: Decode> Decode for Vec<T> {
    /// A null element becomes the zero value, or is an error if the type has none.
    fn decode(value: &Value<'_>) -> Option<Self> {
        // Skip invalid elements instead of stopping, so that all their errors are reported.
        let decoded = value.items().into_iter().filter_map(|item| {
            if !item.is_null() {
                return T::decode(&item);
            }
            let null = T::null();
            if null.is_none() {
                item.error("empty or null element");
            }
            null
        });
        Some(decoded.collect())
    }

    fn null() -> Option<Self> {
        Some(Self::new())
    }
}

impl<T: Decode> Decode for BTreeMap<String, T> {
    fn decode(value: &Value<'_>) -> Option<Self> {
        let decoded = value.entries().into_iter().filter_map(|(key, value)| {
            let decoded = if value.is_null() { T::null() } else { T::decode(&value) };
            decoded.map(|decoded| (key.to_owned(), decoded))
        });
        Some(decoded.collect())
    }

    fn null() -> Option<Self> {
        Some(Self::new())
    }
}

impl Decode for serde_json::Value {
    /// Converts any YAML value to JSON.
    fn decode(value: &Value<'_>) -> Option<Self> {
        use super::NodeKind;
        Some(match &value.node.kind {
            NodeKind::Scalar(scalar) => scalar.to_json(),
            NodeKind::Sequence(_) => {
                Self::Array(value.items().iter().filter_map(Self::decode).collect())
            }
            NodeKind::Mapping(_) => {
                let entries = value.entries().into_iter();
                let decoded = entries
                    .filter_map(|(key, value)| Some((key.to_owned(), Self::decode(&value)?)));
                Self::Object(decoded.collect())
            }
        })
    }

    fn null() -> Option<Self> {
        Some(Self::Null)
    }
}
