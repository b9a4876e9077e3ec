//! The filter parameters that `/api/v2/alerts` and `/api/v2/alerts/groups` share.

use std::collections::HashSet;

use http::StatusCode;
use tokio::time::Instant;

use super::listed_alert::ListedAlert;
use crate::api::http::query::{MATCH_TIMEOUT, Query};
use crate::api::http::response::{self, Response};
use crate::config::AlertmanagerFile;
use crate::engine::{AlertStatus, AlertView, DeliveryView};
use crate::model::{Fingerprint, LabelSet, MatcherMode, Matchers, RegexBudget, Timestamp};

#[derive(Debug)]
pub(crate) struct AlertFilter {
    active: bool,
    silenced: bool,
    inhibited: bool,
    labels: Matchers,
    /// The receivers that match `receiver`, or `None` if the parameter is absent.
    named: Option<HashSet<String>>,
    /// The receivers whose labels match `receiver_matchers`, or `None` if the parameter is absent.
    labelled: Option<HashSet<String>>,
    started: Instant,
}

pub(super) fn bad_request(message: &str) -> Box<Response> {
    Box::new(response::json_string(StatusCode::BAD_REQUEST, message))
}

impl AlertFilter {
    /// Parses the parameters. The error is the 400 response to send.
    pub(crate) fn read(
        query: &Query,
        mode: MatcherMode,
        file: Option<&AlertmanagerFile>,
    ) -> Result<Self, Box<Response>> {
        let mut budget = RegexBudget::default();
        let labels =
            query.matchers("filter", mode, &mut budget).map_err(|error| bad_request(&error))?;
        let receiver = query
            .regex("receiver", &mut budget)
            .map_err(|error| bad_request(&format!("failed to parse receiver param: {error}")))?;
        let matchers = query.matchers("receiver_matchers", mode, &mut budget).map_err(|error| {
            bad_request(&format!("failed to parse receiver_matchers param: {error}"))
        })?;

        let all = file.map(|file| file.receivers.as_slice()).unwrap_or_default().iter();
        let named = receiver.map(|receiver| {
            let names = all.clone().map(|receiver| receiver.name.clone());
            names.filter(|name| receiver.is_match(name)).collect()
        });
        let labelled = (!matchers.is_empty()).then(|| {
            let wanted = all.filter(|receiver| {
                matchers.passes_filter(&receiver.labels.iter().collect::<LabelSet>())
            });
            wanted.map(|receiver| receiver.name.clone()).collect()
        });

        Ok(Self {
            active: query.boolean("active", true),
            silenced: query.boolean("silenced", true),
            inhibited: query.boolean("inhibited", true),
            labels,
            named,
            labelled,
            started: Instant::now(),
        })
    }

    /// Returns the alerts whose labels and status pass the filter.
    pub(crate) fn select(
        &self,
        alerts: impl Iterator<Item = AlertView>,
        delivery: Option<&DeliveryView>,
        now: Timestamp,
    ) -> Result<Vec<ListedAlert>, Box<Response>> {
        let mut selected = Vec::new();
        for view in alerts {
            if !self.labels.is_empty() && self.started.elapsed() > MATCH_TIMEOUT {
                return Err(bad_request("the filters timed out; use simpler regular expressions"));
            }
            if self.labels.passes_filter(&view.alert.labels)
                && self.wants_status(|| view.status(delivery, now))
            {
                selected.push(view);
            }
        }
        let labels: Vec<&LabelSet> = selected.iter().map(|view| &view.alert.labels).collect();
        let all = Fingerprint::of_all(&labels).into_iter().zip(selected);
        Ok(all.map(|(fingerprint, view)| ListedAlert { fingerprint, view }).collect())
    }

    pub(crate) fn wants_receiver(&self, name: &str) -> bool {
        self.wants_receivers(&[name])
    }

    /// Returns true if an alert with these receivers passes the filter. `receiver` and
    /// `receiver_matchers` may each be satisfied by a different receiver.
    pub(crate) fn wants_receivers(&self, names: &[impl AsRef<str>]) -> bool {
        [&self.named, &self.labelled]
            .into_iter()
            .flatten()
            .all(|wanted| names.iter().any(|name| wanted.contains(name.as_ref())))
    }

    fn wants_status(&self, status: impl FnOnce() -> AlertStatus) -> bool {
        if self.active && self.silenced && self.inhibited {
            return true;
        }
        let status = status();
        let silenced = !status.silenced_by.is_empty();
        let inhibited = !status.inhibited_by.is_empty();
        (self.active || silenced || inhibited)
            && (self.silenced || !silenced)
            && (self.inhibited || !inhibited)
    }
}
