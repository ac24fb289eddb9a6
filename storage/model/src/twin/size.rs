//! Section sizes as IoT Hub's limits count them.

use super::view::{ObjectRef, ValueRef};

const NUMBER_SIZE: usize = 8;
const BOOLEAN_SIZE: usize = 4;
/// The most that one encoded byte can add to the size: a boolean in an array takes one byte and has size 4.
const MAX_SIZE_PER_BYTE: usize = 4;

/// Returns the size: 1 per non-control character in keys and strings, 8 per number and 4 per boolean.
///
/// Source: IoT Hub developer guide, "Understand and use device twins", device twin size.
pub(super) fn of(object: ObjectRef<'_>) -> usize {
    object
        .iter()
        .map(|entry| text(entry.key) + value(entry.value))
        .sum()
}

/// Returns whether a section is larger than `limit`. Skips counting if the encoding is short enough.
pub(super) fn exceeds(object: ObjectRef<'_>, limit: usize) -> bool {
    object.body.len().saturating_mul(MAX_SIZE_PER_BYTE) > limit && of(object) > limit
}

fn value(value: ValueRef<'_>) -> usize {
    match value {
        ValueRef::Null => 0,
        ValueRef::Bool(_) => BOOLEAN_SIZE,
        ValueRef::Integer(_) | ValueRef::Double(_) => NUMBER_SIZE,
        ValueRef::Text(value) => text(value),
        ValueRef::Array(array) => array.iter().map(self::value).sum(),
        ValueRef::Object(object) => of(object),
    }
}

/// Counts characters other than C0 and C1 controls (U+0000–U+001F and U+007F–U+009F).
fn text(text: &str) -> usize {
    text.chars().filter(|char| !char.is_control()).count()
}
