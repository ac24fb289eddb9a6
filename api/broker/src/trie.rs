//! An index from topic filters to their subscribers.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::filter::Filter;

/// A trie of levels, stored as a sorted map in which a node is the range of filters with a common prefix. Its memory is
/// therefore proportional to the filters' text, however many levels they have.
#[derive(Debug)]
pub(crate) struct Trie<T> {
    filters: BTreeMap<Box<str>, BTreeMap<u64, T>>,
}

impl<T> Default for Trie<T> {
    fn default() -> Self {
        Self {
            filters: BTreeMap::new(),
        }
    }
}

impl<T> Trie<T> {
    pub(crate) fn insert(&mut self, filter: &Filter, id: u64, subscriber: T) {
        let subscribers = self.filters.entry(filter.as_str().into()).or_default();
        subscribers.insert(id, subscriber);
    }

    pub(crate) fn remove(&mut self, filter: &Filter, id: u64) {
        if let Some(subscribers) = self.filters.get_mut(filter.as_str()) {
            subscribers.remove(&id);
            if subscribers.is_empty() {
                self.filters.remove(filter.as_str());
            }
        }
    }

    /// Calls `visit` once for each matching filter of each subscriber.
    pub(crate) fn visit(&self, topic: &str, visit: &mut impl FnMut(&T)) {
        let mut prefix = String::with_capacity(topic.len() + 2);
        self.visit_below(&mut prefix, topic, visit);
    }

    /// Visits the filters that begin with `prefix`, which is empty or ends with `/`, and whose remainder matches `topic`.
    fn visit_below(&self, prefix: &mut String, topic: &str, visit: &mut impl FnMut(&T)) {
        let length = prefix.len();
        let (level, rest) = match topic.split_once('/') {
            Some((level, rest)) => (level, Some(rest)),
            None => (topic, None),
        };
        let is_system_topic = length == 0 && topic.starts_with('$');
        let wildcards: &[&str] = if is_system_topic { &[] } else { &["#", "+"] };
        for name in wildcards.iter().copied().chain([level]) {
            prefix.truncate(length);
            prefix.push_str(name);
            if name == "#" {
                self.visit_filter(prefix, visit);
            } else if let Some(rest) = rest {
                prefix.push('/');
                if self.has_prefix(prefix) {
                    self.visit_below(prefix, rest, visit);
                }
            } else {
                self.visit_filter(prefix, visit);
                // `a/#` also matches `a`.
                prefix.push_str("/#");
                self.visit_filter(prefix, visit);
            }
        }
    }

    fn visit_filter(&self, filter: &str, visit: &mut impl FnMut(&T)) {
        if let Some(subscribers) = self.filters.get(filter) {
            subscribers.values().for_each(visit);
        }
    }

    fn has_prefix(&self, prefix: &str) -> bool {
        let bounds = (Bound::Included(prefix), Bound::Unbounded);
        let first = self.filters.range::<str, _>(bounds).next();
        first.is_some_and(|(filter, _)| filter.starts_with(prefix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::filter::tests::{all_filters, all_topics};

    #[test]
    fn the_trie_finds_exactly_the_matching_filters_and_is_empty_after_removal() {
        let filters = all_filters();
        let mut trie = Trie::default();
        for (id, filter) in filters.iter().enumerate() {
            trie.insert(filter, id as u64, id);
        }
        for topic in all_topics() {
            let mut found = Vec::new();
            trie.visit(&topic, &mut |id| found.push(*id));
            found.sort_unstable();
            let expected = (0..filters.len()).filter(|id| filters[*id].matches(&topic));
            assert_eq!(found, expected.collect::<Vec<_>>(), "{topic}");
        }
        for (id, filter) in filters.iter().enumerate() {
            trie.remove(filter, id as u64);
        }
        assert!(trie.filters.is_empty());
    }
}
