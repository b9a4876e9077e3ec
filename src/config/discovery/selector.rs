//! Validates Kubernetes selectors at load time. A selector that the API server rejects would never
//! discover a target.

/// Validates a label selector such as `app=alertmanager, tier in (a, b), !canary`.
pub(super) fn check_labels(selector: &str) -> Result<(), String> {
    let bad =
        |part: &str| format!("unable to parse requirement {:?} of the label selector", part.trim());
    let mut rest = selector.trim();
    while !rest.is_empty() {
        // A comma between parentheses separates values.
        let mut depth = 0_i32;
        let end = rest.find(|character| {
            depth += i32::from(character == '(') - i32::from(character == ')');
            character == ',' && depth == 0
        });
        let (part, after) =
            end.map_or((rest, None), |end| (&rest[..end], Some(rest[end + 1..].trim_start())));
        if !is_requirement(part.trim()) || after == Some("") {
            return Err(bad(part));
        }
        rest = after.unwrap_or_default();
    }
    Ok(())
}

fn is_requirement(text: &str) -> bool {
    if let Some(key) = text.strip_prefix('!') {
        return is_key(key.trim());
    }

    let key_end = text.find(|character: char| !is_key_char(character)).unwrap_or(text.len());
    let (key, rest) = text.split_at(key_end);
    let rest = rest.trim();
    if !is_key(key) {
        return false;
    }
    if rest.is_empty() {
        return true;
    }

    for word in ["notin", "in"] {
        if let Some(values) = rest.strip_prefix(word) {
            let values =
                values.trim().strip_prefix('(').and_then(|values| values.strip_suffix(')'));
            return values
                .is_some_and(|values| values.split(',').all(|value| is_value(value.trim())));
        }
    }

    if let Some(number) = rest.strip_prefix(['>', '<']) {
        return number.trim().parse::<i64>().is_ok();
    }

    // `==` comes before `=`, which is its prefix.
    let value = ["==", "!=", "="].iter().find_map(|operator| rest.strip_prefix(operator));
    value.is_some_and(|value| is_value(value.trim()))
}

/// Returns true for a name of at most 63 characters, with an optional `domain/` prefix.
fn is_key(key: &str) -> bool {
    let (domain, name) =
        key.split_once('/').map_or((None, key), |(domain, name)| (Some(domain), name));
    !name.is_empty()
        && is_value(name)
        && domain.is_none_or(|domain| !domain.is_empty() && domain.len() <= 253)
}

fn is_key_char(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-_./".contains(character)
}

/// Returns true for a valid label value: empty, or alphanumeric with `-_.` allowed inside.
fn is_value(value: &str) -> bool {
    let ends = [value.chars().next(), value.chars().next_back()];
    value.len() <= 63
        && value
            .chars()
            .all(|character| character.is_ascii_alphanumeric() || "-_.".contains(character))
        && ends.iter().flatten().all(char::is_ascii_alphanumeric)
}

/// Validates a field selector such as `metadata.name=alertmanager,status.phase!=Failed`.
pub(super) fn check_fields(selector: &str) -> Result<(), String> {
    let parts = selector.split(',').filter(|part| !part.is_empty());
    for part in parts {
        if !part.contains('=') {
            return Err(format!("invalid selector: {selector:?}; can't understand {part:?}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_label_and_field_selectors() {
        for good in [
            "",
            "app=alertmanager",
            "app.kubernetes.io/name == x , tier in (a, b),!canary",
            "a notin (x),b!=,c,d>5",
        ] {
            assert_eq!(check_labels(good), Ok(()), "{good}");
        }
        for bad in ["app=a b", "=x", "a in x", "a,", ",a", "a in (x", "a>b", "-a=x", "a=x)"] {
            assert!(check_labels(bad).is_err(), "{bad}");
        }
        assert_eq!(check_fields("metadata.name=a,status.phase!=Failed"), Ok(()));
        assert!(check_fields("metadata.name").is_err());
    }
}
