//! `--enable-feature`, with Alertmanager's feature names.

use crate::model::MatcherMode;
use crate::notify::SeriesLabels;

/// Alertmanager features that are accepted and ignored. The muted alerts in a peer's notification
/// log are understood with or without `muted-alerts-in-nflog`.
const IGNORED: [&str; 4] =
    ["muted-alerts-in-nflog", "alert-names-in-metrics", "group-key-in-metrics", "auto-gomemlimit"];

/// The enabled features.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Features {
    /// How matchers and label names are parsed.
    pub matcher_mode: MatcherMode,
    /// Whether notification metrics also have a receiver label.
    pub series: SeriesLabels,
    /// Whether `event_recorder` in the configuration takes effect.
    pub event_recorder: bool,
}

impl Features {
    /// Parses a comma-separated list.
    pub fn parse(features: &str) -> Result<Self, String> {
        let mut found = Self::default();
        for feature in features.split(',').filter(|feature| !feature.is_empty()) {
            let chosen = match feature {
                "classic-mode" => MatcherMode::Classic,
                "utf8-strict-mode" => MatcherMode::Utf8Strict,
                "receiver-name-in-metrics" => {
                    found.series = SeriesLabels::IntegrationAndReceiver;
                    continue;
                }
                "event-recorder" => {
                    found.event_recorder = true;
                    continue;
                }
                other if IGNORED.contains(&other) => continue,
                other => return Err(format!("unknown option '{other}' for --enable-feature")),
            };
            if found.matcher_mode != MatcherMode::Fallback && found.matcher_mode != chosen {
                return Err("enable either classic-mode or utf8-strict-mode, not both".to_owned());
            }
            found.matcher_mode = chosen;
        }
        Ok(found)
    }
}

/// [`Features::parse`] for commands that only need the matcher mode.
pub fn matcher_mode(features: &str) -> Result<MatcherMode, String> {
    Features::parse(features).map(|features| features.matcher_mode)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_select_the_matcher_mode() {
        assert_eq!(matcher_mode(""), Ok(MatcherMode::Fallback));
        assert_eq!(matcher_mode("classic-mode"), Ok(MatcherMode::Classic));
        assert_eq!(matcher_mode("event-recorder,utf8-strict-mode"), Ok(MatcherMode::Utf8Strict));
        assert!(matcher_mode("classic-mode,utf8-strict-mode").is_err());
        assert_eq!(matcher_mode("x").unwrap_err(), "unknown option 'x' for --enable-feature");
        let features =
            Features::parse("receiver-name-in-metrics,classic-mode,event-recorder").unwrap();
        let series = SeriesLabels::IntegrationAndReceiver;
        assert_eq!(
            features,
            Features { matcher_mode: MatcherMode::Classic, series, event_recorder: true }
        );
    }
}
