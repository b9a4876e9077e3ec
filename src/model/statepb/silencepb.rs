//! `silencepb`: silences.

use std::collections::BTreeMap;

use super::wire::WireTime;

/// One matcher of a silence.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Matcher {
    #[prost(enumeration = "MatcherType", tag = "1")]
    pub r#type: i32,
    #[prost(string, tag = "2")]
    pub name: String,
    /// The value or regular expression.
    #[prost(string, tag = "3")]
    pub pattern: String,
}

/// A matcher's operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Enumeration)]
#[repr(i32)]
pub enum MatcherType {
    /// `=`
    Equal = 0,
    /// `=~`
    Regexp = 1,
    /// `!=`
    NotEqual = 2,
    /// `!~`
    NotRegexp = 3,
}

/// Matchers that must all match.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct MatcherSet {
    #[prost(message, repeated, tag = "1")]
    pub matchers: Vec<Matcher>,
}

/// A comment as versions before 0.5 kept it.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Comment {
    #[prost(string, tag = "1")]
    pub author: String,
    #[prost(string, tag = "2")]
    pub comment: String,
    #[prost(message, optional, tag = "3")]
    pub timestamp: Option<WireTime>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Silence {
    /// A UUID.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The first matcher set, for versions before 0.32, which read no other.
    #[prost(message, repeated, tag = "2")]
    pub matchers: Vec<Matcher>,
    #[prost(message, optional, tag = "3")]
    pub starts_at: Option<WireTime>,
    #[prost(message, optional, tag = "4")]
    pub ends_at: Option<WireTime>,
    /// The later version wins a merge.
    #[prost(message, optional, tag = "5")]
    pub updated_at: Option<WireTime>,
    /// Comments of old versions.
    #[prost(message, repeated, tag = "7")]
    pub comments: Vec<Comment>,
    #[prost(string, tag = "8")]
    pub created_by: String,
    #[prost(string, tag = "9")]
    pub comment: String,
    /// Annotations (0.32 and later).
    #[prost(btree_map = "string, string", tag = "10")]
    pub annotations: BTreeMap<String, String>,
    /// Matcher sets, of which one must match (0.32 and later).
    #[prost(message, repeated, tag = "11")]
    pub matcher_sets: Vec<MatcherSet>,
    /// Present since Alertmanager 0.34, but never evaluated.
    #[prost(message, repeated, tag = "12")]
    pub receiver_matcher_sets: Vec<MatcherSet>,
}

/// A silence with its retention deadline.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct MeshSilence {
    #[prost(message, optional, tag = "1")]
    pub silence: Option<Silence>,
    /// The silence's end plus the retention period.
    #[prost(message, optional, tag = "2")]
    pub expires_at: Option<WireTime>,
}

impl Silence {
    /// Moves the legacy `comments` and `matchers` into their current fields.
    #[must_use]
    pub fn upgraded(mut self) -> Self {
        if let Some(first) = self.comments.drain(..).next() {
            self.created_by = first.author;
            self.comment = first.comment;
        }
        let matchers = std::mem::take(&mut self.matchers);
        if self.matcher_sets.is_empty() && !matchers.is_empty() {
            self.matcher_sets.push(MatcherSet { matchers });
        }
        self
    }

    /// Copies the first matcher set into `matchers`, where older versions expect it.
    #[must_use]
    pub fn with_legacy_matchers(mut self) -> Self {
        if let Some(first) = self.matcher_sets.first() {
            self.matchers.clone_from(&first.matchers);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_silences_are_upgraded_and_new_ones_readable_by_old_versions() {
        let matcher = Matcher { r#type: 0, name: "alertname".into(), pattern: "Foo".into() };
        let old = Silence {
            matchers: vec![matcher.clone()],
            comments: vec![Comment {
                author: "alice".into(),
                comment: "why".into(),
                timestamp: None,
            }],
            ..Default::default()
        };
        let new = old.upgraded();
        assert_eq!((new.created_by.as_str(), new.comment.as_str()), ("alice", "why"));
        assert_eq!(new.matcher_sets, [MatcherSet { matchers: vec![matcher.clone()] }]);
        assert!(new.matchers.is_empty() && new.comments.is_empty());
        assert_eq!(new.with_legacy_matchers().matchers, [matcher]);
    }
}
