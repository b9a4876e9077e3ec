//! Compares the keys of a JSON Schema with those that a decoder requests.

use std::cell::RefCell;
use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

thread_local! {
    /// The paths of the requested keys, while a comparison runs.
    static REQUESTED: RefCell<Option<BTreeSet<String>>> = const { RefCell::new(None) };
}

pub(super) fn record(path: &str, keys: &[&str]) {
    REQUESTED.with_borrow_mut(|requested| {
        if let Some(requested) = requested {
            requested.extend(keys.iter().map(|key| child(path, key)));
        }
    });
}

fn child(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}

/// Asserts that the schema has the same keys as the decoder, at every depth. `parse` gets a file
/// with one of each mapping that the schema describes. Its errors do not matter.
pub fn assert_schema_has_the_keys<T>(schema: &str, parse: impl FnOnce(&str) -> T) {
    let schema: Value = serde_json::from_str(schema).unwrap();
    let mut described = BTreeSet::new();
    let file = skeleton(&schema, &schema, "", &mut described).unwrap();
    REQUESTED.set(Some(BTreeSet::new()));
    parse(&file.to_string());
    let requested = REQUESTED.take().unwrap();
    let missing: Vec<_> = requested.difference(&described).collect();
    let stale: Vec<_> = described.difference(&requested).collect();
    assert!(
        missing.is_empty() && stale.is_empty(),
        "add to the schema: {missing:#?}\nremove from the schema: {stale:#?}"
    );
}

/// Builds the mappings below `node`, and adds the paths of their keys to `keys`. Returns `None` if
/// there is no mapping with fixed keys.
fn skeleton(root: &Value, node: &Value, path: &str, keys: &mut BTreeSet<String>) -> Option<Value> {
    if let Some(reference) = node["$ref"].as_str() {
        return skeleton(root, root.pointer(&reference[1..]).expect(reference), path, keys);
    }
    if let Some(choices) = node["anyOf"].as_array() {
        return choices.iter().find_map(|choice| skeleton(root, choice, path, keys));
    }
    if let Some(item) = node.get("items") {
        return skeleton(root, item, &format!("{path}[0]"), keys).map(|item| json!([item]));
    }
    let Some(properties) = node["properties"].as_object() else {
        let value = skeleton(root, node.get("additionalProperties")?, &child(path, "any"), keys)?;
        return Some(json!({ "any": value }));
    };
    let mut mapping = Map::new();
    for (key, property) in properties {
        let path = child(path, key);
        mapping.extend(skeleton(root, property, &path, keys).map(|value| (key.clone(), value)));
        keys.insert(path);
    }
    Some(mapping.into())
}
