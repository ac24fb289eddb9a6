//! Arrays: values of one type [1.6.24].

use thiserror::Error;

use super::Value;
use crate::codec::symbol::Symbol;

/// Values that share one constructor.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Array(Vec<Value>);

/// The elements of an array have different types or an unsupported type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("array elements must all have one type, and must not be null or described")]
pub struct MixedArray;

impl Array {
    /// An array of values of one type.
    ///
    /// # Errors
    ///
    /// The types differ, or the elements are null or described.
    pub fn new(elements: Vec<Value>) -> Result<Array, MixedArray> {
        let Some(first) = elements.first() else {
            return Ok(Array(elements));
        };
        let kind = std::mem::discriminant(first);
        let is_valid = !matches!(first, Value::Null | Value::Described(_))
            && elements
                .iter()
                .all(|element| std::mem::discriminant(element) == kind);
        if is_valid {
            Ok(Array(elements))
        } else {
            Err(MixedArray)
        }
    }

    /// An array of symbols.
    pub fn symbols(symbols: impl IntoIterator<Item = Symbol>) -> Array {
        Array(symbols.into_iter().map(Value::Symbol).collect())
    }

    /// An array of strings.
    pub fn strings(strings: impl IntoIterator<Item = String>) -> Array {
        Array(strings.into_iter().map(Value::String).collect())
    }

    /// Returns the array's elements.
    pub fn elements(&self) -> &[Value] {
        &self.0
    }

    /// Returns the array's elements.
    pub fn into_elements(self) -> Vec<Value> {
        self.0
    }
}
