//! An index from topic filters to their subscribers.

use std::collections::BTreeMap;

use crate::filter::Filter;

/// One level of the index. Wildcards are children like any other: no topic has such a level.
#[derive(Debug)]
pub(crate) struct Trie<T> {
    children: BTreeMap<Box<str>, Box<Trie<T>>>,
    subscribers: BTreeMap<u64, T>,
}

impl<T> Default for Trie<T> {
    fn default() -> Self {
        Self {
            children: BTreeMap::new(),
            subscribers: BTreeMap::new(),
        }
    }
}

impl<T> Trie<T> {
    pub(crate) fn insert(&mut self, filter: &Filter, id: u64, subscriber: T) {
        let mut node = self;
        for level in filter.levels() {
            node = node.children.entry(level.into()).or_default();
        }
        node.subscribers.insert(id, subscriber);
    }

    pub(crate) fn remove(&mut self, filter: &Filter, id: u64) {
        self.remove_below(filter.levels(), id);
    }

    fn remove_below(&mut self, mut levels: std::str::Split<'_, char>, id: u64) {
        let Some(level) = levels.next() else {
            self.subscribers.remove(&id);
            return;
        };
        if let Some(child) = self.children.get_mut(level) {
            child.remove_below(levels, id);
            if child.is_empty() {
                self.children.remove(level);
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.children.is_empty() && self.subscribers.is_empty()
    }

    /// Calls `visit` once for each matching filter of each subscriber.
    pub(crate) fn visit(&self, topic: &str, visit: &mut impl FnMut(&T)) {
        self.visit_below(topic.split('/'), !topic.starts_with('$'), visit);
    }

    fn visit_below(
        &self,
        mut levels: std::str::Split<'_, char>,
        wildcards_match: bool,
        visit: &mut impl FnMut(&T),
    ) {
        let wildcard = |name: &str| self.children.get(name).filter(|_| wildcards_match);
        if let Some(rest) = wildcard("#") {
            rest.subscribers.values().for_each(&mut *visit);
        }
        let Some(level) = levels.next() else {
            self.subscribers.values().for_each(visit);
            return;
        };
        for child in [wildcard("+"), self.children.get(level)]
            .into_iter()
            .flatten()
        {
            child.visit_below(levels.clone(), true, visit);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::filter::tests::{all_filters, all_topics};

    #[test]
    fn the_trie_finds_exactly_the_matching_filters_and_ends_empty() {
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
        assert!(trie.is_empty());
    }
}
