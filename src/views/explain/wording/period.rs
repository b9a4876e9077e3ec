//! Words what lies around the verdict: the number of pages, earlier firings, outages and silences
//! that nearly match.

use std::collections::BTreeMap;

use super::reasons;
use super::sentences::Sentences;
use super::text::{Event, event, host, list, seconds, sentence};
use super::upstream_events::why_sent;
use crate::history::{Outage, Page, RecordedFiring, Zone, one_per_page};
use crate::model::{Timestamp, quote, truncate_for_display};
use crate::views::explain::evidence::{AlertEvidence, NearMiss};
use crate::views::explain::response::Firing;
use crate::views::explain::verdict::{Cause, record};

/// How often each receiver was paged.
fn counts(pages: &[Page]) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    for page in one_per_page(pages.iter().collect(), Page::part) {
        *counts.entry(&*page.receiver).or_default() += 1;
    }
    counts
}

/// Returns how often the most notified receiver was paged in the explained firing.
pub(super) fn pages(evidence: &AlertEvidence) -> usize {
    counts(&evidence.pages()).into_values().max().unwrap_or_default()
}

/// Renders the firings, the earlier ones with their outcomes and pages.
pub(super) fn firings(evidence: &AlertEvidence) -> Vec<Firing> {
    let all = Vec::from_iter(evidence.past.firings.iter().enumerate());
    let firings = all.chunk_by(|(_, later), (_, earlier)| later.resumes(earlier));
    let render = |parts: &[(usize, &RecordedFiring)]| {
        let ((position, newest), (index, oldest)) = (parts.first()?, parts.last()?);
        // A job's earlier successes are no firings.
        let [firing_received, resolve_received] = oldest.received_at;
        if *position > 0 && oldest.has_no_length() && firing_received == resolve_received {
            return None;
        }

        let firing = Firing {
            from: oldest.starts_at.to_rfc3339_millis(),
            to: newest.resolved_at.map(Timestamp::to_rfc3339_millis),
            timed_out: newest.timed_out,
            ..Firing::default()
        };
        if *position == 0 {
            return Some(firing);
        }

        let pages = parts.iter().map(|(index, _)| evidence.earlier_pages(*index));
        let pages = pages.collect::<Option<Vec<_>>>().map(|all| all.concat());
        let record = record::earlier(evidence, *index, pages.as_deref());

        let counts = pages.as_deref().map(counts);
        Some(Firing {
            pages: counts.as_ref().map(|all| all.values().copied().max().unwrap_or_default()),
            receivers: counts.iter().flat_map(BTreeMap::keys).map(ToString::to_string).collect(),
            first_page_at: pages.iter().flatten().last().map(|it| it.at.to_rfc3339_millis()),
            answer: Some(record.answer()),
            outcome: record.leading_page().map(|page| page.worded()),
            ..firing
        })
    };
    firings.filter_map(render).collect()
}

