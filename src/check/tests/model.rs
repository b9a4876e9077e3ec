//! Seeded setups, and what is true of them.
//!
//! This shares no code with tocsin, so that it can judge the verdict. The test with real programs
//! includes the file too.

use fastrand::Rng;

const SEVERITIES: [&str; 3] = ["critical", "page", "warning"];
const TEAMS: [&str; 2] = ["db", "web"];
const PAGERS: [&str; 2] = ["oncall", "dba"];
const INTERVALS: &str = "time_intervals:
  - {name: never, time_intervals: [{years: ['2001']}]}
  - {name: always, time_intervals: [{years: ['2001:2999']}]}
";

/// An empty string is an absent label.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Labels {
    pub(crate) name: &'static str,
    pub(crate) severity: &'static str,
    pub(crate) team: &'static str,
}

const SILENT: Labels = Labels { name: "RuleEngineSilent", severity: "critical", team: "" };

#[derive(Debug, Clone, Copy)]
pub(crate) struct Rule {
    /// Of its alert.
    pub(crate) labels: Labels,
    pub(crate) has_templated_severity: bool,
    /// If not, any team comes from the series.
    pub(crate) has_static_team: bool,
}

impl Rule {
    fn generate(name: &'static str, rng: &mut Rng) -> Self {
        let team = pick(rng, &["db", "web", ""]);
        Self {
            labels: Labels { name, severity: pick(rng, &SEVERITIES), team },
            has_templated_severity: chance(rng, 8),
            has_static_team: !team.is_empty() && chance(rng, 70),
        }
    }

    /// The labels as the rule file has them.
    pub(crate) fn written(&self) -> Vec<(&'static str, String)> {
        let Labels { severity, team, .. } = self.labels;
        let mut written = vec![("severity", severity.to_owned())];
        if self.has_templated_severity {
            written[0].1 = format!("{{{{ print `{severity}` }}}}");
        }
        if self.has_static_team {
            written.push(("team", team.to_owned()));
        }
        written
    }

    /// Every alert that a reader of the rule file must expect.
    fn possible(&self) -> Vec<Labels> {
        let Labels { name, severity, team } = self.labels;
        let severities =
            if self.has_templated_severity { SEVERITIES.to_vec() } else { vec![severity] };
        let teams = if self.has_static_team { vec![team] } else { vec!["db", "web", ""] };
        let mut all = Vec::new();
        for severity in severities {
            all.extend(teams.iter().map(|&team| Labels { name, severity, team }));
        }
        all
    }
}

#[derive(Debug, Clone)]
struct Matcher {
    label: &'static str,
    is_negated: bool,
    values: Vec<&'static str>,
}

impl Matcher {
    fn generate(rng: &mut Rng) -> Self {
        let (label, values) = match rng.u8(0..10) {
            0..=4 => ("severity", vec![pick(rng, &SEVERITIES)]),
            5 => ("severity", vec!["critical", "page"]),
            6..=8 => ("team", vec![pick(rng, &TEAMS)]),
            _ => ("alertname", vec![pick(rng, &["A", "B"])]),
        };
        Self { label, is_negated: chance(rng, 10), values }
    }

    fn matches(&self, labels: Labels) -> bool {
        let value = match self.label {
            "severity" => labels.severity,
            "team" => labels.team,
            _ => labels.name,
        };
        self.values.contains(&value) != self.is_negated
    }

