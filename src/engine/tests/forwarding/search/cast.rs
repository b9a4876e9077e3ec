//! The alerts of a run. Each choice is independent of the others.

use std::ops::Range;

use fastrand::Rng;

use super::script::{Grouping, Kind, LASTING, RESOLVE_TIMEOUT, Role, Source};
use super::setup::{Recipe, Setup, TENANTS};
use crate::engine::tests::world::{Disturbance, Episode, MINUTE};

/// When most alerts begin. The lasting ones have been paged by then.
pub(super) const ONSET: u64 = 7 * MINUTE;

#[derive(Clone, Copy)]
pub(super) enum Length {
    /// Shorter than `group_wait`.
    TooShort,
    /// It ends just after its first flush.
    Brief,
    /// It ends just after its second flush.
    Medium,
    Lasting,
}

impl Length {
    pub(super) fn after(self, start: u64, setup: &Setup) -> Range<u64> {
        let Setup { group_wait, group_interval, .. } = *setup;
        start..match self {
            Self::TooShort => start + group_wait / 2,
            Self::Brief => start + group_wait + 15,
            Self::Medium => start + group_wait + group_interval + 15,
            Self::Lasting => LASTING,
        }
    }
}

struct Cast<'a> {
    setup: &'a Setup,
    random: &'a mut Rng,
    sources: Vec<Source>,
}

impl Cast<'_> {
    fn rule(&mut self) -> Kind {
        Kind::Rule { hold: if self.random.bool() { 0 } else { 5 * MINUTE } }
    }

    fn event(&mut self) -> Kind {
        match self.random.u8(..5) {
            0 => Kind::Shortened,
            1 | 2 => Kind::Expiring { has_start: self.random.bool() },
            _ => Kind::OpenEnded { is_resolved: self.random.bool() },
        }
    }

    fn any_kind(&mut self) -> Kind {
        match self.random.u8(..4) {
            0 | 1 => self.rule(),
            2 => Kind::Job,
            _ => self.event(),
        }
    }

    fn any_length(&mut self) -> Length {
        use Length::{Brief, Lasting, Medium, TooShort};
        self.random.choice([TooShort, Brief, Brief, Medium, Medium, Medium, Lasting]).unwrap()
    }

    /// Adds an alert. The alerts of one `ensemble` have one tenant.
    fn add(
        &mut self,
        ensemble: usize,
        name: &str,
        kind: Kind,
        start: u64,
        length: Length,
    ) -> &mut Source {
        let mut firing = length.after(start, self.setup);
        if kind == (Kind::OpenEnded { is_resolved: false }) {
            firing.end = start + RESOLVE_TIMEOUT;
        }

        let mut source = Source::new(name, name, kind, firing);
        source.tenant = (self.setup.recipe == Recipe::Tenants).then_some(TENANTS[ensemble % 2]);
        source.is_removable = source.is_rule() && self.random.u8(..4) != 0;
        self.sources.push_mut(source)
    }

    fn add_any(&mut self, ensemble: usize, name: &str, start: u64) -> &mut Source {
        let (kind, length) = (self.any_kind(), self.any_length());
        self.add(ensemble, name, kind, start, length)
    }

    fn add_switches(&mut self) {
        for name in ["Watchdog", "Heartbeat"] {
            let source = self.add(0, name, Kind::Rule { hold: 0 }, 5, Length::Lasting);
            (source.role, source.is_removable) = (Role::Switch, false);
        }
    }

    fn add_singles(&mut self) {
        let kinds = [("rule", self.rule()), ("job", Kind::Job), ("event", self.event())];
        for (name, kind) in kinds {
            let (tenant, length) = (self.random.usize(..2), self.any_length());
            let grouping = self.random.choice([Grouping::ByLabel, Grouping::Alone]).unwrap();
            self.add(tenant, name, kind, ONSET, length).grouping = grouping;
        }
    }

    fn add_shared_group(&mut self) {
        let kind = self.rule();
        let kind = self.random.choice([kind, kind, Kind::Job, Kind::Bypass]).unwrap();
        let grouping = if self.random.u8(..3) == 0 { Grouping::Pooled } else { Grouping::ByLabel };
        let has_healthy_job = kind == Kind::Bypass && self.random.bool();
        let standing = self.add(1, "standing", kind, 10, Length::Lasting);
        (standing.group, standing.grouping) = ("shared".to_owned(), grouping);
        (standing.is_removable, standing.has_healthy_job) = (false, has_healthy_job);

        let joining = self.add_any(1, "joining", ONSET);
        (joining.group, joining.grouping) = ("shared".to_owned(), grouping);
    }

    /// The inhibitor's rule is edited rather than removed, so that its old alert inhibits the new one.
    fn add_edited(&mut self, at: u64) {
        let Some(old) = self.sources.iter().find(|it| it.role == Role::Inhibitor) else { return };
        if old.is_removable && old.firing_at(at).is_some() {
            let (alertname, kind) = (old.alertname.clone(), old.kind);
            let new = self.add(0, "edited", kind, at, Length::Lasting);
            (new.alertname, new.role, new.is_removable) = (alertname, Role::Target, false);
        }
    }

    fn add_inhibition(&mut self) {
        self.add_any(0, "inhibitor", ONSET).role = Role::Inhibitor;

        let start = self.random.choice([ONSET - 3 * MINUTE, ONSET, 2 * ONSET]).unwrap();
        let group = if self.random.bool() { "inhibitor" } else { "target" };
        let target = self.add_any(0, "target", start);
        (target.role, target.group, target.is_removable) = (Role::Target, group.to_owned(), false);
    }

    fn add_silenced(&mut self) {
        let until = if self.random.bool() { ONSET + 2 * MINUTE } else { 1000 * MINUTE };
        self.add_any(1, "silenced", ONSET).role = Role::Silenced { until };
    }

    fn add_flapping(&mut self) {
        let (kind, setup) = (if self.random.bool() { self.rule() } else { Kind::Job }, self.setup);
        let gap = if self.random.bool() { 20 } else { setup.group_interval + MINUTE };
        let source = self.add(0, "flapping", kind, ONSET, Length::Brief);
        source.firings.push(Length::Lasting.after(source.firings[0].end + gap, setup));
    }
}

pub(super) fn draw(setup: &Setup, episodes: &[Episode], random: &mut Rng) -> Vec<Source> {
    let mut cast = Cast { setup, random, sources: Vec::new() };
    cast.add_switches();
    cast.add_singles();
    cast.add_shared_group();
    cast.add_inhibition();
    if cast.random.bool() {
        cast.add_silenced()
    } else {
        cast.add_flapping()
    }

    let removal = episodes.iter().find(|it| it.disturbance == Disturbance::RemovedRules);
    if let Some(removal) = removal.filter(|_| cast.random.bool()) {
        cast.add_edited(removal.period.start);
    }
    cast.sources
}
