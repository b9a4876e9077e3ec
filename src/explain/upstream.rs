//! What Alertmanagers have of an alert: who has it decides who is notified.

use std::sync::Arc;

use serde_json::{Value, json};

use super::evidence::{Evidence, at_alertmanagers};
use super::text::{from_here, host, join_names, ui_url};
use super::verdict::{Verdict, VerdictKind};
use crate::daemon::UpstreamStatus;
use crate::engine::NotifyStatus;
use crate::model::{Alert, Timestamp};

impl<'a> Verdict<'a> {
    /// Alertmanagers have it. What they make of it is not known here.
    pub(super) fn forwarded(evidence: &'a Evidence) -> Option<Self> {
        let urls = evidence.taken_by();
        if urls.is_empty() {
            return None;
        }
        let names: Vec<&str> = urls.iter().map(|url| host(url)).collect();
        let have = if names.len() > 1 { "have" } else { "has" };
        let pages: Vec<&str> = urls.iter().map(|url| ui_url(url)).collect();
        let mut text = format!(
            "{} {have} acknowledged this alert. Who is notified is decided there: {}",
            join_names(&names),
            join_names(&pages)
        );
        if evidence.now.is_some()
            && evidence.is_taken_by_one_gone()
            && !evidence.lacks_alertmanagers
        {
            text.push_str(
                ". The Alertmanagers have changed since: a new one hears of it when it is repeated",
            );
        }
        if let Some(here) =
            Self::not_from_here(evidence).filter(|_| evidence.is_always || evidence.is_stranded())
        {
            text = format!("{text}. {}", from_here(&here.text));
        }
        Some(Self::new(VerdictKind::Forwarded, text, None))
    }

    /// No Alertmanager has it: one may still take it, or none will.
    pub(super) fn not_forwarded(evidence: &'a Evidence) -> Option<Self> {
        // What has timed out is sent to nobody.
        let now = evidence.now.as_ref().filter(|now| now.remembered_until.is_none());
        if let Some(now) =
            now.filter(|now| !now.pending.is_empty() && !evidence.lacks_alertmanagers)
        {
            let names: Vec<&str> = now.pending.iter().map(|url| host(url)).collect();
            let have = if names.len() > 1 { "have" } else { "has" };
            let fallback =
                match join_names(&now.receivers(|standing| *standing == NotifyStatus::Forwarded)) {
                    receivers if receivers.is_empty() => String::new(),
                    receivers => {
                        format!(" If no Alertmanager does, {receivers} will be notified from here.")
                    }
                };
            let names = join_names(&names);
            let text = format!(
                "Nobody is notified yet: {names} {have} not acknowledged this alert.{fallback}"
            );
            return Some(Self::new(VerdictKind::Pending, text, None));
        }
        let event = at_alertmanagers(evidence, "rejected").next();
        let refused = event.map(|event| (&*event.to, &*event.reason));
        let known =
            || evidence.now.as_ref()?.refused.as_ref().map(|(url, reason)| (&**url, &**reason));
        if let Some((url, reason)) = refused.or_else(known) {
            let text = format!("Nobody was notified: {} refuses this alert: {reason}.", host(url));
            return Some(Self::new(VerdictKind::Failed, text, event));
        }
        if evidence.lacks_alertmanagers && now.is_some() {
            let text =
                "Nobody is notified: no Alertmanager is discovered. The alert waits for one.";
            return Some(Self::new(VerdictKind::Failed, text.to_owned(), None));
        }
        let event =
            at_alertmanagers(evidence, "suppressed").find(|event| event.reason == "relabel")?;
        let text = format!(
            "Nobody was notified: the alert_relabel_configs for {} drop it.",
            host(&event.to)
        );
        Some(Self::new(VerdictKind::Nobody, text, Some(event)))
    }
}

/// Alertmanagers have the alert: whether they hold it back themselves, if all that say something
/// do. Nobody was notified if each of those `asked` says so, and has since before it fired;
/// otherwise it is only known there. `find` gives the alert with a fingerprint.
pub(super) fn add_statuses(
    verdict: &mut Value,
    fired_at: Timestamp,
    asked: &[Arc<str>],
    statuses: &[UpstreamStatus],
    find: impl Fn(&str) -> Option<Arc<Alert>>,
) {
    let held: Option<Vec<_>> = statuses.iter().map(|there| held_there(there, &find)).collect();
    let held = held.unwrap_or_default();
    let Some((there, (kind, by, _))) = statuses.iter().zip(&held).next() else { return };
    let silent = asked.iter().find(|url| statuses.iter().all(|there| there.url != **url));
    let is_from_start = held.iter().all(|(.., since)| since.is_some_and(|since| since <= fired_at));
    let has = format!("{} has this alert", host(&there.url));
    verdict["text"] = json!(match silent {
        Some(other) => format!(
            "{has}, where now {by}. {} had it too, and may have notified: {}",
            host(other),
            ui_url(other)
        ),
        None if is_from_start => {
            (verdict["answer"], verdict["known"]) = (json!(kind), json!(true));
            format!("Nobody was notified: {has}, where {by}.")
        }
        None => format!(
            "{has}, where now {by}. Who was notified before is known there: {}",
            ui_url(&there.url)
        ),
    });
}

/// What holds it back at an Alertmanager, and since when if that is known.
fn held_there(
    UpstreamStatus { status, silence, .. }: &UpstreamStatus,
    find: impl Fn(&str) -> Option<Arc<Alert>>,
) -> Option<(VerdictKind, String, Option<Timestamp>)> {
    let first = |by: &Option<Vec<String>>| by.as_ref()?.first().cloned();
    if let Some(id) = first(&status.silenced_by) {
        let by = silence.as_ref().map_or_else(
            || format!("the silence {id} holds it"),
            |silence| format!("{} has silenced it", silence.created_by),
        );
        return Some((
            VerdictKind::Silenced,
            by,
            silence.as_ref().map(|silence| silence.starts_at),
        ));
    }
    if let Some(fingerprint) = first(&status.inhibited_by) {
        let source = find(&fingerprint);
        let name = source.as_ref().map_or(&*fingerprint, |source| source.name());
        // Its `startsAt` does not say when it arrived there.
        return Some((VerdictKind::Inhibited, format!("{name} is firing and inhibits it"), None));
    }
    Some((VerdictKind::Muted, format!("it is muted by {}", first(&status.muted_by)?), None))
}
