//! Translates a silence with `__tenant__` matchers for one tenant's Alertmanager.
//!
//! An entry that sends `X-Scope-OrgID` removes that label from its alerts, so a copy with
//! `__tenant__="a"` would mute nothing. Such a silence goes only to the tenants that it matches, and
//! without those matchers.

use std::borrow::Cow;

use crate::model::{
    ApiMatcher, GettableSilence, Matcher, RegexBudget, SilenceMatcher, TENANT_LABEL,
};

fn matches(matcher: &ApiMatcher, value: &str) -> bool {
    let SilenceMatcher { kind, name, value: pattern } = matcher.clone().into();
    Matcher::new_untrusted(kind, &name, &pattern, &mut RegexBudget::default())
        .is_ok_and(|it| it.matches_value(value))
}

pub(in super::super) fn names_tenants(matchers: &[ApiMatcher]) -> bool {
    matchers.iter().any(|it| it.name == TENANT_LABEL)
}

/// Returns true if the silence applies to an entry that sends this tenant. One that sends none gets the
/// alerts of all.
pub(in super::super) fn covers(silence: &GettableSilence, tenant: Option<&str>) -> bool {
    let mut own = silence.matchers.iter().filter(|it| it.name == TENANT_LABEL);
    tenant.is_none_or(|tenant| own.all(|it| matches(it, tenant)))
}

/// The matchers for an Alertmanager that has only one tenant's alerts.
pub(super) fn without_tenant(matchers: &[ApiMatcher]) -> Cow<'_, [ApiMatcher]> {
    if !names_tenants(matchers) {
        return Cow::Borrowed(matchers);
    }

    let mut others = Vec::from_iter(matchers.iter().filter(|it| it.name != TENANT_LABEL).cloned());
    // Alertmanager rejects a silence whose matchers all match an empty label set.
    if others.iter().all(|it| matches(it, "")) {
        let (name, value) = ("alertname".to_owned(), ".+".to_owned());
        others.push(ApiMatcher { is_equal: Some(true), is_regex: true, name, value });
    }
    Cow::Owned(others)
}
