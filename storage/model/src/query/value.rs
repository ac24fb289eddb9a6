//! The values of expressions.

use std::borrow::Cow;
use std::cmp::Ordering;

use super::ast::{Comparison, Literal, TypeTest};
use super::number::Number;
use crate::twin::{ArrayRef, ValueRef};

/// A value. Objects carry no content, and neither objects nor arrays can be compared.
#[derive(Debug, Clone, PartialEq)]
pub enum Value<'v> {
    /// A missing value, or the result of an invalid operation.
    Undefined,
    Null,
    Bool(bool),
    Number(Number),
    Text(Cow<'v, str>),
    /// A list whose elements are not given.
    Array,
    /// A list with its elements.
    List(Elements<'v>),
    Object,
}

/// The elements of a list.
#[derive(Debug, Clone)]
pub enum Elements<'v> {
    /// Borrowed from an encoded twin.
    Stored(ArrayRef<'v>),
    Values(Vec<Value<'v>>),
}

// === impl Value ===

impl<'v> Value<'v> {
    pub(super) fn of(literal: &'v Literal) -> Self {
        match literal {
            Literal::Undefined => Self::Undefined,
            Literal::Null => Self::Null,
            Literal::Bool(value) => Self::Bool(*value),
            Literal::Number(number) => Self::Number(*number),
            Literal::Text(text) => Self::Text(Cow::Borrowed(text)),
            Literal::Array(list) => {
                Self::List(Elements::Values(list.iter().map(Self::of).collect()))
            }
        }
    }

    pub(super) fn truth(value: Option<bool>) -> Self {
        value.map_or(Self::Undefined, Self::Bool)
    }

    pub fn as_bool(&self) -> Option<bool> {
        match self {
            Self::Bool(value) => Some(*value),
            _ => None,
        }
    }

    pub fn as_number(&self) -> Option<Number> {
        match self {
            Self::Number(number) => Some(*number),
            _ => None,
        }
    }

    pub(super) fn as_text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }

    pub fn is_defined(&self) -> bool {
        *self != Self::Undefined
    }

    /// Returns whether this is null, a boolean, a number or a string.
    pub fn is_primitive(&self) -> bool {
        !matches!(
            self,
            Self::Undefined | Self::Array | Self::List(_) | Self::Object
        )
    }

    /// Compares two primitives of the same type. Returns `None` for any other pair.
    pub(super) fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Null, Self::Null) => Some(Ordering::Equal),
            (Self::Bool(left), Self::Bool(right)) => Some(left.cmp(right)),
            (Self::Number(left), Self::Number(right)) => Some(left.compare(*right)),
            (Self::Text(left), Self::Text(right)) => Some(left.cmp(right)),
            _ => None,
        }
    }

    pub(super) fn is_of_type(&self, test: TypeTest) -> bool {
        match test {
            TypeTest::Null => *self == Self::Null,
            TypeTest::Bool => matches!(self, Self::Bool(_)),
            TypeTest::Number => matches!(self, Self::Number(_)),
            TypeTest::Text => matches!(self, Self::Text(_)),
            TypeTest::Object => *self == Self::Object,
            TypeTest::Primitive => self.is_primitive(),
        }
    }
}

impl<'v> From<ValueRef<'v>> for Value<'v> {
    fn from(value: ValueRef<'v>) -> Self {
        match value {
            ValueRef::Null => Self::Null,
            ValueRef::Bool(value) => Self::Bool(value),
            ValueRef::Integer(value) => Self::Number(Number::Int(value)),
            ValueRef::Double(value) => Self::Number(Number::Float(value)),
            ValueRef::Text(text) => Self::Text(Cow::Borrowed(text)),
            ValueRef::Array(array) => Self::List(Elements::Stored(array)),
            ValueRef::Object(_) => Self::Object,
        }
    }
}

impl<'v> From<&'v serde_json::Value> for Value<'v> {
    fn from(value: &'v serde_json::Value) -> Self {
        use serde_json::Value as Json;
        match value {
            Json::Null => Self::Null,
            Json::Bool(value) => Self::Bool(*value),
            Json::Number(number) => {
                let integer = number.as_i64().map(Number::Int);
                let number = integer.or_else(|| Number::from_f64(number.as_f64()?));
                number.map_or(Self::Undefined, Self::Number)
            }
            Json::String(text) => Self::Text(Cow::Borrowed(text)),
            Json::Array(list) => {
                Self::List(Elements::Values(list.iter().map(Self::from).collect()))
            }
            Json::Object(_) => Self::Object,
        }
    }
}

// === impl Elements ===

impl<'v> Elements<'v> {
    /// Returns whether the list contains `wanted`, or `None` if it is not a primitive.
    pub(super) fn contain(&self, wanted: &Value<'_>) -> Option<bool> {
        let equals = |value: &Value<'_>| value.compare(wanted).is_some_and(Ordering::is_eq);
        wanted.is_primitive().then(|| match self {
            Self::Stored(array) => array.iter().any(|value| equals(&value.into())),
            Self::Values(values) => values.iter().any(equals),
        })
    }

    fn to_vec(&self) -> Vec<Value<'v>> {
        match self {
            Self::Stored(array) => array.iter().map(Value::from).collect(),
            Self::Values(values) => values.clone(),
        }
    }
}

impl PartialEq for Elements<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.to_vec() == other.to_vec()
    }
}

impl Comparison {
    pub(super) fn holds(self, order: Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::LessOrEqual => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::GreaterOrEqual => order.is_ge(),
        }
    }
}
