//! Validates field names during deserialization, where serde knows a type's fields and would silently drop others.

use std::fmt;

use roost_model::nearest::is_same;
use serde::de::{
    DeserializeSeed, Deserializer, Error as _, IntoDeserializer as _, MapAccess, SeqAccess, Visitor,
};
use serde_json::value::RawValue;

use super::UnknownFields;
use super::findings::ParseState;
use super::names::{Field, FieldSet};
use crate::error::ApiError;

/// The maximum number of ignored fields that are logged per document.
const MAX_LOGGED_FIELDS: usize = 8;

/// Wraps a serde deserializer, visitor or seed to validate the objects that it reads.
pub(super) struct Checked<'a, T> {
    inner: T,
    at: ValuePath<'a>,
    state: &'a ParseState,
}

/// The path of a value in the document.
#[derive(Clone, Copy)]
enum ValuePath<'a> {
    Root,
    Field(&'a ValuePath<'a>, &'static str),
    Element(&'a ValuePath<'a>, usize),
}

/// The visitor of a struct.
struct Object<'a, V> {
    visitor: Checked<'a, V>,
    field_set: FieldSet,
}

/// The fields of a struct that is being read.
struct Entries<'a, A> {
    map: Checked<'a, A>,
    field_set: FieldSet,
    seen: Vec<&'static str>,
    /// An ignored field, and the field of which it is probably a misspelling.
    misspelt: Option<(String, &'static str)>,
}

/// The elements of an array.
struct Elements<'a, A> {
    sequence: Checked<'a, A>,
    next: usize,
}

// === impl ValuePath ===

/// Formats the path like `devices[2].id`.
impl fmt::Display for ValuePath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ValuePath::Root => Ok(()),
            ValuePath::Field(ValuePath::Root, name) => f.write_str(name),
            ValuePath::Field(object, name) => write!(f, "{object}.{name:.64}"),
            ValuePath::Element(array, index) => write!(f, "{array}[{index}]"),
        }
    }
}

// === impl Checked ===

impl<'a, T> Checked<'a, T> {
    pub(super) fn new(inner: T, state: &'a ParseState) -> Self {
        let at = ValuePath::Root;
        Checked { inner, at, state }
    }

    /// Wraps `inner` with the same path and state.
    fn wrap<U>(&self, inner: U) -> Checked<'a, U> {
        let Checked { at, state, .. } = *self;
        Checked { inner, at, state }
    }

    /// Returns the path of a field of this object.
    fn path(&self, name: &str) -> String {
        match self.at {
            ValuePath::Root => format!("{name:.64}"),
            object => format!("{object}.{name:.64}"),
        }
    }

    fn refuse<E: serde::de::Error>(&self, name: &str, problem: &str) -> E {
        let text = format!("`{}` {problem}", self.path(name));
        self.state.set_error(ApiError::invalid(text));
        E::custom("invalid field")
    }
}

