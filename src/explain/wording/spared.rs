//! Words why the fallback leaves an alert alone although no Alertmanager covers it, and why it
//! does not.

use super::confirmation::muted;
use super::sentences::Sentences;
use super::text::list;
use crate::engine::{NoPage, Spared};
use crate::explain::verdict::Cause;
use crate::model::{ConfirmationState, UpstreamMute, truncate_for_display};

impl Sentences<'_> {
    pub(super) fn spared(&self) -> Option<String> {
        if let Some(acknowledgement) = self.evidence.held_back_by() {
            let by = truncate_for_display(&acknowledgement.created_by);
            return Some(format!("The fallback does not page: {by} acknowledged the alert."));
        }
        let why = match self.evidence.spared()? {
            Spared::DoesNotPage => self.why_no_page(),
            Spared::Ended => "an Alertmanager accepted the alert's last push, and it has since \
                expired or resolved there"
                .to_owned(),
            Spared::AlreadyPaged { until: Some(at) } => {
                return Some(format!(
                    "The alert was already paged; tocsin repeats it at {} unless an Alertmanager \
                     accepts it.",
                    self.time(*at)
                ));
            }
            Spared::AlreadyPaged { until: None } => {
                "the alert was already paged, and no later push is waiting for an Alertmanager"
                    .to_owned()
            }
            Spared::WasMuted { until } => {
                return Some(format!(
                    "The fallback waits until {}, because the alert was last seen muted in \
                     Alertmanager.",
                    self.time(*until)
                ));
            }
            Spared::GroupWait { until } => {
                return Some(format!(
                    "The fallback waits until {}, when the group_wait of Alertmanager's route ends.",
                    self.time(*until)
                ));
            }
            Spared::AwaitsResend { until: None } => {
                "an Alertmanager accepted the alert's last push, \
                and Prometheus resends it to the Alertmanagers itself"
                    .to_owned()
            }
            Spared::LockedOut { until: None } => "only tocsin cannot reach Alertmanager, and \
                Prometheus's counters show that it still delivers there"
                .to_owned(),
            Spared::AwaitsResend { until: Some(at) } | Spared::LockedOut { until: Some(at) } => {
                return Some(format!(
                    "The fallback waits until {} at the latest, because Prometheus may deliver the \
                     alert to an Alertmanager itself.",
                    self.time(*at)
                ));
            }
            Spared::Inhibited { source } => format!(
                "the alert is inhibited by Alertmanager's rule while {} fires",
                truncate_for_display(source)
            ),
            Spared::TimeMuted { interval } => format!(
                "Alertmanager's time interval {} mutes the alert",
                truncate_for_display(interval)
            ),
        };
        Some(format!("The fallback does not page: {why}."))
    }

    fn why_no_page(&self) -> String {
        let following = &self.evidence.following;
        match following.no_page {
            Some(NoPage::Exempt) => "an alert with this name never pages".to_owned(),
            Some(NoPage::Dropped) => {
                "alert_relabel_configs drop the alert for every Alertmanager".to_owned()
            }
            Some(NoPage::Discarded) => "Alertmanager would discard the alert".to_owned(),
            Some(NoPage::NoPager) if !following.receivers.is_empty() => {
                format!("Alertmanager would send it only to {}", list(&following.receivers))
            }
            Some(NoPage::NoPager) | None => "the alert is not known to reach a pager".to_owned(),
        }
    }

    /// Explains a fallback page that the Alertmanagers might not have sent.
    pub(super) fn not_spared(&self) -> Option<String> {
        let Cause::Delivered(delivery) = &self.verdict.cause else { return None };
        let page = delivery.first.filter(|first| first.fallback)?;
        if self.evidence.following.is_uncertain {
            let why = "tocsin cannot tell whether Alertmanager would page for this alert, so the \
                fallback does. tocsin check says why.";
            return Some(why.to_owned());
        }
        if self.evidence.following.is_enabled {
            return None;
        }
        let mut states = self.evidence.past.upstream.states.iter();
        let (_, last) = states.find(|(at, one)| {
            *at < page.at && !matches!(one.state, ConfirmationState::Unknown(_))
        })?;
        let ConfirmationState::Muted(mute @ (UpstreamMute::Inhibition(_) | UpstreamMute::Time(_))) =
            &last.state
        else {
            return None;
        };
        Some(format!(
            "In Alertmanager, the alert had been {}. The fallback applies Alertmanager's \
             inhibition rules and time intervals only with --delivery.pagers.",
            muted(self.evidence, mute)
        ))
    }
}
