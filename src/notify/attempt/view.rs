//! Variants of a notification's template data: fewer alerts, shorter values or escaped values.

use std::sync::Arc;

use crate::notify::markup::{Escaped, Markup, escape_url};
use crate::notify::ranking::{Rank, Ranker};
use crate::notify::truncate;
use crate::template::{Alert, Data, Kv, Text};

/// Annotations are never shortened below this.
pub(super) const MIN_ANNOTATION_CHARS: usize = 32;
/// Labels identify an alert, so they keep at least this much.
const MIN_LABEL_CHARS: usize = 256;
/// A longer source URL may be dropped. A truncated one would be useless.
const MIN_URL_CHARS: usize = 2000;
/// Alerts whose sizes differ by less than about this keep their order.
const SIZE_CLASS_BYTES: usize = 2048;

/// Template data, with the escaped copies made so far.
#[derive(Debug)]
pub(super) struct View {
    pub(super) data: Arc<Data>,
    copies: Vec<(Markup, Escaped, Arc<Data>)>,
}

impl View {
    pub(super) fn new(data: Arc<Data>) -> Self {
        Self { data, copies: Vec::new() }
    }

    pub(super) fn escaped(&mut self, markup: Markup, escaped: Escaped) -> Arc<Data> {
        if markup == Markup::Plain || escaped == Escaped::Nothing {
            return Arc::clone(&self.data);
        }
        if let Some((.., data)) =
            self.copies.iter().find(|copy| (copy.0, copy.1) == (markup, escaped))
        {
            return Arc::clone(data);
        }
        let is_all = escaped == Escaped::Everything;
        let annotations = if is_all { markup } else { Markup::Mentions };
        let edit = Edit {
            label: &|text| markup.escape(text),
            annotation: &|text| annotations.escape(text),
            url: &|url| if is_all { escape_url(url) } else { Markup::Mentions.escape(url) },
        };
        let data = Arc::new(edit.data(&self.data));
        self.copies.push((markup, escaped, Arc::clone(&data)));
        data
    }
}

/// The rank and index of each alert, in the order in which they are kept. Unusually large alerts
/// come last in their rank, so that they cannot crowd out the rest.
pub(super) fn ranking(data: &Data, ranker: &Ranker) -> Vec<(Rank, usize)> {
    let mut ranked: Vec<_> = data.alerts.iter().map(|alert| ranker.rank(alert)).zip(0..).collect();
    ranked.sort_by_cached_key(|&(rank, index): &(Rank, usize)| {
        let bytes: usize = texts(&data.alerts[index]).map(|text| text.len()).sum();
        (rank, bytes / SIZE_CLASS_BYTES, !data.leads_with(&data.alerts[index]))
    });
    ranked
}

/// Keeps the `ranked` alerts: the newly firing ones, then the others in their original order. The
/// status and the common labels still describe the whole group.
pub(super) fn select(data: &Data, ranked: &[(Rank, usize)]) -> Data {
    let mut ranked = ranked.to_vec();
    ranked.sort_unstable_by_key(|&(rank, index)| (rank != Rank::NewlyFiring, index));
    let alerts = ranked.into_iter().filter_map(|(_, index)| data.alerts.get(index).cloned());
    Data { alerts: alerts.collect(), ..data.clone() }
}

/// Shortens annotations to `max_chars`, and labels if they are very long. An annotation keeps both
/// ends, because a job's output ends with its error.
pub(super) fn shorten(data: &Data, max_chars: usize) -> Data {
    let label_chars = max_chars.max(MIN_LABEL_CHARS);
    let edit = Edit {
        label: &|text| (text.len() > label_chars).then(|| truncate::chars(text, label_chars)),
        annotation: &|text| truncate::middle(text, max_chars),
        url: &|url| (url.len() > max_chars.max(MIN_URL_CHARS)).then(String::new),
    };
    edit.data(data)
}

/// The length in characters of the alert's longest label, annotation or URL.
pub(super) fn longest_text(alert: &Alert) -> usize {
    texts(alert).map(|text| text.lossy().chars().count()).max().unwrap_or_default()
}

fn texts(alert: &Alert) -> impl Iterator<Item = &Text> {
    let pairs = alert.labels.pairs().chain(alert.annotations.pairs());
    pairs.flat_map(|(name, value)| [name, value]).chain([&alert.generator_url])
}

/// Returns the replacement for a string, or `None` to keep it.
type Replace<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A change to every string that comes from alerts. Names are treated like label values.
struct Edit<'a> {
    label: Replace<'a>,
    annotation: Replace<'a>,
    url: Replace<'a>,
}

impl Edit<'_> {
    fn data(&self, data: &Data) -> Data {
        let alerts = data.alerts.iter().map(|alert| {
            Arc::new(Alert {
                labels: self.pairs(&alert.labels, self.label),
                annotations: self.pairs(&alert.annotations, self.annotation),
                generator_url: replaced(&alert.generator_url, self.url),
                ..Alert::clone(alert)
            })
        });
        Data {
            alerts: alerts.collect(),
            group_labels: self.pairs(&data.group_labels, self.label),
            common_labels: self.pairs(&data.common_labels, self.label),
            common_annotations: self.pairs(&data.common_annotations, self.annotation),
            route_labels: self.pairs(&data.route_labels, self.label),
            ..data.clone()
        }
    }

    fn pairs(&self, pairs: &Kv, replace: Replace<'_>) -> Kv {
        let is_kept = |(name, value): (&Text, &Text)| {
            (self.label)(&name.lossy()).is_none() && replace(&value.lossy()).is_none()
        };
        if pairs.pairs().all(is_kept) {
            return pairs.clone();
        }
        let pairs = pairs.pairs();
        pairs.map(|(name, value)| (replaced(name, self.label), replaced(value, replace))).collect()
    }
}

fn replaced(text: &Text, replace: Replace<'_>) -> Text {
    replace(&text.lossy()).map_or_else(|| text.clone(), Text::from)
}
