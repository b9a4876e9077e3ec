//! Recognizes silences by their content. Alertmanager chooses a new silence's ID, so after a lost
//! response nothing else shows which silence it has made.

use std::collections::{BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};

use super::tenants::{names_tenants, without_tenant};
use crate::engine::SilenceOrigin;
use crate::engine::mute::origin::Lineage;
use crate::model::{ApiMatcher, GettableSilence, Silence, SilenceState};

/// Silences, indexed by their IDs and their content.
#[derive(Debug, Default)]
pub(in super::super) struct Listed<'a> {
    by_id: HashMap<&'a str, &'a GettableSilence>,
    by_content: HashMap<u64, Vec<&'a GettableSilence>>,
}

impl<'a> Listed<'a> {
    pub(in super::super) fn new(silences: &'a [GettableSilence]) -> Self {
        let mut listed = Self::default();
        for silence in silences {
            listed.by_id.insert(&silence.id, silence);
            listed.by_content.entry(content_key(silence)).or_default().push(silence);
        }
        listed
    }

    pub(super) fn get(&self, id: &str) -> Option<&'a GettableSilence> {
        self.by_id.get(id).copied()
    }

    /// Includes every silence that has the content of `other`.
    pub(super) fn like(&self, other: &GettableSilence) -> &[&'a GettableSilence] {
        self.by_content.get(&content_key(other)).map_or(&[], Vec::as_slice)
    }

    /// The one of these handovers that an Alertmanager's silence was made from. A peer has no edit
    /// to compare with, and the original may have been expired since, so the ends need not agree.
    pub(in super::super) fn original_of(
        &self,
        theirs: &GettableSilence,
    ) -> Option<&'a GettableSilence> {
        let is_created_from = |ours: &GettableSilence| {
            ours.starts_at.at.unix_seconds() <= theirs.starts_at.at.unix_seconds()
                && theirs.starts_at.at.min(theirs.updated_at.at) <= ours.ends_at.at
        };
        // An update in place keeps Alertmanager's start.
        let is_updated_from = |ours: &GettableSilence| {
            (ours.starts_at.at..=ours.ends_at.at).contains(&theirs.updated_at.at)
                && (is_expired(ours) || end(ours) == end(theirs))
        };
        let originals = self.like(theirs).iter().copied().filter(|ours| {
            has_same_content(theirs, ours) && (is_created_from(ours) || is_updated_from(ours))
        });
        originals
            .max_by_key(|ours| (end(ours) == end(theirs), ours.starts_at.at, ours.updated_at.at))
    }
}

/// Equal for silences with the same content.
pub(super) fn content_key(silence: &GettableSilence) -> u64 {
    let matchers = without_tenant(&silence.matchers);
    let matchers = BTreeSet::from_iter(matchers.iter().map(|it| (&it.name, &it.value)));
    let mut hasher = DefaultHasher::new();
    (&silence.created_by, &silence.comment, matchers).hash(&mut hasher);
    hasher.finish()
}

pub(in super::super) fn is_handover_id(id: &str) -> bool {
    SilenceOrigin::of_id(id).is_some()
}

/// Whether an Alertmanager has created or updated `theirs` from `ours`.
pub(super) fn is_known_copy(
    theirs: &GettableSilence,
    ours: &GettableSilence,
    lineage: &Lineage,
) -> bool {
    lineage.successors(&ours.id).any(|id| *id == theirs.id) && !is_handover_id(&theirs.id)
}

/// Whether `theirs` is what an Alertmanager makes of `ours`. It moves a start in the past to the
/// time of the request.
pub(super) fn is_exact_copy(theirs: &GettableSilence, ours: &GettableSilence) -> bool {
    let starts = ours.starts_at.at.unix_seconds()
        ..=ours.starts_at.at.max(theirs.updated_at.at).unix_seconds();
    starts.contains(&theirs.starts_at.at.unix_seconds()) && is_alike(theirs, ours)
}

/// Whether tocsin's version of a silence differs from `theirs`, and would win a merge against it.
pub(in super::super) fn is_overridden(theirs: &GettableSilence, ours: &Silence) -> bool {
    ours.updated_at > theirs.updated_at.at
        && !(ours.starts_at.unix_millis() == theirs.starts_at.at.unix_millis()
            && is_alike(theirs, &GettableSilence::new(ours, ours.updated_at)))
}

/// Whether they differ in nothing but their starts.
pub(super) fn is_alike(left: &GettableSilence, right: &GettableSilence) -> bool {
    end(left) == end(right) && has_same_content(left, right)
}

pub(super) fn has_same_content(left: &GettableSilence, right: &GettableSilence) -> bool {
    (&left.created_by, &left.comment) == (&right.created_by, &right.comment)
        && has_same_matchers(left, right)
}

/// The copy in a tenant's Alertmanager lacks the matchers that name the tenant.
pub(super) fn has_same_matchers(left: &GettableSilence, right: &GettableSilence) -> bool {
    let are_same = |left: &[ApiMatcher], right: &[ApiMatcher]| {
        left.iter().all(|it| right.contains(it)) && right.iter().all(|it| left.contains(it))
    };
    let (left, right) = (&left.matchers, &right.matchers);
    if names_tenants(left) == names_tenants(right) {
        are_same(left, right)
    } else {
        are_same(&without_tenant(left), &without_tenant(right))
    }
}

/// By the Alertmanager's own clock.
pub(in super::super) fn is_expired(theirs: &GettableSilence) -> bool {
    theirs.status.state == SilenceState::Expired.as_str()
}

/// API v2 has millisecond precision.
pub(super) fn end(silence: &GettableSilence) -> i64 {
    silence.ends_at.at.unix_millis()
}
