//! The placeholder `{user:PREFIX*SUFFIX}` of topic templates.

use std::fmt;

const OPENING: &str = "{user:";

/// A placeholder for the part of a user name between a prefix and a suffix. For the user `printer_7`,
/// `{user:printer_*}` is `7`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UserPart<'a> {
    prefix: &'a str,
    suffix: &'a str,
}

impl<'a> UserPart<'a> {
    /// Creates a placeholder. Returns `None` if the prefix or suffix has a character with a meaning in templates.
    pub fn new(prefix: &'a str, suffix: &'a str) -> Option<Self> {
        let is_plain = |text: &str| !text.contains(['{', '}', '*', '/', '+', '#', '%']);
        (is_plain(prefix) && is_plain(suffix)).then_some(Self { prefix, suffix })
    }

    /// Returns the text before the first placeholder, the placeholder, and the text after it. Returns `None` if there
    /// is none, or if the first is malformed.
    pub fn split(template: &'a str) -> Option<(&'a str, Self, &'a str)> {
        let (before, rest) = template.split_once(OPENING)?;
        let (pattern, after) = rest.split_once('}')?;
        let (prefix, suffix) = pattern.split_once('*')?;
        Some((before, Self::new(prefix, suffix)?, after))
    }

    /// Returns the placeholders of a template.
    pub fn all_in(template: &'a str) -> impl Iterator<Item = Self> {
        std::iter::successors(Self::split(template), |(_, _, after)| Self::split(after))
            .map(|(_, part, _)| part)
    }

    /// Returns the part of `user` that the placeholder stands for, or `None` if the name does not match or the part
    /// would be empty.
    pub fn of(self, user: &str) -> Option<&str> {
        let part = user.strip_prefix(self.prefix)?.strip_suffix(self.suffix)?;
        (!part.is_empty()).then_some(part)
    }
}

impl fmt::Display for UserPart<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{OPENING}{}*{}}}", self.prefix, self.suffix)
    }
}

#[cfg(test)]
mod tests {
    use crate::plain::TopicNames;

    #[test]
    fn a_part_is_filled_only_from_a_name_that_matches_and_is_usable() {
        for (template, user, expected) in [
            ("{user:p_*}/status", "p_7", Some("7/status")),
            ("a/x{user:p_*.eu}-%u", "p_7.eu", Some("a/x7-p_7.eu")),
            ("{user:p_*}/{user:*7}", "p_7", Some("7/p_")),
            ("a/{user:p_*}", "p_%c", Some("a/%c")),
            ("a/%u", "{user:*}x", Some("a/{user:*}x")),
            ("a/{user:p_*}", "q_7", None),
            ("a/{user:p_*}", "p_", None),
            ("a/{user:ab*bc}", "abc", None),
            ("a/{user:p_*}", "p_#", None),
            ("{user:p_*}/#", "p_devices", None),
            ("{user:p_*}/#", "p_$roost", None),
        ] {
            let filled = TopicNames::new("id", user, Some("client")).grant(template);
            assert_eq!(filled.as_deref(), expected, "{template} {user}");
        }
    }
}
