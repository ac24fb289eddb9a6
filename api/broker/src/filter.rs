//! Topic names and topic filters (MQTT 5.0, 4.7).

use std::fmt;

use roost_model::plain::topic_matches as matches;
use thiserror::Error;

/// Maximum number of levels in a filter, which bounds the depth of the trie.
const MAX_LEVELS: usize = 200;

/// A valid topic filter.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Filter(Box<str>);

/// An invalid topic name or filter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidTopic {
    #[error("must not be empty")]
    Empty,
    #[error("must not contain the character NUL")]
    Nul,
    #[error("must not contain the wildcards + and #")]
    Wildcard,
    #[error("a wildcard must fill a whole level")]
    PartialLevel,
    #[error("# must be the last level")]
    HashNotLast,
    #[error("must have at most {MAX_LEVELS} levels")]
    TooDeep,
}

/// Checks a topic name.
///
/// # Errors
/// The name is empty, or has a wildcard or NUL.
pub fn check_topic(topic: &str) -> Result<(), InvalidTopic> {
    match topic.bytes().find(|byte| matches!(byte, 0 | b'+' | b'#')) {
        Some(0) => Err(InvalidTopic::Nul),
        Some(_) => Err(InvalidTopic::Wildcard),
        None if topic.is_empty() => Err(InvalidTopic::Empty),
        None => Ok(()),
    }
}

/// Truncates a topic or filter for error messages.
pub(crate) fn excerpt(topic: &str) -> &str {
    roost_model::shorten(topic, 200)
}

impl Filter {
    /// Parses a filter.
    ///
    /// # Errors
    /// Returns the first syntax rule that the filter violates.
    pub fn parse(text: &str) -> Result<Self, InvalidTopic> {
        if text.is_empty() {
            return Err(InvalidTopic::Empty);
        }
        if text.contains('\0') {
            return Err(InvalidTopic::Nul);
        }
        let count = text.split('/').count();
        if count > MAX_LEVELS {
            return Err(InvalidTopic::TooDeep);
        }
        for (index, level) in text.split('/').enumerate() {
            if level == "#" && index + 1 < count {
                return Err(InvalidTopic::HashNotLast);
            }
            if level.len() > 1 && level.contains(['+', '#']) {
                return Err(InvalidTopic::PartialLevel);
            }
        }
        Ok(Self(text.into()))
    }

