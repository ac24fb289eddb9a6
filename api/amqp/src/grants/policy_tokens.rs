//! A connection's policy tokens, indexed by resource.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use percent_encoding::percent_decode_str;
use roost_model::Timestamp;

use super::Scope;

/// The maximum number of tokens tried per path to authorize a link, newest first. Tokens for the same path differ in
/// policy, case or percent-encoding.
const MAX_CANDIDATES: usize = 16;

/// A verified token of a policy.
#[derive(Debug)]
pub(crate) struct PolicyToken {
    pub(crate) text: String,
    pub(crate) scope: Scope,
    pub(crate) expires_at: Timestamp,
}

/// The newest token of each scope.
#[derive(Debug, Default)]
pub(super) struct PolicyTokens {
    /// The tokens, keyed by insertion order.
    by_number: BTreeMap<u64, Arc<PolicyToken>>,
    by_scope: HashMap<Scope, u64>,
    by_path: BTreeSet<(PathKey, u64)>,
    hasher: RandomState,
}

/// The hash of a path in lower case. A collision only adds a candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PathKey(u64);

impl PolicyTokens {
    pub(super) fn len(&self) -> usize {
        self.by_number.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_number.is_empty()
    }

    pub(super) fn get(&self, scope: &Scope) -> Option<&Arc<PolicyToken>> {
        self.by_number.get(self.by_scope.get(scope)?)
    }

    pub(super) fn oldest(&self) -> Option<&Arc<PolicyToken>> {
        self.by_number.values().next()
    }

    /// Inserts a token, replacing any with the same scope.
    pub(super) fn insert(&mut self, token: PolicyToken) {
        let newest = self.by_number.last_key_value();
        let number = newest.map_or(0, |(number, _)| number + 1);
        // An id in the path may have been encoded twice.
        let written = &token.scope.path;
        let decoded = percent_decode_str(written).decode_utf8_lossy();
        let keys = [self.key(written), self.key(&decoded)];
        if let Some(older) = self.by_scope.insert(token.scope.clone(), number) {
            self.by_number.remove(&older);
            for key in keys {
                self.by_path.remove(&(key, older));
            }
        }
        self.by_path.extend(keys.map(|key| (key, number)));
        self.by_number.insert(number, Arc::new(token));
    }

    /// Returns the tokens whose path is a prefix of `resource`, ignoring case and percent-encoding, newest first. The
    /// caller verifies them.
    pub(super) fn candidates(&self, resource: &[&str]) -> impl Iterator<Item = &Arc<PolicyToken>> {
        let mut numbers = BTreeSet::new();
        for length in 0..=resource.len() {
            let key = self.key(&resource[..length].join("/"));
            let found = self.by_path.range((key, 0)..=(key, u64::MAX));
            numbers.extend(found.rev().take(MAX_CANDIDATES).map(|(_, number)| *number));
        }
        let newest_first = numbers.into_iter().rev();
        newest_first.filter_map(|number| self.by_number.get(&number))
    }

    pub(super) fn remove_expired(&mut self, now: Timestamp) {
        let before = self.len();
        self.by_number.retain(|_, token| token.expires_at > now);
        if self.len() < before {
            let kept = &self.by_number;
            self.by_scope.retain(|_, number| kept.contains_key(number));
            self.by_path.retain(|(_, number)| kept.contains_key(number));
        }
    }

    fn key(&self, path: &str) -> PathKey {
        PathKey(self.hasher.hash_one(path.to_ascii_lowercase()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(policy: &str, path: &str, end: u64) -> PolicyToken {
        PolicyToken {
            text: format!("{policy} {end}"),
            scope: Scope {
                policy: policy.to_owned(),
                path: path.into(),
            },
            expires_at: Timestamp(end),
        }
    }

    fn candidates(tokens: &PolicyTokens, resource: &str) -> Vec<String> {
        let resource: Vec<&str> = resource.split('/').collect();
        tokens
            .candidates(&resource)
            .map(|token| token.text.clone())
            .collect()
    }

    #[test]
    fn the_newest_token_of_a_scope_is_kept_until_it_expires() {
        let mut tokens = PolicyTokens::default();
        for (policy, end) in [("a", 30), ("b", 20), ("a", 10)] {
            tokens.insert(token(policy, "", end));
        }
        assert_eq!(candidates(&tokens, "devices"), ["a 10", "b 20"]);
        assert_eq!(tokens.by_path.len(), 2);
        tokens.remove_expired(Timestamp(10));
        assert_eq!(candidates(&tokens, "devices"), ["b 20"]);
        assert_eq!((tokens.by_scope.len(), tokens.by_path.len()), (1, 1));
    }

    #[test]
    fn only_tokens_for_a_prefix_of_the_resource_are_candidates() {
        let mut tokens = PolicyTokens::default();
        tokens.insert(token("groups", "stream/consumergroups", 1));
        tokens.insert(token("modules", "devices/a%3Ab/modules", 1));
        tokens.insert(token("other", "%1", 1));
        for (resource, expected) in [
            ("stream/ConsumerGroups/$Default", &["groups 1"][..]),
            ("devices/a:b/modules/m", &["modules 1"]),
            ("devices/a%3Ab/modules/m", &["modules 1"]),
            ("stream", &[]),
            ("messages/devicebound", &[]),
        ] {
            assert_eq!(candidates(&tokens, resource), expected, "{resource}");
        }
    }

    #[test]
    fn the_candidate_limit_applies_per_path() {
        let mut tokens = PolicyTokens::default();
        tokens.insert(token("hub", "", 1));
        for policy in 0..100 {
            tokens.insert(token(&policy.to_string(), "messages", 1));
        }
        let found = candidates(&tokens, "messages/devicebound");
        assert_eq!(found[0], "99 1");
        assert_eq!(found[MAX_CANDIDATES..], ["hub 1"]);
    }
}
