//! Matches field names, and suggests corrections for misspelt ones.

use std::fmt;

use roost_model::nearest::{Reach, is_same, nearest};
use serde::de::{DeserializeSeed, Deserializer, Visitor};
use serde_json::value::RawValue;

use crate::dto::{ExtraMembers, extra_members};

/// The fields that an object may have.
pub(super) struct Members {
    /// The fields that its type reads.
    fields: &'static [&'static str],
    beside: &'static ExtraMembers,
}

/// The treatment of a field.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Member {
    /// A known field, with its canonical name.
    Read(&'static str),
    PassedOver,
    Unknown(String),
}

impl Members {
    /// Looks up a type by the `name` and `fields` that serde reports for it.
    pub(super) fn of(name: &str, fields: &'static [&'static str]) -> Self {
        let beside = extra_members(name);
        Members { fields, beside }
    }

    /// Looks up a field case-insensitively, preferring an exact match.
    fn find(&self, given: &str) -> Member {
        let same = |name: &&&str| name.eq_ignore_ascii_case(given);
        let exact = self.fields.iter().find(|name| **name == given);
        if let Some(name) = exact.or_else(|| self.fields.iter().find(same)) {
            return Member::Read(name);
        }
        let mut passed_over = self.beside.passed_over.iter();
        if passed_over.any(|name| name.eq_ignore_ascii_case(given)) {
            Member::PassedOver
        } else {
            Member::Unknown(given.to_owned())
        }
    }

    /// Returns the [decisive field](ExtraMembers::decisive) of the type, if an unknown field seems to be it in another
    /// spelling: its name is almost the same, or is the last word of that name and has one of its values.
    pub(super) fn decisive_field_meant(
        &self,
        given: &str,
        value: &RawValue,
    ) -> Option<&'static str> {
        let text = || serde_json::from_str(value.get()).unwrap_or_else(|_| value.get().to_owned());
        let meant = self.beside.decisive.iter().find(|field| {
            nearest(given, [field.name], Reach::Qualified).is_some()
                || (is_same(given, field.last_word) && (field.is_value)(&text()))
        });
        meant.map(|field| field.name)
    }

    /// Returns the field names, without those that differ from an earlier one only in case.
    fn all(&self) -> Vec<&'static str> {
        let mut all: Vec<&'static str> = Vec::new();
        for name in self.fields {
            if !all.iter().any(|known| known.eq_ignore_ascii_case(name)) {
                all.push(name);
            }
        }
        all
    }

    /// Suggests the field that an unknown name probably means, or else lists the valid ones.
    pub(super) fn advice(&self, given: &str) -> String {
        let mut further_in = self.beside.further_in.iter();
        let further_in = further_in.find(|(name, _)| is_same(name, given));
        let meant = further_in.map(|(_, path)| *path);
        let fields = self.fields.iter().copied();
        match meant.or_else(|| nearest(given, fields, Reach::Qualified)) {
            Some(meant) => format!("did you mean `{meant}`?"),
            None => format!("there is {}", self.all().join(", ")),
        }
    }
}

/// Reads a name.
impl<'de> DeserializeSeed<'de> for &Members {
    type Value = Member;

    fn deserialize<D: Deserializer<'de>>(self, name: D) -> Result<Member, D::Error> {
        name.deserialize_str(self)
    }
}

impl<'de> Visitor<'de> for &Members {
    type Value = Member;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a field name")
    }

    fn visit_str<E>(self, name: &str) -> Result<Member, E> {
        Ok(self.find(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_name_gets_suggestions() {
        let members = Members::of("ImportRequest", &["id", "importMode", "ImportMode", "tags"]);
        for (given, advice) in [
            ("ImportModee", "did you mean `importMode`?"),
            (
                "Primary_Key",
                "did you mean `authentication.symmetricKey.primaryKey`?",
            ),
            ("x", "there is id, importMode, tags"),
        ] {
            assert_eq!(members.advice(given), advice, "{given}");
        }
    }
}
