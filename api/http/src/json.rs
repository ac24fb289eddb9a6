//! JSON documents that people and their programs write.
//!
//! ```text
//!  bytes ─ text ─► a whole number that would lose digits ──────► refused
//!                  a member that is known, in any letter case ─► read
//!                  one that SDKs send back ────────────────────► passed over
//!                  any other one, or the same one twice ───────► refused by its name
//! ```
//!
//! User-defined objects, such as tags and desired properties, may have any names.

mod members;
mod names;

use std::borrow::Cow;
use std::cell::Cell;

use roost_model::exact::check_integers;
use roost_model::text;
use serde::Deserialize;

use crate::error::ApiError;
use members::Checked;

/// The text of a body. Most are UTF-8 as they are; files that Windows programs save are not.
///
/// Errors: DeserializationError for what is no text.
pub(crate) fn text(body: &[u8]) -> Result<Cow<'_, str>, ApiError> {
    match std::str::from_utf8(body) {
        // Between the characters of UTF-16 stand zeros.
        Ok(text) if !text.starts_with('\u{feff}') && !text.contains('\0') => Ok(text.into()),
        _ => match text::decode(body) {
            Ok(text) => Ok(text.into()),
            Err(error) => Err(ApiError::malformed(error.to_string())),
        },
    }
}

/// Reads `what`, whose values the hub keeps.
///
/// Errors: DeserializationError when it is not the JSON that it should be; ArgumentInvalid, with the name, for a
/// member that nobody knows or that is there twice, and for a whole number that cannot be kept.
pub(crate) fn read<'de, T: Deserialize<'de>>(what: &str, text: &'de str) -> Result<T, ApiError> {
    check_integers(text.as_bytes()).map_err(|error| ApiError::invalid(error.to_string()))?;
    read_to_pass_on(what, text)
}

/// As [`read`], for documents with parts that are passed on as they were written.
///
/// Errors: as [`read`], but for numbers.
pub(crate) fn read_to_pass_on<'de, T: Deserialize<'de>>(
    what: &str,
    text: &'de str,
) -> Result<T, ApiError> {
    let fault = Cell::new(None);
    let mut parser = serde_json::Deserializer::from_str(text);
    let read = T::deserialize(Checked::new(&mut parser, &fault));
    let read = read.and_then(|value| parser.end().map(|()| value));
    read.map_err(|error| {
        let fault = fault.take();
        fault.unwrap_or_else(|| ApiError::unreadable(what, &error))
    })
}

#[cfg(test)]
mod tests;
