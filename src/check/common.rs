//! The findings about the setup that both `tocsin check` and `tocsin audit` report. Those about
//! single rules are in `answers`.

use super::routes::Class;
use super::verdict::{Finding, Risk, list};
use crate::config::PrometheusConfig;
use crate::engine::Paging;
use crate::model::{Matchers, ui_url};
use crate::net::Redirect;
use crate::remote::prometheus::{Rule, RuleLabels};

/// How the names of the rules that tocsin ships begin.
pub(crate) const OWN_RULES: &str = "Tocsin";

/// Follows "restart". Alertmanager exits if the flag is repeated, or if it is older.
pub(crate) const RECEIVER_NAMES: &str = "Alertmanager (0.27 or later) with \
    --enable-feature=receiver-name-in-metrics. If it has that flag already, add the value after a comma.";

pub(crate) fn no_alertmanagers() -> Finding {
    Finding::failed(
        "Prometheus has no Alertmanagers",
        "Check alerting.alertmanagers and its discovery. List tocsin beside them, not instead.",
    )
}

pub(crate) fn no_rules() -> Finding {
    Finding::failed("Prometheus has no alerting rules", "Check its rule_files.")
}

pub(crate) fn failed_reload(program: &str) -> Finding {
    Finding::warning(
        format!("{program}'s last reload failed, so it does not run what its files say"),
        "Its log has the error, which would also stop its next startup.",
    )
    .risking(Risk::FailedReload)
}

pub(crate) fn dropped_alerts(capacity: u64) -> Finding {
    Finding::warning(
        format!("Prometheus has dropped alerts, because its queue holds only {capacity}"),
        "Raise its --alertmanager.notification-queue-capacity.",
    )
    .risking(Risk::DroppedAlerts)
}

/// For a redirect that Prometheus's pushes to `url` get too.
pub(crate) fn redirected(url: &str, redirect: &Redirect) -> Finding {
    let (url, Redirect { status, target, .. }) = (ui_url(url), redirect);
    Finding::warning(
        format!("{url} redirects to {target}, and a push that follows a {status} loses its alerts"),
        "List an address that does not redirect in alerting.alertmanagers.",
    )
}

pub(crate) fn push_errors(urls: &[String]) -> Option<Finding> {
    let targets = list(urls.iter().map(|url| ui_url(url).to_string()));
    let message = format!("Prometheus's pushes to {targets} have failed");
    (!urls.is_empty()).then(|| Finding::warning(message, "Its log has the error."))
}

pub(crate) fn not_arriving(rules: impl IntoIterator<Item = String>, target: &str) -> Finding {
    Finding::warning(
        format!("{target} has not received the firing alerts of {}", list(rules)),
        "Check where the sender pushes them, and its relabeling.",
    )
    .risking(Risk::NoBackup)
}

/// Shows that each `--delivery.must-page` selects one of the user's rules.
pub(crate) fn unmatched_selectors(
    paging: &Paging,
    rules: &[Rule],
    relabeling: Option<&PrometheusConfig>,
) -> Option<Finding> {
    let users = rules.iter().filter(|rule| !rule.name.starts_with(OWN_RULES));
    let selectors = &paging.flags().must_page;
    let best = |selector| {
        let all = users.clone().filter_map(|rule| rule.stored_labels(relabeling));
        all.map(|labels| selects(paging, selector, &labels)).max().unwrap_or(Selected::Never)
    };
    let selected = Vec::from_iter(selectors.iter().map(best));
    let unmatched = selectors.iter().zip(&selected).filter(|(_, it)| **it <= Selected::BySeries);
    let unmatched = list(unmatched.map(|(selector, _)| selector.to_string()));
    if unmatched.is_empty() {
        return None;
    }
    let message = format!("no rule has labels that match {unmatched}");
    let fix = "Correct --delivery.must-page, or the labels of your rules.";
    if selected.iter().all(|it| *it == Selected::Never) {
        Some(Finding::failed(message, fix))
    } else {
        Some(Finding::warning(message, fix))
    }
}

/// Whether a selector matches a rule, from worst to best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Selected {
    Never,
    /// Only if a series has the label.
    BySeries,
    ByTemplate,
    AsWritten,
}

fn selects(paging: &Paging, selector: &Matchers, labels: &RuleLabels) -> Selected {
    let known = &labels.known;
    let mut received = paging.entries().iter().filter_map(|entry| entry.receives(known));
    if paging.is_exempt(known) {
        Selected::Never
    } else if selector.matches(known) || received.any(|labels| selector.matches(&labels)) {
        Selected::AsWritten
    } else if Class::of(known).matches(selector) == Some(false) {
        Selected::Never
    } else if selector.iter().any(|matcher| labels.templated.contains(matcher.name())) {
        Selected::ByTemplate
    } else {
        Selected::BySeries
    }
}
