//! The input of `tocsin template render`: a file in the webhook's JSON format, or sample data.
//!
//! The file is parsed like Go parses it for amtool: keys are case-insensitive, unknown keys are
//! ignored, and `null` or missing values are empty.

use std::path::Path;

use anyhow::{Context as _, bail};
use serde_json::Value;

use crate::config::text_file;
use crate::template::{Alert, Data, Kv, Text, Time, Zone};

pub(super) fn read(file: &Path, local: &Zone) -> anyhow::Result<Data> {
    let text = text_file::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    let value: Value = serde_json::from_str(&text).with_context(|| file.display().to_string())?;
    data(&Node { path: String::new(), value: &value }, local)
        .with_context(|| file.display().to_string())
}

fn data(node: &Node<'_>, local: &Zone) -> anyhow::Result<Data> {
    let fields = node.object()?;
    let alerts = match fields.get("alerts") {
        Some(alerts) => alerts.list()?,
        None => Vec::new(),
    };
    Ok(Data {
        receiver: fields.text("receiver")?,
        status: fields.text("status")?,
        alerts: alerts
            .iter()
            .map(|node| alert(node, local).map(Into::into))
            .collect::<Result<_, _>>()?,
        notification_reason: fields.text("notification_reason")?,
        group_labels: fields.kv("groupLabels")?,
        common_labels: fields.kv("commonLabels")?,
        common_annotations: fields.kv("commonAnnotations")?,
        route_labels: fields.kv("routeLabels")?,
        external_url: fields.text("externalURL")?,
        route_labels_rendered: true,
        backup: None,
    })
}

fn alert(node: &Node<'_>, local: &Zone) -> anyhow::Result<Alert> {
    let fields = node.object()?;
    Ok(Alert {
        status: fields.text("status")?,
        labels: fields.kv("labels")?,
        annotations: fields.kv("annotations")?,
        starts_at: fields.time("startsAt", local)?,
        ends_at: fields.time("endsAt", local)?,
        generator_url: fields.text("generatorURL")?,
        fingerprint: fields.text("fingerprint")?,
    })
}

/// A JSON value with its path, such as `alerts[0].labels`.
struct Node<'v> {
    path: String,
    value: &'v Value,
}

impl<'v> Node<'v> {
    fn type_error<T>(&self, wanted: &str) -> anyhow::Result<T> {
        let got = match self.value {
            Value::Null => "null",
            Value::Bool(_) => "a boolean",
            Value::Number(_) => "a number",
            Value::String(_) => "a string",
            Value::Array(_) => "a list",
            Value::Object(_) => "an object",
        };
        let prefix = if self.path.is_empty() { String::new() } else { format!("{}: ", self.path) };
        bail!("{prefix}expected {wanted}, found {got}")
    }

    fn object(&self) -> anyhow::Result<&Self> {
        match self.value {
            Value::Object(_) | Value::Null => Ok(self),
            _ => self.type_error("an object"),
        }
    }

    fn list(&self) -> anyhow::Result<Vec<Self>> {
        let Value::Array(items) = self.value else { return self.type_error("a list") };
        let item = |(index, value)| Node { path: format!("{}[{index}]", self.path), value };
        Ok(items.iter().enumerate().map(item).collect())
    }

    fn as_str(&self) -> anyhow::Result<&'v str> {
        match self.value {
            Value::String(text) => Ok(text),
            Value::Null => Ok(""),
            _ => self.type_error("a string"),
        }
    }

    fn child(&self, name: &str, value: &'v Value) -> Self {
        let dot = if self.path.is_empty() { "" } else { "." };
        Node { path: format!("{}{dot}{name}", self.path), value }
    }

    /// Returns the field unless it is missing or `null`.
    fn get(&self, name: &str) -> Option<Self> {
        let map = self.value.as_object()?;
        let same =
            || map.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value);
        let value = map.get(name).or_else(same)?;
        (!value.is_null()).then(|| self.child(name, value))
    }

    fn text(&self, name: &str) -> anyhow::Result<Text> {
        self.get(name).map_or(Ok(Text::new()), |node| node.as_str().map(Text::from))
    }

    fn kv(&self, name: &str) -> anyhow::Result<Kv> {
        let Some(node) = self.get(name) else { return Ok(Kv::default()) };
        let fields = node.object()?;
        let pairs = fields.value.as_object().into_iter().flatten();
        pairs.map(|(key, value)| Ok((key.as_str(), fields.child(key, value).as_str()?))).collect()
    }

    fn time(&self, name: &str, local: &Zone) -> anyhow::Result<Time> {
        let Some(node) = self.get(name) else { return Ok(Time::ZERO) };
        let text = node.as_str()?;
        let Some(time) = Time::parse_rfc3339(text) else {
            bail!("{}: {text:?} is not a time in the form 2006-01-02T15:04:05Z07:00", node.path);
        };
        // Like Go, use the local zone if the offset equals the local one.
        let here = time.with_zone(local.clone());
        let is_ours = !text.ends_with('Z') && here.format(b"-07:00") == time.format(b"-07:00");
        Ok(if is_ours { here } else { time })
    }
}

/// The sample data, with the values that amtool prints.
pub(super) fn sample(now: &Time) -> Data {
    let common = |prefix: &str| {
        let pair = |n| (format!("common{prefix}key{n}"), format!("common{prefix}value{n}"));
        [pair(1), pair(2)]
    };
    let with_common = |prefix: &str, own: &[(&str, &str)]| -> Kv {
        let own = own.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        own.chain(common(prefix)).collect()
    };
    let ago =
        |minutes: i64| Time::new(now.unix() - minutes * 60, now.nanosecond(), now.zone().clone());
    let alert = |status: &str, labels: &[_], annotations: &[_], minutes, fingerprint: &str| Alert {
        status: status.into(),
        labels: with_common("label", labels),
        annotations: with_common("annotation", annotations),
        starts_at: ago(minutes),
        ends_at: now.clone(),
        generator_url: "https://generatorurl.com".into(),
        fingerprint: fingerprint.into(),
    };

    let firing = alert(
        "firing",
        &[("label1", "value1"), ("label2", "value2"), ("instance", "foo.bar:1234")],
        &[("annotation1", "value1"), ("annotation2", "value2")],
        5,
        "fingerprint1",
    );
    let resolved = alert(
        "resolved",
        &[("foo", "bar"), ("baz", "qux")],
        &[("aaa", "bbb"), ("ccc", "ddd")],
        10,
        "fingerprint2",
    );

    Data {
        receiver: "receiver".into(),
        status: "alertstatus".into(),
        alerts: [firing, resolved].map(Into::into).into_iter().collect(),
        notification_reason: Text::new(),
        group_labels: [
            ("grouplabelkey1", "grouplabelvalue1"),
            ("grouplabelkey2", "grouplabelvalue2"),
        ]
        .into_iter()
        .collect(),
        common_labels: common("label").into_iter().collect(),
        common_annotations: common("annotation").into_iter().collect(),
        route_labels: Kv::default(),
        external_url: "https://example.com".into(),
        route_labels_rendered: true,
        backup: None,
    }
}