macro_rules! forward {
    ($($method:ident($($name:ident: $type:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(
            self, $($name: $type,)* visitor: V,
        ) -> Result<V::Value, D::Error> {
            self.inner.$method($($name,)* visitor)
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Checked<'_, D> {
    type Error = D::Error;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        let object = Object {
            visitor: self.wrap(visitor),
            field_set: FieldSet::of(name, fields),
        };
        self.inner.deserialize_map(object)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        let visitor = self.wrap(visitor);
        self.inner.deserialize_option(visitor)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        let visitor = self.wrap(visitor);
        self.inner.deserialize_seq(visitor)
    }

    // No checks are needed: free-form objects are maps, and verbatim values are newtypes.
    forward! {
        deserialize_any() deserialize_bool() deserialize_char()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_f32() deserialize_f64() deserialize_str() deserialize_string()
        deserialize_bytes() deserialize_byte_buf() deserialize_unit() deserialize_map()
        deserialize_identifier() deserialize_ignored_any()
        deserialize_unit_struct(name: &'static str)
        deserialize_newtype_struct(name: &'static str)
        deserialize_tuple(length: usize)
        deserialize_tuple_struct(name: &'static str, length: usize)
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }
}

/// Visits options and arrays.
impl<'de, V: Visitor<'de>> Visitor<'de> for Checked<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    fn visit_none<E: serde::de::Error>(self) -> Result<V::Value, E> {
        self.inner.visit_none()
    }

    fn visit_unit<E: serde::de::Error>(self) -> Result<V::Value, E> {
        self.inner.visit_unit()
    }

    fn visit_some<D: Deserializer<'de>>(self, value: D) -> Result<V::Value, D::Error> {
        let value = self.wrap(value);
        self.inner.visit_some(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, sequence: A) -> Result<V::Value, A::Error> {
        let sequence = self.wrap(sequence);
        self.inner.visit_seq(Elements { sequence, next: 0 })
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Checked<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, value: D) -> Result<S::Value, D::Error> {
        let value = self.wrap(value);
        let read = self.inner.deserialize(value);
        read.inspect_err(|_| self.state.record_unreadable(self.at))
    }
}

// === impl Object ===

impl<'de, V: Visitor<'de>> Visitor<'de> for Object<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<V::Value, A::Error> {
        let map = self.visitor.wrap(map);
        self.visitor.inner.visit_map(Entries {
            map,
            field_set: self.field_set,
            seen: Vec::new(),
            misspelt: None,
        })
    }
}

// === impl Entries ===

impl<'de, A: MapAccess<'de>> Entries<'_, A> {
    /// Skips the value of an unknown field.
    fn ignore(&mut self, name: String) -> Result<(), A::Error> {
        let value: &RawValue = self.map.inner.next_value()?;
        if matches!(value.get(), "true" | "\"true\"") && is_same(&name, "dryRun") {
            let advice = "a route that has a dry run takes ?dryRun=true in its query";
            return Err(self.refuse_unknown(&name, advice));
        }
        if self.map.state.add_ignored(value) <= MAX_LOGGED_FIELDS {
            tracing::debug!(
                field = ?self.map.path(&name),
                "an unknown field of the body is ignored: {}",
                self.field_set.advice(&name)
            );
        }
        if self.misspelt.is_none()
            && let Some(intended) = self.field_set.misspelt_critical_field(&name, value)
        {
            self.misspelt = Some((name, intended));
        }
        Ok(())
    }

    fn refuse_unknown(&self, name: &str, advice: &str) -> A::Error {
        self.map
            .refuse(name, &format!("is not known here: {advice}"))
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Entries<'_, A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, A::Error> {
        while let Some(field) = self.map.inner.next_key_seed(&self.field_set)? {
            match field {
                Field::Ignored => {
                    self.map.state.add_ignored(self.map.inner.next_value()?);
                }
                Field::Read(name) if self.seen.contains(&name) => {
                    let problem = "appears more than once, perhaps in another letter case";
                    return Err(self.map.refuse(name, problem));
                }
                Field::Read(name) => {
                    self.seen.push(name);
                    return seed.deserialize(name.into_deserializer()).map(Some);
                }
                Field::Unknown(name) => match self.map.state.unknown_fields {
                    UnknownFields::Ignore => self.ignore(name)?,
                    UnknownFields::Refuse => {
                        return Err(self.refuse_unknown(&name, &self.field_set.advice(&name)));
                    }
                },
            }
        }
        match &self.misspelt {
            Some((name, intended)) if !self.seen.contains(intended) => {
                Err(self.refuse_unknown(name, &format!("did you mean `{intended}`?")))
            }
            _ => Ok(None),
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        let Some(name) = self.seen.last() else {
            return Err(A::Error::custom("a value was read before its key"));
        };
        let seed = Checked {
            inner: seed,
            at: ValuePath::Field(&self.map.at, name),
            state: self.map.state,
        };
        self.map.inner.next_value_seed(seed)
    }
}

// === impl Elements ===

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Elements<'_, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        let seed = Checked {
            inner: seed,
            at: ValuePath::Element(&self.sequence.at, self.next),
            state: self.sequence.state,
        };
        self.next += 1;
        self.sequence.inner.next_element_seed(seed)
    }

    fn size_hint(&self) -> Option<usize> {
        self.sequence.inner.size_hint()
    }
}