    /// Returns the filter as it was written.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn levels(&self) -> std::str::Split<'_, char> {
        self.0.split('/')
    }

    /// Returns whether the filter matches a topic name. A leading wildcard matches no topic that begins with `$`.
    pub fn matches(&self, topic: &str) -> bool {
        matches(&self.0, topic)
    }

    /// Returns the filter that matches exactly the topics which both match, or `None` if there is no such topic.
    pub fn intersect(&self, other: &Self) -> Option<Self> {
        if excludes_system_topic(&self.0, &other.0) || excludes_system_topic(&other.0, &self.0) {
            return None;
        }
        let mut left = self.levels();
        let mut right = other.levels();
        let mut levels = Vec::new();
        loop {
            match (left.next(), right.next()) {
                (None, None) => break,
                (Some("#"), level) => {
                    levels.extend(level.into_iter().chain(right));
                    break;
                }
                (level, Some("#")) => {
                    levels.extend(level.into_iter().chain(left));
                    break;
                }
                (Some("+"), Some(level)) | (Some(level), Some("+")) => levels.push(level),
                (Some(first), Some(second)) if first == second => levels.push(first),
                _ => return None,
            }
        }
        let text = levels.join("/");
        (!text.is_empty()).then(|| Self(text.into()))
    }

    /// Returns whether this filter matches every topic that `other` matches.
    pub fn covers(&self, other: &Self) -> bool {
        self.intersect(other).as_ref() == Some(other)
    }

    /// Returns the string with which every matching topic begins.
    pub(crate) fn prefix(&self) -> &str {
        match self.0.find(['+', '#']) {
            // `a/#` also matches `a`.
            Some(index) if self.0[index..].starts_with('#') => &self.0[..index.saturating_sub(1)],
            Some(index) => &self.0[..index],
            None => &self.0,
        }
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl AsRef<str> for Filter {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

fn excludes_system_topic(filter: &str, topic: &str) -> bool {
    topic.starts_with('$') && filter.starts_with(['+', '#'])
}

/// Visits the filters that match a topic. They must be sorted and distinct; the search is logarithmic in their number.
pub(crate) fn visit_matching<T: AsRef<str>>(sorted: &[T], topic: &str, visit: &mut impl FnMut(&T)) {
    match sorted {
        // A consumer of a whole fleet usually has one filter, which is faster to match than to search.
        [only] if matches(only.as_ref(), topic) => visit(only),
        [_] => {}
        _ => visit_from(sorted, 0, Some(topic), visit),
    }
}

/// Returns whether [`visit_matching`] finds a filter.
pub(crate) fn any_matches<T: AsRef<str>>(sorted: &[T], topic: &str) -> bool {
    let mut is_found = false;
    visit_matching(sorted, topic, &mut |_: &T| is_found = true);
    is_found
}

/// Matches the remaining levels of a topic against filters that share a prefix of `offset` bytes. That prefix ends at a
/// level boundary.
fn visit_from<T: AsRef<str>>(
    sorted: &[T],
    offset: usize,
    topic: Option<&str>,
    visit: &mut impl FnMut(&T),
) {
    let wildcards_match = offset > 0 || topic.is_none_or(|topic| !topic.starts_with('$'));
    if wildcards_match && let Some(filter) = continuing_with(sorted, offset, "#").first() {
        visit(filter);
    }
    let Some(topic) = topic.filter(|_| !sorted.is_empty()) else {
        return;
    };
    let (level, rest) = topic
        .split_once('/')
        .map_or((topic, None), |(level, rest)| (level, Some(rest)));
    for name in wildcards_match.then_some("+").into_iter().chain([level]) {
        let named = continuing_with(sorted, offset, name);
        let end = offset + name.len();
        if let Some(filter) = named.first()
            && rest.is_none()
            && filter.as_ref().len() == end
        {
            visit(filter);
        }
        visit_from(continuing_with(named, end, "/"), end + 1, rest, visit);
    }
}

/// Returns the filters that continue with `text` at `offset`.
fn continuing_with<'a, T: AsRef<str>>(sorted: &'a [T], offset: usize, text: &str) -> &'a [T] {
    let start = sorted.partition_point(|filter| filter.as_ref()[offset..].cmp(text).is_lt());
    let count =
        sorted[start..].partition_point(|filter| filter.as_ref()[offset..].starts_with(text));
    &sorted[start..start + count]
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn paths(alphabet: &[&str]) -> Vec<String> {
        let mut all: Vec<String> = alphabet.iter().map(|level| (*level).to_owned()).collect();
        let mut longest = all.clone();
        for _ in 0..2 {
            let longer = longest
                .iter()
                .flat_map(|path| alphabet.iter().map(move |level| format!("{path}/{level}")));
            longest = longer.collect();
            all.extend(longest.clone());
        }
        all
    }

    /// Returns every filter of up to three levels over a small alphabet.
    pub(crate) fn all_filters() -> Vec<Filter> {
        let texts = paths(&["a", "$s", "", "+", "#"]);
        texts
            .iter()
            .filter_map(|text| Filter::parse(text).ok())
            .collect()
    }

    pub(crate) fn all_topics() -> Vec<String> {
        let mut topics = paths(&["a", "b", "$s", ""]);
        topics.retain(|topic| !topic.is_empty());
        topics
    }

    #[test]
    fn filters_match_according_to_the_mqtt_standard() {
        for (filter, topic, expected) in [
            ("a/#", "a", true),
            ("a/#", "a/b/c", true),
            ("a/+", "a", false),
            ("a/+", "a/", true),
            ("+/+", "/a", true),
            ("+", "/a", false),
            ("#", "$roost/x", false),
            ("+/x", "$roost/x", false),
            ("$roost/#", "$roost/x", true),
        ] {
            let matches = Filter::parse(filter).unwrap().matches(topic);
            assert_eq!(matches, expected, "{filter} {topic}");
        }
    }

    #[test]
    fn an_intersection_matches_the_topics_common_to_both_filters() {
        let filters = all_filters();
        let topics = all_topics();
        for first in &filters {
            for second in &filters {
                let both = first.intersect(second);
                for topic in &topics {
                    assert_eq!(
                        both.as_ref().is_some_and(|both| both.matches(topic)),
                        first.matches(topic) && second.matches(topic),
                        "{first} {second} {topic}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_search_finds_exactly_the_matching_filters() {
        let mut filters = all_filters();
        filters.extend(["a!", "ab/#", "a-/a"].map(|text| Filter::parse(text).unwrap()));
        filters.sort_unstable();
        for topic in all_topics() {
            let mut found = Vec::new();
            visit_matching(&filters, &topic, &mut |filter: &Filter| {
                found.push(filter.clone())
            });
            found.sort_unstable();
            let expected = filters.iter().filter(|filter| filter.matches(&topic));
            assert_eq!(found, Vec::from_iter(expected.cloned()), "{topic}");
        }
    }

    #[test]
    fn matching_topics_begin_with_the_prefix() {
        for filter in all_filters() {
            for topic in all_topics().iter().filter(|topic| filter.matches(topic)) {
                assert!(topic.starts_with(filter.prefix()), "{filter} {topic}");
            }
        }
    }

    #[test]
    fn invalid_filters_are_refused() {
        assert_eq!(Filter::parse("a/#/b"), Err(InvalidTopic::HashNotLast));
        assert_eq!(Filter::parse("a+"), Err(InvalidTopic::PartialLevel));
        assert_eq!(Filter::parse(&"/".repeat(200)), Err(InvalidTopic::TooDeep));
    }
}
