use super::labels::Labels;
use super::object::{Ingress, Metadata};

/// Returns a target for each path of each host.
pub(super) fn targets(metadata: &Metadata, ingress: &Ingress, group: &mut Labels) -> Vec<Labels> {
    group.meta_if("ingress_class_name", ingress.spec.ingress_class_name.as_deref());
    group.object("ingress", metadata);
    let mut targets = Vec::new();
    for rule in &ingress.spec.rules {
        let mut hosts = ingress.spec.tls.iter().flat_map(|tls| &tls.hosts);
        let scheme =
            if hosts.any(|pattern| host_matches(pattern, &rule.host)) { "https" } else { "http" };
        let paths = rule
            .http
            .as_ref()
            .map(|http| http.paths.iter().map(|path| path.path.as_str()).collect());
        for path in paths.unwrap_or_else(|| vec!["/"]) {
            let mut target = Labels::of_target(&rule.host, None);
            target.meta("ingress_scheme", scheme);
            target.meta("ingress_host", rule.host.as_str());
            target.meta("ingress_path", if path.is_empty() { "/" } else { path });
            targets.push(target);
        }
    }
    targets
}

/// Whether `host` matches a TLS host name, whose first label may be `*`.
fn host_matches(pattern: &str, host: &str) -> bool {
    let parent = host.split_once('.').map(|(_, parent)| parent);
    pattern == host || pattern.strip_prefix("*.").is_some_and(|pattern| Some(pattern) == parent)
}
