//! Parses one JSON value from the start of streamed text.

use std::borrow::Cow;

use serde::Deserialize as _;
use serde_json::value::RawValue;

use super::super::json::{InvalidDocument, invalid};

/// An incomplete or invalid value.
pub(super) enum ValueError {
    Incomplete(InvalidDocument),
    Invalid(InvalidDocument),
}

/// Returns the raw JSON value at the start of `text`.
pub(super) fn value(text: &str, line: u64, ended: bool) -> Result<&str, ValueError> {
    let mut parser = serde_json::Deserializer::from_str(text);
    match <&RawValue>::deserialize(&mut parser) {
        Ok(value) => Ok(value.get()),
        Err(error) => {
            let variant = if error.is_eof() && !ended {
                ValueError::Incomplete
            } else {
                ValueError::Invalid
            };
            Err(variant(invalid(text, line, &error)))
        }
    }
}

/// Replaces newlines with spaces, which is safe because JSON has them only between tokens.
pub(super) fn on_one_line(document: &str) -> Cow<'_, str> {
    if document.contains('\n') {
        document.replace('\n', " ").into()
    } else {
        document.into()
    }
}
