//! The name of a rack or site: nodes that may fail together.

use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

const MAX_LENGTH: usize = 63;

/// A failure domain. Names are compared exactly.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Zone(String);

/// An invalid zone name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid zone {0:?}: must be 1 to {MAX_LENGTH} characters of A-Z, a-z, 0-9, `-._`")]
pub struct InvalidZone(String);

impl Zone {
    /// Whether the names differ only in case and punctuation.
    pub(crate) fn is_spelled_like(&self, other: &Zone) -> bool {
        self.folded() == other.folded()
    }

    /// Returns whether the names differ by one typo: two adjacent letters swapped, or a letter added, dropped or
    /// replaced. Ignores digits, final letters and standalone letters, which are used to number zones.
    pub(crate) fn is_one_typo_from(&self, other: &Zone) -> bool {
        let own = self.0.to_ascii_lowercase();
        let other = other.0.to_ascii_lowercase();
        let own = own.as_bytes();
        let other = other.as_bytes();
        let prefix = common_length(own.iter(), other.iter());
        let suffix = common_length(own[prefix..].iter().rev(), other[prefix..].iter().rev());
        let follows_letter = own[..prefix].last().is_some_and(u8::is_ascii_alphabetic);
        let rest = &own[own.len() - suffix..];
        let precedes_letter = rest.first().is_some_and(u8::is_ascii_alphabetic);
        let is_in_word = precedes_letter || (follows_letter && !rest.is_empty());
        match (
            &own[prefix..own.len() - suffix],
            &other[prefix..other.len() - suffix],
        ) {
            ([a, b], [c, d]) => (a, b) == (d, c) && [a, b].iter().all(|x| x.is_ascii_alphabetic()),
            ([a], [b]) => is_in_word && a.is_ascii_alphabetic() && b.is_ascii_alphabetic(),
            ([a], []) | ([], [a]) => is_in_word && a.is_ascii_alphabetic(),
            _ => false,
        }
    }

    fn folded(&self) -> String {
        let kept = self.0.chars().filter(char::is_ascii_alphanumeric);
        kept.map(|c| c.to_ascii_lowercase()).collect()
    }
}

fn common_length<'a>(a: impl Iterator<Item = &'a u8>, b: impl Iterator<Item = &'a u8>) -> usize {
    a.zip(b).take_while(|(a, b)| a == b).count()
}

impl TryFrom<String> for Zone {
    type Error = InvalidZone;

    fn try_from(name: String) -> Result<Zone, InvalidZone> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        if (1..=MAX_LENGTH).contains(&name.len()) && name.chars().all(is_allowed) {
            Ok(Zone(name))
        } else {
            Err(InvalidZone(name))
        }
    }
}

impl FromStr for Zone {
    type Err = InvalidZone;

    fn from_str(name: &str) -> Result<Zone, InvalidZone> {
        Zone::try_from(name.to_owned())
    }
}

impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zone(name: &str) -> Zone {
        name.parse().unwrap()
    }

    #[test]
    fn the_error_for_an_invalid_zone_name_states_the_rule() {
        for name in ["", "rack 1", "räck", &"a".repeat(64)] {
            let error = name.parse::<Zone>().unwrap_err().to_string();
            assert!(error.contains("must be 1 to 63 characters"), "{error}");
        }
    }

    #[test]
    fn typos_are_distinguished_from_numbered_zones() {
        assert!(zone("Rack_1").is_spelled_like(&zone("rack-1")));
        for typo in ["rakc-1", "rac-1", "raack-1", "rach-1", "tack-1"] {
            assert!(zone(typo).is_one_typo_from(&zone("rack-1")), "{typo}");
            assert!(zone("rack-1").is_one_typo_from(&zone(typo)), "{typo}");
        }
        for (one, other) in [
            ("rack-1", "rack-2"),
            ("rack1", "rack10"),
            ("rack12", "rack21"),
            ("eu-west-1a", "eu-west-1b"),
            ("a", "b"),
            ("racka", "rackb"),
            ("a-1", "b-1"),
            ("east", "west"),
        ] {
            assert!(!zone(one).is_one_typo_from(&zone(other)), "{one} {other}");
        }
    }
}
