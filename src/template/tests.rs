//! The default templates. The expected results were observed with amtool 0.33.1.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Alert, Data, Environment, Kv, TemplateSet, Text, Time, Zone};

/// A group with one alert for each word of `firing` and `resolved`, which is its severity.
fn group(firing: &str, resolved: &str) -> Arc<Data> {
    let alerts =
        [("resolved", resolved), ("firing", firing)].into_iter().flat_map(|(status, all)| {
            all.split_whitespace().map(move |severity| Alert {
                status: Text::from_static(status),
                labels: [("severity", severity)].into_iter().collect(),
                annotations: Kv::default(),
                starts_at: Time::ZERO,
                ends_at: Time::ZERO,
                generator_url: Text::new(),
                fingerprint: Text::new(),
            })
        });
    Arc::new(Data::new("team", "", "http://am", Kv::default(), Kv::default(), alerts.collect()))
}

fn render(set: &TemplateSet, name: &str, data: &Arc<Data>) -> String {
    let lists_alerts = name.contains("alert_list") || name.ends_with("instances");
    let argument = if lists_alerts { ".Alerts" } else { "." };
    let template = set.text(&format!("{{{{ template {name:?} {argument} }}}}")).unwrap();
    template.render(data, &Environment::new(Time::ZERO, Zone::Utc)).unwrap()
}

/// The names that Alertmanager 0.33 defines too.
fn shared_names() -> impl Iterator<Item = &'static str> {
    let files = [include_str!("default.tmpl"), include_str!("email.tmpl")].into_iter();
    let definitions = files.flat_map(|file| file.split("define \"").skip(1));
    let names = definitions.filter_map(|rest| rest.split('"').next());
    names.filter(|name| !name.contains("tocsin.") && !name.starts_with("hipchat."))
}

/// Each template that others include, and those others without their `.default`.
const INCLUDED_BY: [(&str, &str); 9] = [
    (
        "__alertmanager",
        "email.html mattermost.username pagerduty.client rocketchat.alias slack.username \
         victorops.monitoring_tool",
    ),
    (
        "__alertmanagerURL",
        "email.html mattermost.fallback mattermost.titlelink opsgenie.source pagerduty.clientURL \
         pushover.url rocketchat.titlelink slack.fallback slack.titlelink wechat.message",
    ),
    (
        "__subject",
        "discord.title email.html email.subject jira.summary mattermost.fallback mattermost.title \
         msteams.summary msteams.title msteamsv2.title opsgenie.message pagerduty.description \
         pushover.title rocketchat.title slack.fallback slack.title sns.subject \
         victorops.entity_display_name wechat.message",
    ),
    (
        "__text_alert_list",
        "discord.message opsgenie.description pagerduty.instances pushover.message sns.message \
         telegram.message victorops.state_message webex.message wechat.message",
    ),
    ("__text_alert_list_markdown", "jira.description mattermost.text msteams.text msteamsv2.text"),
    ("mattermost.default.title", "mattermost.fallback"),
    ("mattermost.default.titlelink", "mattermost.fallback"),
    ("slack.default.title", "slack.fallback"),
    ("slack.default.titlelink", "slack.fallback"),
];

#[test]
fn an_override_reaches_the_same_templates_as_in_alertmanager() {
    let (defaults, data) = (TemplateSet::with_defaults().unwrap(), group("critical", "info"));
    assert!(INCLUDED_BY.iter().all(|(name, _)| shared_names().any(|known| known == *name)));
    for overridden in shared_names() {
        let mut set = defaults.clone();
        set.add("own.tmpl", &format!("{{{{ define {overridden:?} }}}}OWN{{{{ end }}}}")).unwrap();
        let reached: BTreeSet<String> = shared_names()
            .filter(|name| *name != overridden && render(&set, name, &data).contains("OWN"))
            .map(|name| name.replace(".default", ""))
            .collect();
        let expected = INCLUDED_BY.iter().filter(|(name, _)| *name == overridden);
        let expected = expected.flat_map(|(_, names)| names.split(' ').map(str::to_owned));
        assert_eq!(reached, expected.collect::<BTreeSet<_>>(), "{overridden}");
    }
}

#[test]
fn the_jira_priority_follows_the_highest_severity() {
    let defaults = TemplateSet::with_defaults().unwrap();
    for (firing, resolved, expected) in [
        ("info critical warning", "", "High"),
        ("info warning info", "", "Medium"),
        ("info", "critical", "Low"),
        ("page", "info warning", "Medium"),
        ("", "critical info", "High"),
        ("", "info", "Low"),
        ("page Critical", "", ""),
    ] {
        let priority = render(&defaults, "jira.default.priority", &group(firing, resolved));
        assert_eq!(priority, expected, "{firing} / {resolved}");
    }
}