    fn yaml(&self) -> String {
        let operator = match (self.is_negated, self.values.len()) {
            (false, 1) => "=",
            (true, 1) => "!=",
            (false, _) => "=~",
            (true, _) => "!~",
        };
        format!("'{}{operator}\"{}\"'", self.label, self.values.join("|"))
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Route {
    matcher: Option<Matcher>,
    pub(crate) receiver: &'static str,
    continues: bool,
    /// The name of a time interval.
    mute: Option<&'static str>,
    children: Vec<Self>,
}

impl Route {
    fn generate(rng: &mut Rng, receivers: &[&'static str], depth: u8) -> Self {
        let mut route = Self {
            matcher: Some(Matcher::generate(rng)),
            receiver: pick(rng, receivers),
            continues: chance(rng, 20),
            ..Self::default()
        };
        if depth > 0 && chance(rng, 20) {
            route.children.push(Self::generate(rng, receivers, depth - 1));
        } else if chance(rng, 10) {
            route.mute = Some(pick(rng, &["never", "always"]));
        }
        route
    }

    /// A root route without children.
    pub(crate) fn to(receiver: &'static str) -> Self {
        Self { receiver, ..Self::default() }
    }

    fn critical_to(receiver: &'static str) -> Self {
        let matcher = Matcher { label: "severity", is_negated: false, values: vec!["critical"] };
        Self { matcher: Some(matcher), receiver, ..Self::default() }
    }

    fn of_alertmanager(rng: &mut Rng) -> Self {
        let mut root = Self::to(pick(rng, &["chat", "chat", "oncall", "none"]));
        for _ in 0..rng.u8(0..4) {
            root.children.push(Self::generate(rng, &["oncall", "dba", "chat", "none"], 1));
        }
        if chance(rng, 70) {
            root.children.insert(rng.usize(0..=root.children.len()), Self::critical_to("oncall"));
        }
        root
    }

    fn of_backup(rng: &mut Rng) -> Self {
        let mut root = Self::to("backup");
        if chance(rng, 45) {
            root.receiver = "none";
            root.children.push(Self::critical_to("backup"));
        }
        while chance(rng, 30) {
            let route = Self::generate(rng, &["backup", "none"], 1);
            root.children.insert(rng.usize(0..=root.children.len()), route);
        }
        root
    }

    /// The routes at which an alert ends.
    pub(crate) fn matching(&self, labels: Labels) -> Vec<&Self> {
        let mut found = Vec::new();
        for child in &self.children {
            if child.matcher.iter().all(|matcher| matcher.matches(labels)) {
                found.extend(child.matching(labels));
                if !child.continues {
                    break;
                }
            }
        }
        if found.is_empty() { vec![self] } else { found }
    }

    pub(crate) fn is_muted(&self) -> bool {
        self.mute == Some("always")
    }

    fn any(&self, test: &dyn Fn(&Self) -> bool) -> bool {
        test(self) || self.children.iter().any(|child| child.any(test))
    }

    fn fields(&self) -> String {
        let mut fields = vec![format!("receiver: {}", self.receiver)];
        if let Some(matcher) = &self.matcher {
            fields.push(format!("matchers: [{}], continue: {}", matcher.yaml(), self.continues));
        }
        fields.extend(self.mute.map(|name| format!("mute_time_intervals: [{name}]")));
        let children = self.children.iter().map(|child| format!("{{{}}}", child.fields()));
        fields.push(format!("routes: [{}]", children.collect::<Vec<_>>().join(", ")));
        fields.join(", ")
    }

    /// A whole configuration. Each receiver posts to its name under `url`. `timers` are fields of
    /// the root route, each followed by a comma.
    pub(crate) fn yaml(&self, url: &str, timers: &str) -> String {
        let webhook =
            |name| format!("{{name: {name}, webhook_configs: [{{url: '{url}/{name}'}}]}}");
        format!(
            "route: {{group_by: [alertname], {timers} {}}}\n\
             receivers: [{{name: none}}, {{name: chat, slack_configs: [{{api_url: '{url}/chat'}}]}}, {}]\n\
             {INTERVALS}",
            self.fields(),
            ["oncall", "dba", "backup"].map(webhook).join(", ")
        )
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Backup {
    Drilled,
    /// Its key is wrong, and it has never been drilled.
    Untried,
    /// It was drilled. Then its key was revoked, and a second drill failed.
    Revoked,
    /// It was drilled. Then it was given a wrong key.
    Rekeyed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Program {
    Tocsin,
    Alertmanager,
}

#[derive(Debug, Clone)]
pub(crate) struct Setup {
    pub(crate) rules: Vec<Rule>,
    pub(crate) alertmanager: Route,
    pub(crate) backup_routes: Route,
    /// The routes of both before they drifted. The drill ran with these.
    pub(crate) earlier: [Route; 2],
    /// Whether the Alertmanager is older than 0.28.
    pub(crate) is_old: bool,
    /// Whether `--delivery.pagers` is set.
    pub(crate) names_pagers: bool,
    /// Whether that flag, or one of its items, matches no integration.
    pub(crate) is_misnamed: bool,
    /// The severity that must page.
    pub(crate) must_page: Option<&'static str>,
    pub(crate) backup: Backup,
    /// Whether tocsin restarts before the verdict.
    pub(crate) restarts: bool,
    /// Whether the Alertmanager dies. Otherwise its pagers reject every request.
    pub(crate) has_outage: bool,
    /// Without clustering there are only counters, which `oncall` and `dba` share.
    pub(crate) is_clustered: bool,
    /// Whether `--delivery.pagers` has an item for each receiver.
    pub(crate) names_receivers: bool,
    /// Whether `dba` keeps working, so that its successes mix with the failures of `oncall`.
    pub(crate) spares_dba: bool,
    /// The program that crashes while the alerts fire.
    pub(crate) crashes: Option<Program>,
}

impl Setup {
    pub(crate) fn generate(seed: u64) -> Self {
        let rng = &mut Rng::with_seed(seed);
        let names = &["A", "B", "C", "D", "E", "F"][..rng.usize(3..=6)];
        let earlier = [Route::of_alertmanager(rng), Route::of_backup(rng)];
        let names_pagers = rng.u8(0..10) < 9;
        Self {
            rules: names.iter().map(|name| Rule::generate(name, rng)).collect(),
            alertmanager: if chance(rng, 30) {
                Route::of_alertmanager(rng)
            } else {
                earlier[0].clone()
            },
            backup_routes: if chance(rng, 20) { Route::of_backup(rng) } else { earlier[1].clone() },
            earlier,
            is_old: chance(rng, 20),
            names_pagers,
            is_misnamed: names_pagers && chance(rng, 3),
            must_page: match rng.u8(0..20) {
                0..=7 => Some("critical"),
                8 => Some("critcal"),
                _ if !names_pagers => Some("critical"),
                _ => None,
            },
            backup: match rng.u8(0..30) {
                0 => Backup::Untried,
                1 | 2 => Backup::Revoked,
                3 => Backup::Rekeyed,
                _ => Backup::Drilled,
            },
            restarts: chance(rng, 40),
            has_outage: chance(rng, 25),
            is_clustered: chance(rng, if names_pagers { 50 } else { 95 }),
            names_receivers: chance(rng, 50),
            spares_dba: chance(rng, 30),
            crashes: match rng.u8(0..5) {
                0 => Some(Program::Tocsin),
                1 => Some(Program::Alertmanager),
                _ => None,
            },
        }
    }

    pub(crate) fn flags(&self) -> Vec<String> {
        let kind = if self.is_misnamed { "pagerduty" } else { "webhook" };
        let pagers = if self.names_receivers {
            format!("dba/webhook,oncall/{kind}")
        } else {
            kind.to_owned()
        };
        let mut flags =
            Vec::from_iter(self.names_pagers.then(|| format!("--delivery.pagers={pagers}")));
        flags.extend(self.must_page.map(|it| format!("--delivery.must-page=severity={it}")));
        flags
    }

    fn is_pager(&self, route: &Route) -> bool {
        PAGERS.contains(&route.receiver) || (!self.names_pagers && route.receiver == "chat")
    }

    pub(crate) fn is_broken(&self, receiver: &str) -> bool {
        self.has_outage || !(self.spares_dba && receiver == "dba")
    }

    fn must_page(&self, labels: Labels) -> bool {
        self.must_page == Some(labels.severity)
    }

    fn reaches_pager(&self, labels: Labels) -> bool {
        self.alertmanager.matching(labels).iter().any(|route| self.is_pager(route))
    }

    fn reaches_backup(&self, labels: Labels) -> bool {
        self.backup_routes.matching(labels).iter().any(|route| route.receiver == "backup")
    }

    /// Returns true if a person should be woken now. Without named pagers, tocsin promises that only
    /// for the alerts that must page.
    fn should_wake(&self, labels: Labels) -> bool {
        let routes = self.alertmanager.matching(labels);
        if self.reaches_pager(labels) {
            let is_promised = self.names_pagers || self.must_page(labels);
            let mut due = routes.iter().filter(|route| self.is_pager(route) && !route.is_muted());
            is_promised && due.any(|route| self.is_broken(route.receiver))
        } else {
            self.must_page(labels) && routes.iter().any(|route| route.receiver == "chat")
        }
    }

    /// Returns true if the backup's routes opt out of the alert, or their time intervals mute it.
    fn is_waived(&self, labels: Labels) -> bool {
        let routes = self.backup_routes.matching(labels);
        if self.reaches_backup(labels) {
            return routes.iter().all(|route| route.receiver != "backup" || route.is_muted());
        }
        let is_explicit = |route: &&Route| route.matcher.is_some() && route.children.is_empty();
        !self.must_page(labels) && routes.iter().all(is_explicit)
    }

    fn is_unrouted(&self, labels: Labels) -> bool {
        self.reaches_pager(labels) && !self.reaches_backup(labels) && !self.is_waived(labels)
    }

    /// The rules whose alerts the backup must receive under PROTECTED. `is_doubted` tells whether
    /// the check warns that a rule's result depends on its series.
    pub(crate) fn promised(&self, is_doubted: impl Fn(&str) -> bool) -> Vec<&'static str> {
        let is_undetermined = |rule: &Rule| {
            let possible = rule.possible();
            let may_differ = possible.iter().any(|labels| !self.is_unrouted(*labels));
            self.is_unrouted(rule.labels)
                && !self.must_page(rule.labels)
                && (may_differ || (possible.len() > 1 && is_doubted(rule.labels.name)))
        };
        let rules = self.rules.iter().filter(|rule| {
            self.should_wake(rule.labels) && !self.is_waived(rule.labels) && !is_undetermined(rule)
        });
        rules.map(|rule| rule.labels.name).collect()
    }

    /// A reason why this setup does not deserve PROTECTED.
    pub(crate) fn flaw(&self) -> Option<&'static str> {
        let alerts: Vec<Labels> = self.rules.iter().map(|rule| rule.labels).collect();
        let required: Vec<Labels> =
            alerts.iter().copied().filter(|it| self.must_page(*it)).collect();
        let is_blind = |route: &Route| route.mute.is_some() && self.is_pager(route);
        let has_gap = |severity| {
            let rule = |name| Rule {
                labels: Labels { name, severity, team: "" },
                has_templated_severity: false,
                has_static_team: false,
            };
            let mut possible = ["A", "B", "C"].into_iter().flat_map(|name| rule(name).possible());
            possible.any(|labels| !self.reaches_backup(labels))
        };
        let is_protected =
            |labels: &Labels| self.reaches_pager(*labels) && self.reaches_backup(*labels);
        let flaws = [
            (self.backup != Backup::Drilled, "the backup does not work"),
            (!self.is_clustered && !self.names_pagers, "there is no log to read"),
            (self.is_misnamed, "the flag names no pager"),
            (self.is_old && self.alertmanager.any(&is_blind), "a route cannot be confirmed"),
            (alerts.iter().any(|it| self.is_unrouted(*it)), "the fallback ignores a page"),
            (!self.reaches_backup(SILENT), "a dead Prometheus pages no one"),
            (self.must_page.is_some_and(has_gap), "the fallback ignores an alert that must page"),
            (
                self.must_page.is_some() && !required.iter().any(|it| self.reaches_pager(*it)),
                "no must-page rule reaches a pager",
            ),
            (!alerts.iter().any(is_protected), "nothing is protected"),
        ];
        flaws.into_iter().find(|(applies, _)| *applies).map(|(_, flaw)| flaw)
    }
}

/// Returns true if the check's output warns that this rule's result depends on its series.
pub(crate) fn doubts(printed: &str, rule: &str) -> bool {
    let mut warnings = printed.lines().filter(|line| line.contains("depending on their series"));
    warnings.any(|line| line.split([' ', ',', '.']).any(|word| word == rule))
}

fn chance(rng: &mut Rng, percent: u8) -> bool {
    rng.u8(0..100) < percent
}

fn pick(rng: &mut Rng, items: &[&'static str]) -> &'static str {
    items[rng.usize(0..items.len())]
}
