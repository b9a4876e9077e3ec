//! Finds the largest message that is within a service's limits.

use std::ops::Range;
use std::sync::Arc;

use super::Attempt;
use super::excerpt::{Excerpt, Reduction};
use super::view::{self, MIN_ANNOTATION_CHARS};
use crate::net::Request;
use crate::notify::failure::Failure;
use crate::notify::limit::Limit;

/// The most text that is kept when it has to be cut.
const MAX_CUT_CHARS: usize = 1 << 16;
/// Even one ordinary alert can exceed an SMS in UCS-2. Its summary then matters more than the labels
/// and links at the end of the text.
const MIN_SMS_ANNOTATION_CHARS: usize = 120;
/// Size grows almost linearly with the number of alerts, so a search usually ends within these
/// steps. Bisection takes over if it does not.
const INTERPOLATED_STEPS: usize = 6;

impl Attempt {
    /// Calls `build` until its result is within every limit that it declares through
    /// [`Self::render_body`] and [`Self::limit_size`]. A message that fits is built once.
    pub(in crate::notify) fn fit<T>(
        &mut self,
        mut build: impl FnMut(&mut Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        if self.is_last_resort() {
            return build(self);
        }

        let (warnings, template_errors) = (self.warnings.len(), self.template_errors.len());
        let mut build_from = |attempt: &mut Self, excerpt: Option<Excerpt>| {
            // Only the warnings and template errors of the last build apply to the message that is
            // sent.
            attempt.warnings.truncate(warnings);
            attempt.template_errors.truncate(template_errors);
            attempt.usage = 0.0;
            attempt.excerpt = excerpt;
            build(attempt)
        };

        let message = build_from(self, None)?;
        if self.usage <= 1.0 {
            return Ok(message);
        }
        drop(message);

        let whole = Arc::clone(self.data());
        let ranking = view::ranking(&whole, &self.ranker);
        let first = ranking.first().and_then(|(_, index)| whole.alerts.get(*index));
        let longest = first.map_or(0, |alert| view::longest_text(alert));
        let shortest = self.min_annotation_chars;
        let excerpt = |reduction| Some(Excerpt::new(&whole, &ranking, reduction, shortest));

        let reduction = mildest(self.usage, ranking.len(), shortest..longest, |reduction| {
            let built = build_from(self, excerpt(reduction));
            if built.is_ok() { self.usage } else { f64::INFINITY }
        });
        build_from(self, excerpt(reduction))
    }

    /// Like [`Self::fit`], with a limit on the encoded body.
    pub(in crate::notify) fn fit_request(
        &mut self,
        max_bytes: usize,
        mut build: impl FnMut(&mut Self) -> Result<Request, Failure>,
    ) -> Result<Request, Failure> {
        self.fit(|attempt| {
            let request = build(attempt)?;
            attempt.limit_size(request.body.len(), max_bytes);
            Ok(request)
        })
    }

    /// Declares to [`Self::fit`] that `size` must not exceed `max`.
    pub(in crate::notify) fn limit_size(&mut self, size: usize, max: usize) {
        self.usage = self.usage.max(size as f64 / max as f64);
    }

    /// Declares to [`Self::fit`] that `text` must be within `limit`.
    pub(in crate::notify) fn limit_text(&mut self, text: &str, limit: Limit) {
        self.usage = self.usage.max(limit.usage(text));
        if limit == Limit::ShortSms {
            self.min_annotation_chars = MIN_SMS_ANNOTATION_CHARS;
        }
    }

    /// Switches to the minimal message, after the service rejected the full one.
    pub(in crate::notify) fn begin_last_resort(&mut self) {
        let ranking = view::ranking(self.data(), &self.ranker);
        self.excerpt =
            Some(Excerpt::new(self.data(), &ranking, Reduction::Minimal, MIN_ANNOTATION_CHARS));
        self.is_rejected = true;
    }
}

/// The mildest reduction whose usage is at most 1. `usage` is that of the whole message.
fn mildest(
    mut usage: f64,
    alerts: usize,
    annotation_chars: Range<usize>,
    mut usage_of: impl FnMut(Reduction) -> f64,
) -> Reduction {
    let stages = [
        (Reduction::Alerts as fn(usize) -> Reduction, 1..alerts),
        (Reduction::Annotations, annotation_chars),
        (Reduction::Text, MIN_ANNOTATION_CHARS..MAX_CUT_CHARS),
    ];
    for (reduction, sizes) in stages.into_iter().filter(|(_, sizes)| !sizes.is_empty()) {
        let smallest = usage_of(reduction(sizes.start));
        if smallest <= 1.0 {
            return reduction(largest(sizes, smallest..usage, |size| usage_of(reduction(size))));
        }
        usage = smallest;
    }
    Reduction::Minimal
}

/// The largest size whose usage is at most 1. `usages` holds the usage at both ends of `sizes`: the
/// start fits, and the end does not.
fn largest(
    mut sizes: Range<usize>,
    mut usages: Range<f64>,
    mut usage_of: impl FnMut(usize) -> f64,
) -> usize {
    let mut steps = 0;
    while sizes.len() > 1 {
        let fraction = if steps < INTERPOLATED_STEPS {
            (1.0 - usages.start) / (usages.end - usages.start)
        } else {
            0.5
        };
        steps += 1;
        let offset = (sizes.len() as f64 * fraction) as usize;
        let size = sizes.start + offset.clamp(1, sizes.len() - 1);
        let usage = usage_of(size);
        if usage <= 1.0 {
            (sizes.start, usages.start) = (size, usage);
        } else {
            (sizes.end, usages.end) = (size, usage);
        }
    }
    sizes.start
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notify::testing;

    #[test]
    fn a_message_at_the_limit_is_built_once() {
        let deadline = tokio::time::Instant::now();
        let mut attempt = Attempt::new(testing::mixed(), 0, deadline, &testing::context());
        let mut builds = 0;
        let fitted = attempt.fit(|attempt| {
            builds += 1;
            attempt.limit_size(100, 100);
            Ok(())
        });
        assert_eq!((fitted, builds, attempt.warnings()), (Ok(()), 1, Vec::new()));
    }

    #[test]
    fn the_search_is_exact_and_short() {
        let linear: fn(f64) -> f64 = |size| (size * 690.0 + 300.0) / 512_000.0;
        let steep: fn(f64) -> f64 = |size| (size / 741.5).powi(4);
        for (usage, max_steps) in [(linear, 2), (steep, 22)] {
            let mut steps = 0;
            let found = largest(1..50_000, usage(1.0)..usage(50_000.0), |size| {
                steps += 1;
                usage(size as f64)
            });
            assert_eq!(found, 741);
            assert!(steps <= max_steps, "{steps}");
        }
    }
}
