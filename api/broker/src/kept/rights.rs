//! A session's earlier rights, which still apply to the messages published while they were in effect.

use bincode::{Decode, Encode};

use crate::filter::{Filter, any_matches};

/// The topic filters that a session was allowed and denied. Both lists are sorted and free of duplicates.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KeptRights {
    allowed: Vec<String>,
    denied: Vec<String>,
}

impl KeptRights {
    pub(crate) fn new(allowed: &[Filter], denied: &[Filter]) -> Self {
        Self {
            allowed: sorted(allowed),
            denied: sorted(denied),
        }
    }

    /// Returns the parts of a filter that were allowed. They can include denied topics.
    pub(super) fn restrict(&self, filter: &Filter) -> Vec<Filter> {
        let allowed = self.allowed.iter();
        allowed
            .filter_map(|text| Filter::parse(text).ok()?.intersect(filter))
            .collect()
    }

    pub(crate) fn may_receive(&self, topic: &str) -> bool {
        any_matches(&self.allowed, topic) && !any_matches(&self.denied, topic)
    }
}

fn sorted(filters: &[Filter]) -> Vec<String> {
    let mut texts: Vec<String> = filters.iter().map(Filter::to_string).collect();
    texts.sort_unstable();
    texts.dedup();
    texts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_that_was_denied_stays_denied() {
        let filter = |text: &str| Filter::parse(text).unwrap();
        let allowed = [filter("b/#"), filter("a/+")];
        let rights = KeptRights::new(&allowed, &[filter("b/secret")]);
        assert_ne!(rights, KeptRights::new(&allowed, &[]));
        assert!(rights.may_receive("a/x") && rights.may_receive("b/x"));
        assert!(!rights.may_receive("b/secret") && !rights.may_receive("c"));
    }
}
