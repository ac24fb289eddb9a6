//! `LIKE` patterns: `%` stands for any run of characters, `_` for one.

use std::collections::{HashMap, HashSet};

/// Why a pattern can't be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum InvalidPattern {
    #[error("the escape must be one character")]
    Escape,
    #[error("the pattern ends in its escape character")]
    DanglingEscape,
}

/// A compiled pattern.
///
/// Matching time is bounded by the lengths of the text and the pattern even for adversarial input, because queries and
/// twins come from different parties.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LikePattern {
    text: String,
    escape: Option<char>,
    /// The pattern split at runs of `%`.
    pieces: Vec<Piece>,
}

/// A part of a pattern without `%`.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Piece {
    Text(String),
    /// A piece containing `_`, represented as `None`.
    Wildcards(Vec<Option<char>>),
}

impl LikePattern {
    pub(super) fn parse(text: String, escape: Option<&str>) -> Result<Self, InvalidPattern> {
        let escape = match escape.map(|escape| (escape.chars().next(), escape.chars().count())) {
            None => None,
            Some((Some(char), 1)) => Some(char),
            Some(_) => return Err(InvalidPattern::Escape),
        };
        let mut pieces = Vec::new();
        let mut piece = Vec::new();
        let mut chars = text.chars();
        while let Some(char) = chars.next() {
            match char {
                char if Some(char) == escape => {
                    piece.push(Some(chars.next().ok_or(InvalidPattern::DanglingEscape)?));
                }
                // Consecutive `%` are equivalent to one.
                '%' if piece.is_empty() && !pieces.is_empty() => {}
                '%' => pieces.push(Piece::new(std::mem::take(&mut piece))),
                '_' => piece.push(None),
                char => piece.push(Some(char)),
            }
        }
        pieces.push(Piece::new(piece));
        Ok(Self {
            text,
            escape,
            pieces,
        })
    }

    /// Returns the pattern as written.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the escape character, which makes the next character literal.
    pub fn escape(&self) -> Option<char> {
        self.escape
    }

    /// Returns whether the pattern matches all of `text`.
    pub fn matches(&self, text: &str) -> bool {
        let (first, after) = match self.pieces.as_slice() {
            [] => return text.is_empty(),
            [only] => return only.match_prefix(text) == Some(text.len()),
            [first, after @ ..] => (first, after),
        };
        let Some((last, middle)) = after.split_last() else {
            return false;
        };
        let Some(mut from) = first.match_prefix(text) else {
            return false;
        };
        // The leftmost match of a piece leaves the most room for later pieces.
        for piece in middle {
            match piece.find(&text[from..]) {
                Some(end) => from += end,
                None => return false,
            }
        }
        last.matches_suffix(&text[from..])
    }
}

// === impl Piece ===

impl Piece {
    fn new(chars: Vec<Option<char>>) -> Self {
        match chars.iter().copied().collect::<Option<String>>() {
            Some(text) => Piece::Text(text),
            None => Piece::Wildcards(chars),
        }
    }

    /// Returns the length of the piece's match at the start of the text.
    fn match_prefix(&self, text: &str) -> Option<usize> {
        match self {
            Piece::Text(piece) => text.starts_with(piece.as_str()).then_some(piece.len()),
            Piece::Wildcards(piece) => {
                let mut chars = text.chars();
                let matched = piece.iter().all(|expected| {
                    chars
                        .next()
                        .is_some_and(|char| matches_char(*expected, char))
                });
                matched.then(|| text.len() - chars.as_str().len())
            }
        }
    }

    fn matches_suffix(&self, text: &str) -> bool {
        match self {
            Piece::Text(piece) => text.ends_with(piece.as_str()),
            Piece::Wildcards(piece) => {
                let mut chars = text.chars().rev();
                let mut expected = piece.iter().rev();
                expected.all(|expected| {
                    chars
                        .next()
                        .is_some_and(|char| matches_char(*expected, char))
                })
            }
        }
    }

    /// Returns the end offset of the first match.
    fn find(&self, text: &str) -> Option<usize> {
        match self {
            Piece::Text(piece) => text.find(piece.as_str()).map(|at| at + piece.len()),
            Piece::Wildcards(piece) => find_with_wildcards(text, piece),
        }
    }
}

fn matches_char(expected: Option<char>, char: char) -> bool {
    expected.is_none_or(|expected| expected == char)
}

/// Returns the end offset of the first match. Scans window by window, so an early match is cheap in a long string.
fn find_with_wildcards(text: &str, piece: &[Option<char>]) -> Option<usize> {
    let window = piece.len() * 2 + 64;
    let mut from = 0;
    loop {
        let rest = &text[from..];
        let chars: Vec<(usize, char)> = rest.char_indices().take(window).collect();
        if let Some(start) = first_match(&chars, piece) {
            let end = chars.get(start + piece.len());
            let end = end.map(|(at, _)| *at).or_else(|| {
                let (at, last) = chars.last()?;
                Some(at + last.len_utf8())
            });
            return Some(from + end.unwrap_or(0));
        }
        if chars.len() < window {
            return None;
        }
        // Resume at the first start position that did not fit in this window.
        from += chars.get(window + 1 - piece.len())?.0;
    }
}

