//! The run-time values and static types of conditions.

use std::borrow::Cow;
use std::fmt;

use serde_json::Value as Json;

use crate::body::number_in;
use crate::limits::MAX_CONDITION_TEXT_BYTES;

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Value<'a> {
    Undefined,
    Null,
    Bool(bool),
    /// Never NaN.
    Number(f64),
    Text(Cow<'a, str>),
    /// Arrays and objects carry no content, because only paths can look inside them.
    Array,
    Object,
}

/// The static type of an expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Type {
    Any,
    Bool,
    Number,
    Text,
}

impl<'a> Value<'a> {
    pub(super) fn number(number: f64) -> Self {
        if number.is_nan() {
            Self::Undefined
        } else {
            Self::Number(number)
        }
    }

    pub(super) fn text(text: impl Into<Cow<'a, str>>) -> Self {
        Self::Text(text.into())
    }

    pub(super) fn of_json(json: &'a Json) -> Self {
        match json {
            Json::Null => Self::Null,
            Json::Bool(truth) => Self::Bool(*truth),
            Json::Number(number) => number.as_f64().map_or(Self::Undefined, Self::Number),
            Json::String(text) => Self::text(text.as_str()),
            Json::Array(_) => Self::Array,
            Json::Object(_) => Self::Object,
        }
    }

    /// Converts a string with a plain decimal number to that number. Returns any other value unchanged.
    pub(super) fn into_decimal(self) -> Self {
        let number = match &self {
            Self::Text(text) => number_in(&Json::from(&**text)),
            _ => None,
        };
        number.map_or(self, Self::Number)
    }

    /// Concatenates two strings. Undefined for other types, or if the result would be too long.
    pub(super) fn concatenate(self, other: &Self) -> Self {
        match (self, other) {
            (Self::Text(this), Self::Text(other))
                if this.len() + other.len() <= MAX_CONDITION_TEXT_BYTES =>
            {
                Self::text(this.into_owned() + other)
            }
            _ => Self::Undefined,
        }
    }
}

impl Type {
    pub(super) fn fits(self, other: Self) -> bool {
        self == other || self == Self::Any || other == Self::Any
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Any => "any value",
            Self::Bool => "a boolean",
            Self::Number => "a number",
            Self::Text => "text",
        })
    }
}

/// Converts a reading to JSON. A whole number is written without a fraction, as devices send it.
pub(crate) fn json_number(value: f64) -> Json {
    if f64::from(value as i32) == value {
        Json::from(value as i32)
    } else {
        Json::from(value)
    }
}
