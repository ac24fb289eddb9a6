//! Zero-copy views of encoded values.
//!
//! Bytes that are corrupt read as absent here. Callers that must detect damage first call [`super::TwinRef::check`].

use super::encoding::{
    ARRAY, Cursor, DOUBLE, FALSE, INTEGER, NULL, Node, OBJECT, TEXT, TRUE, double, integer,
};
use super::stamp::Stamp;
use super::value::{Object, Value};

/// A value inside encoded bytes.
#[derive(Debug, Clone, Copy)]
pub enum ValueRef<'a> {
    /// Removes the key. Occurs only in patches.
    Null,
    Bool(bool),
    Integer(i64),
    Double(f64),
    Text(&'a str),
    Array(ArrayRef<'a>),
    Object(ObjectRef<'a>),
}

/// An array inside encoded bytes.
#[derive(Debug, Clone, Copy)]
pub struct ArrayRef<'a> {
    pub(super) body: &'a [u8],
}

/// An object inside encoded bytes.
#[derive(Debug, Clone, Copy)]
pub struct ObjectRef<'a> {
    pub(super) body: &'a [u8],
    pub(super) stamp: Option<Stamp>,
}

/// A property: its key, its value, and when it was last changed (unknown in tags and patches).
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    pub key: &'a str,
    pub value: ValueRef<'a>,
    pub stamp: Option<Stamp>,
}

impl<'a> Node<'a> {
    pub(super) fn value(&self) -> Option<ValueRef<'a>> {
        Some(match self.kind {
            NULL => ValueRef::Null,
            FALSE => ValueRef::Bool(false),
            TRUE => ValueRef::Bool(true),
            INTEGER => ValueRef::Integer(integer(self.payload)?),
            DOUBLE => ValueRef::Double(double(self.payload)?),
            TEXT => ValueRef::Text(std::str::from_utf8(self.payload).ok()?),
            ARRAY => ValueRef::Array(ArrayRef { body: self.payload }),
            OBJECT => ValueRef::Object(ObjectRef {
                body: self.payload,
                stamp: self.stamp,
            }),
            _ => return None,
        })
    }
}

impl<'a> ObjectRef<'a> {
    pub const EMPTY: Self = Self {
        body: &[],
        stamp: None,
    };

    pub fn is_empty(&self) -> bool {
        self.body.is_empty()
    }

    /// Returns when anything in the object was last changed or removed. Returns `None` in tags and patches, and in a
    /// section that was never written.
    pub fn stamp(&self) -> Option<Stamp> {
        self.stamp
    }

    /// Returns the value of a property.
    pub fn get(&self, key: &str) -> Option<ValueRef<'a>> {
        self.find(key)?.value()
    }

    /// Returns a property with its last-updated metadata.
    pub fn entry(&self, key: &str) -> Option<Entry<'a>> {
        self.iter().find(|entry| entry.key == key)
    }

    /// Returns the properties, in ascending order of keys.
    pub fn iter(&self) -> impl Iterator<Item = Entry<'a>> + use<'a> {
        let mut cursor = Cursor(self.body);
        std::iter::from_fn(move || {
            let entry = cursor.next_entry().ok()??;
            Some(Entry {
                key: std::str::from_utf8(entry.key).ok()?,
                value: entry.node.value()?,
                stamp: entry.node.stamp,
            })
        })
    }

    fn find(&self, key: &str) -> Option<Node<'a>> {
        let mut cursor = Cursor(self.body);
        while let Some(entry) = cursor.next_entry().ok()? {
            match entry.key.cmp(key.as_bytes()) {
                std::cmp::Ordering::Less => {}
                std::cmp::Ordering::Equal => return Some(entry.node),
                std::cmp::Ordering::Greater => return None,
            }
        }
        None
    }

    /// Returns the value at `path`, or the object itself for an empty path.
    pub fn lookup<'p>(&self, path: impl IntoIterator<Item = &'p str>) -> Option<ValueRef<'a>> {
        let mut at = ValueRef::Object(*self);
        for key in path {
            match at {
                ValueRef::Object(object) => at = object.get(key)?,
                _ => return None,
            }
        }
        Some(at)
    }
}

impl<'a> ArrayRef<'a> {
    pub fn is_empty(&self) -> bool {
        self.body.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = ValueRef<'a>> + use<'a> {
        let mut cursor = Cursor(self.body);
        std::iter::from_fn(move || cursor.next_node().ok()??.value())
    }
}

/// Compares values, ignoring stamps. `1` and `1.0` differ.
impl PartialEq for ValueRef<'_> {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Null, Self::Null) => true,
            (Self::Bool(this), Self::Bool(other)) => this == other,
            (Self::Integer(this), Self::Integer(other)) => this == other,
            (Self::Double(this), Self::Double(other)) => this == other,
            (Self::Text(this), Self::Text(other)) => this == other,
            (Self::Array(this), Self::Array(other)) => this.iter().eq(other.iter()),
            (Self::Object(this), Self::Object(other)) => this == other,
            _ => false,
        }
    }
}

/// Compares keys and values, ignoring stamps.
impl PartialEq for ObjectRef<'_> {
    fn eq(&self, other: &Self) -> bool {
        let pairs = |object: &Self| object.iter().map(|entry| (entry.key, entry.value));
        pairs(self).eq(other.iter().map(|entry| (entry.key, entry.value)))
    }
}

impl From<ValueRef<'_>> for Value {
    fn from(value: ValueRef<'_>) -> Self {
        match value {
            ValueRef::Null => Self::Null,
            ValueRef::Bool(value) => Self::Bool(value),
            ValueRef::Integer(value) => Self::Integer(value),
            ValueRef::Double(value) => Self::Double(value),
            ValueRef::Text(value) => Self::Text(value.to_owned()),
            ValueRef::Array(array) => Self::Array(array.iter().map(Self::from).collect()),
            ValueRef::Object(object) => Self::Object(object.into()),
        }
    }
}

impl From<ObjectRef<'_>> for Object {
    fn from(object: ObjectRef<'_>) -> Self {
        Self(
            object
                .iter()
                .map(|entry| (entry.key.to_owned(), entry.value.into()))
                .collect(),
        )
    }
}