impl Sentences<'_> {
    /// Names the first page of a firing that ended, was resolved at the receiver, and returned.
    pub(super) fn before_interruption(&self) -> String {
        let mut earlier = self.evidence.earlier.iter();
        let first = earlier.rfind(|record| record.firing && record.was_delivered());
        let sentence = first.map(|first| {
            let (to, at) = (&first.receiver, self.zone.time(first.at));
            let has_timed_out = self.evidence.interrupted().is_some_and(|firing| firing.timed_out);
            let ended = if has_timed_out { "timed out" } else { "was resolved" };
            format!("Earlier, the alert paged {to} at {at}, and then {ended} and returned.")
        });
        sentence.unwrap_or_default()
    }

    /// Counts the pages if there were several. If there were none, names the last earlier one.
    pub(super) fn period(&self) -> String {
        let evidence = self.evidence;
        if !self.verdict.is_notified() {
            let mut earlier = (1..evidence.past.firings.len()).map(|at| evidence.earlier_pages(at));
            let Some(pages) = earlier.find_map(|pages| pages.filter(|pages| !pages.is_empty()))
            else {
                return String::new();
            };
            let last = pages.first().map(|page| self.zone.date_time(page.at)).unwrap_or_default();
            let names = list(&Vec::from_iter(counts(&pages).into_keys()));
            return format!("An earlier firing paged {names} at {last}.");
        }

        let pages = evidence.pages();
        let counts = counts(&pages);
        if counts.values().all(|count| *count == 1) {
            return self.flapping();
        }

        let repeated =
            Vec::from_iter(counts.iter().map(|(name, count)| format!("{count} to {name}")));
        let is_exact = evidence.past.skipped == 0
            && evidence.missing.is_history_complete()
            && !evidence.missing.has_peers
            && matches!(self.verdict.cause, Cause::Delivered(_));
        let at_least = if is_exact { "" } else { "at least " };
        let last = self.last_page().unwrap_or_default();
        let mut upstream = evidence.past.upstream.notifications.iter().map(|it| &it.integration);
        let are_pages =
            upstream.all(|id| evidence.following.pagers.contains(&id.receiver, &id.kind));
        let what = if are_pages { "Pages" } else { "Notifications" };
        format!("{what} during this firing: {at_least}{}.{last}", list(&repeated))
    }

    /// Counts the earlier firings that paged shortly before this one.
    fn flapping(&self) -> String {
        let firings = self.evidence.past.firings.iter().enumerate();
        let paged = firings.filter(|(index, firing)| {
            firing.flaps_at(self.evidence.began)
                && self.evidence.earlier_pages(*index).is_some_and(|pages| !pages.is_empty())
        });
        match paged.count() {
            0 | 1 => String::new(),
            count => {
                format!("The alert is flapping: {count} recent firings paged before this one.")
            }
        }
    }

    /// Returns a sentence with the reason for the latest page, if that is known.
    fn last_page(&self) -> Option<String> {
        let evidence = self.evidence;
        let own = evidence.while_firing().find(|record| record.was_delivered());
        let own = own.map(|record| (record.at, &*record.receiver, reasons::sent(evidence, record)));
        let mut upstream = evidence.past.upstream.notifications.iter().enumerate();
        let upstream =
            upstream.find(|(_, it)| it.firing && evidence.is_asked_about(&it.integration.receiver));
        let upstream = upstream.map(|(index, record)| {
            (record.at, &*record.integration.receiver, why_sent(evidence, index).map(String::from))
        });
        let (at, to, why) = own.max(upstream)?;
        Some(format!(" The last went to {to} at {}: {}.", self.zone.time(at), why?))
    }
}

pub(super) fn outage(outage: &Outage, zone: &Zone) -> String {
    let since = zone.time(outage.since);
    let period = outage.until.map_or_else(
        || format!("had been failing since {since}"),
        |until| format!("failed from {since} for {}", seconds(until.since(outage.since))),
    );
    sentence(&format!("Forwarding to {} {period}: {}", host(&outage.url), outage.error))
}

pub(super) fn outage_events(outage: &Outage) -> impl Iterator<Item = Event> {
    let to = host(&outage.url);
    let start = event(outage.since, "outage", &format!("Cannot forward to {to}"), &outage.error);
    let end =
        outage.until.map(|at| event(at, "recovered", &format!("Forwarding to {to} resumed"), ""));
    end.into_iter().chain([start])
}

pub(super) fn near_miss(evidence: &AlertEvidence, miss: &NearMiss, zone: &Zone) -> String {
    let NearMiss { silence, matcher, .. } = miss;
    let by = truncate_for_display(&silence.created_by);
    let name = if silence.is_acknowledgement() {
        format!("The acknowledgement by {by} at {}", zone.time(silence.starts_at))
    } else {
        format!("The silence {} by {by}", silence.id)
    };

    let Some(matcher) = matcher else {
        if silence.is_acknowledgement() {
            return format!("{name} covered an earlier firing. The alert has fired again since.");
        }
        if silence.starts_at > evidence.began {
            return format!(
                "{name} matches, but starts only at {}.",
                zone.date_time(silence.starts_at)
            );
        }
        let before = seconds(evidence.began.since(silence.ends_at));
        return format!("{name} matches, but ended {before} before the alert started.");
    };

    let found = evidence.labels().get(&matcher.name).map_or_else(
        || "no such label".to_owned(),
        |value| quote(&*truncate_for_display(value)).to_string(),
    );
    let matcher = matcher.to_string();
    format!(
        "{name} does not match: it has {}, and the alert has {found}.",
        truncate_for_display(&matcher)
    )
}
