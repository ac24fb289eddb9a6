//! Matches field names, and suggests corrections for misspelt ones.

use std::fmt;

use roost_model::nearest::{Reach, is_same, nearest};
use serde::de::{DeserializeSeed, Deserializer, Visitor};
use serde_json::value::RawValue;

use crate::dto::{ExtraFields, extra_members};

/// The fields that an object may have.
pub(super) struct FieldSet {
    /// The fields that the Rust type deserializes.
    fields: &'static [&'static str],
    extra: &'static ExtraFields,
}

/// The treatment of a field.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Field {
    /// A known field, with its canonical name.
    Read(&'static str),
    Ignored,
    Unknown(String),
}

impl FieldSet {
    /// Looks up a type by the `name` and `fields` that serde reports for it.
    pub(super) fn of(name: &str, fields: &'static [&'static str]) -> Self {
        let extra = extra_members(name);
        FieldSet { fields, extra }
    }

    /// Looks up a field case-insensitively, preferring an exact match.
    fn find(&self, input: &str) -> Field {
        let same = |name: &&&str| name.eq_ignore_ascii_case(input);
        let exact = self.fields.iter().find(|name| **name == input);
        if let Some(name) = exact.or_else(|| self.fields.iter().find(same)) {
            return Field::Read(name);
        }
        let mut ignored = self.extra.ignored.iter();
        if ignored.any(|name| name.eq_ignore_ascii_case(input)) {
            Field::Ignored
        } else {
            Field::Unknown(input.to_owned())
        }
    }

    /// Returns the [critical field](ExtraFields::critical) that an unknown field probably misspells. Either the names
    /// are similar, or the unknown name is the field's `last_word` and its value is valid for the field.
    pub(super) fn misspelt_critical_field(
        &self,
        input: &str,
        value: &RawValue,
    ) -> Option<&'static str> {
        let text = || serde_json::from_str(value.get()).unwrap_or_else(|_| value.get().to_owned());
        let intended = self.extra.critical.iter().find(|field| {
            nearest(input, [field.name], Reach::Qualified).is_some()
                || (is_same(input, field.last_word) && (field.is_value)(&text()))
        });
        intended.map(|field| field.name)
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
    pub(super) fn advice(&self, input: &str) -> String {
        let mut nested = self.extra.nested.iter();
        let nested = nested.find(|(name, _)| is_same(name, input));
        let intended = nested.map(|(_, path)| *path);
        let fields = self.fields.iter().copied();
        match intended.or_else(|| nearest(input, fields, Reach::Qualified)) {
            Some(intended) => format!("did you mean `{intended}`?"),
            None => format!("expected one of {}", self.all().join(", ")),
        }
    }
}

/// Deserializes a field name and looks it up in the set.
impl<'de> DeserializeSeed<'de> for &FieldSet {
    type Value = Field;

    fn deserialize<D: Deserializer<'de>>(self, name: D) -> Result<Field, D::Error> {
        name.deserialize_str(self)
    }
}

impl<'de> Visitor<'de> for &FieldSet {
    type Value = Field;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a field name")
    }

    fn visit_str<E>(self, name: &str) -> Result<Field, E> {
        Ok(self.find(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_name_gets_suggestions() {
        let field_set = FieldSet::of("ImportRequest", &["id", "importMode", "ImportMode", "tags"]);
        for (input, advice) in [
            ("ImportModee", "did you mean `importMode`?"),
            (
                "Primary_Key",
                "did you mean `authentication.symmetricKey.primaryKey`?",
            ),
            ("x", "expected one of id, importMode, tags"),
        ] {
            assert_eq!(field_set.advice(input), advice, "{input}");
        }
    }
}
