//! The part of a notification that a message shows when the whole does not fit.

use std::sync::Arc;

use super::view::{self, View};
use crate::notify::ranking::Rank;
use crate::template::Data;

/// How a message is made smaller, from the mildest way to the most drastic. All but the first keep
/// one alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reduction {
    /// Keeps this many whole alerts.
    Alerts(usize),
    /// Shortens each annotation to this many characters.
    Annotations(usize),
    /// Cuts the rendered text after this many characters.
    Text(usize),
    /// Replaces the title and body with minimal plain text, and omits what is optional.
    Minimal,
}

#[derive(Debug)]
pub(super) struct Excerpt {
    pub(super) reduction: Reduction,
    pub(super) view: View,
}

impl Excerpt {
    /// `ranking` comes from [`view::ranking`].
    pub(super) fn new(
        whole: &Data,
        ranking: &[(Rank, usize)],
        reduction: Reduction,
        min_annotation_chars: usize,
    ) -> Self {
        let first = |count: usize| view::select(whole, ranking.get(..count).unwrap_or(ranking));
        let data = match reduction {
            Reduction::Alerts(count) => first(count),
            Reduction::Annotations(chars) => view::shorten(&first(1), chars),
            Reduction::Text(_) | Reduction::Minimal => {
                view::shorten(&first(1), min_annotation_chars)
            }
        };
        Self { reduction, view: View::new(Arc::new(data)) }
    }

    /// Describes the excerpt of `total` alerts for a warning.
    pub(super) fn describe(&self, total: usize) -> String {
        let how = match self.reduction {
            Reduction::Alerts(_) => "",
            Reduction::Annotations(_) => ", with shortened annotations",
            Reduction::Text(_) => ", with truncated text",
            Reduction::Minimal => ", as minimal plain text",
        };
        let shown = self.view.data.alerts.len();
        format!("the message exceeds the service's size limit; sent {shown} of {total} alerts{how}")
    }
}
