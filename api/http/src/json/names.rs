//! Names of members, and what is meant by those that are almost right.

use std::fmt;

use roost_model::nearest::{Reach, is_same, nearest};
use serde::de::{DeserializeSeed, Deserializer, Visitor};
use serde_json::value::RawValue;

use crate::dto::{ExtraMembers, extra_members};

/// The members that an object may have.
pub(super) struct Members {
    /// Those that its type reads.
    fields: &'static [&'static str],
    beside: &'static ExtraMembers,
}

/// The treatment of a member.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Member {
    /// It is read under this name.
    Read(&'static str),
    PassedOver,
    Unknown(String),
}

impl Members {
    /// `name` and `fields` are those that serde knows a type by.
    pub(super) fn of(name: &str, fields: &'static [&'static str]) -> Self {
        let beside = extra_members(name);
        Members { fields, beside }
    }

    /// Letter case decides only where two members differ in nothing else.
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

    /// The [decisive field](ExtraMembers::decisive) of the type, if an unknown field seems to be it in another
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

    /// Each once: some differ in letter case alone.
    fn all(&self) -> Vec<&'static str> {
        let mut all: Vec<&'static str> = Vec::new();
        for name in self.fields {
            if !all.iter().any(|known| known.eq_ignore_ascii_case(name)) {
                all.push(name);
            }
        }
        all
    }

    /// Which member was meant by a name that there is not, or else which ones there are.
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
        f.write_str("the name of a member")
    }

    fn visit_str<E>(self, name: &str) -> Result<Member, E> {
        Ok(self.find(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_name_leads_to_what_there_is() {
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