/// Returns the index of the first match. Each pattern character filters a bitset of start positions, 64 at a time.
fn first_match(text: &[(usize, char)], piece: &[Option<char>]) -> Option<usize> {
    let positions = (text.len() + 1).checked_sub(piece.len())?;
    let words = text.len() / 64 + 1;
    let mut found: HashMap<char, Vec<u64>> = HashMap::new();
    let expected: HashSet<char> = piece.iter().copied().flatten().collect();
    for (at, (_, char)) in text.iter().enumerate() {
        if expected.contains(char) {
            found.entry(*char).or_insert_with(|| vec![0; words])[at / 64] |= 1 << (at % 64);
        }
    }
    let mut candidates = vec![u64::MAX; positions.div_ceil(64)];
    if let Some(last) = candidates.last_mut()
        && !positions.is_multiple_of(64)
    {
        *last = (1 << (positions % 64)) - 1;
    }
    for (offset, char) in piece.iter().enumerate() {
        let Some(char) = char else { continue };
        let bits = found.get(char)?;
        let word = offset / 64;
        let bit = offset % 64;
        let bits = |at: usize| bits.get(at).copied().unwrap_or(0);
        for (at, candidates) in candidates.iter_mut().enumerate() {
            let carry = match bit {
                0 => 0,
                bit => bits(at + word + 1) << (64 - bit),
            };
            *candidates &= (bits(at + word) >> bit) | carry;
        }
    }
    let word = candidates.iter().position(|candidates| *candidates != 0)?;
    Some(word * 64 + candidates[word].trailing_zeros() as usize)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn like(text: &str, pattern: &str) -> bool {
        LikePattern::parse(pattern.to_owned(), None)
            .unwrap()
            .matches(text)
    }

    #[test]
    fn percent_matches_any_string_and_underscore_one_character() {
        for (text, pattern) in [
            ("", ""),
            ("", "%%"),
            ("line-4", "line-_"),
            ("\u{e4}b", "_b"),
            ("building43", "b%43"),
            ("aXbXc", "a%b%c"),
            ("abab", "%ab"),
        ] {
            assert!(like(text, pattern), "{text} LIKE {pattern}");
        }
        for (text, pattern) in [
            ("", "_"),
            ("ab", "a"),
            ("a", "ab"),
            ("abc", "%b"),
            ("A", "a"),
        ] {
            assert!(!like(text, pattern), "{text} LIKE {pattern}");
        }
    }

    #[test]
    fn an_escaped_character_matches_literally() {
        let pattern = LikePattern::parse("100!%".into(), Some("!")).unwrap();
        assert!(pattern.matches("100%") && !pattern.matches("1000"));
        let parse = |text: &str, escape| LikePattern::parse(text.into(), Some(escape)).unwrap_err();
        assert_eq!(parse("a!", "!"), InvalidPattern::DanglingEscape);
        assert_eq!(parse("a", ""), InvalidPattern::Escape);
        assert_eq!(parse("a", "!!"), InvalidPattern::Escape);
    }

    /// A brute-force reference matcher.
    fn naive(text: &[char], pattern: &[char]) -> bool {
        match (pattern.first(), text.first()) {
            (None, first) => first.is_none(),
            (Some('%'), _) => {
                naive(text, &pattern[1..]) || (!text.is_empty() && naive(&text[1..], pattern))
            }
            (Some('_'), Some(_)) => naive(&text[1..], &pattern[1..]),
            (Some(expected), Some(found)) => expected == found && naive(&text[1..], &pattern[1..]),
            (Some(_), None) => false,
        }
    }

    proptest! {
        #[test]
        fn matching_agrees_with_brute_force(text in "[ab]{0,8}", pattern in "[ab%_]{0,7}") {
            let chars = |text: &str| text.chars().collect::<Vec<_>>();
            prop_assert_eq!(like(&text, &pattern), naive(&chars(&text), &chars(&pattern)));
        }

        #[test]
        fn pieces_with_wildcards_match_at_any_offset(
            before in "[ab]{0,200}",
            piece in "[ab\u{e4}]{1,90}",
            gap in 0_usize..90,
            after in "[ab]{0,70}",
        ) {
            let text = format!("{before}{piece}{after}");
            let mut pattern: Vec<char> = piece.chars().collect();
            let gap = gap % pattern.len();
            pattern[gap] = '_';
            let pattern: String = pattern.into_iter().collect();
            let found = format!("%{pattern}%");
            let missed = format!("%{pattern}c%");
            prop_assert!(like(&text, &found));
            prop_assert!(!like(&text, &missed));
        }
    }
}
