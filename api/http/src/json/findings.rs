//! The refused and ignored fields of a document that is being read.

use std::cell::{Cell, OnceCell, RefCell};
use std::ops::Range;

use serde_json::value::RawValue;

use super::UnknownFields;
use crate::error::ApiError;

/// The state that all parts of one document's deserializer share.
pub(super) struct ParseState {
    pub(super) unknown_fields: UnknownFields,
    /// The detailed error, which serde's error type cannot carry.
    detailed_error: Cell<Option<ApiError>>,
    /// The path of the innermost value that could not be read.
    unreadable: OnceCell<String>,
    /// The memory address ranges of ignored values, which are slices of the document's text.
    ignored: RefCell<Vec<Range<usize>>>,
}

impl ParseState {
    pub(super) fn new(unknown_fields: UnknownFields) -> Self {
        ParseState {
            unknown_fields,
            detailed_error: Cell::new(None),
            unreadable: OnceCell::new(),
            ignored: RefCell::default(),
        }
    }

    pub(super) fn set_error(&self, detailed_error: ApiError) {
        self.detailed_error.set(Some(detailed_error));
    }

    pub(super) fn take_error(&self) -> Option<ApiError> {
        self.detailed_error.take()
    }

    /// Records the path of a value that failed to parse. The error propagates outwards, so only the first path is kept.
    pub(super) fn record_unreadable(&self, path: impl ToString) {
        self.unreadable.get_or_init(|| path.to_string());
    }

    pub(super) fn unreadable(&self) -> Option<&String> {
        self.unreadable.get()
    }

    /// Records an ignored value, and returns the number of ignored values so far.
    pub(super) fn add_ignored(&self, value: &RawValue) -> usize {
        let start = value.get().as_ptr().addr();
        let mut ignored = self.ignored.borrow_mut();
        ignored.push(start..start + value.get().len());
        ignored.len()
    }

    /// Returns the document that was read from `text`, with `0` in place of each ignored value.
    pub(super) fn without_ignored_values(&self, text: &str) -> Vec<u8> {
        let mut bytes = text.as_bytes().to_vec();
        let base = text.as_ptr().addr();
        for value in self.ignored.borrow().iter() {
            if let Some([first, rest @ ..]) = bytes.get_mut(value.start - base..value.end - base) {
                *first = b'0';
                rest.fill(b' ');
            }
        }
        bytes
    }
}
