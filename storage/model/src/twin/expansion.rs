//! Limits the memory that parsing JSON can use. Six bytes of input can become an object that takes about 600 bytes.

use thiserror::Error;

/// Input that averages at least this many bytes per object is exempt from the check. Such input may be a twin with its
/// `$metadata`, or a list of operations, whose objects count toward no limit.
const BYTES_PER_OBJECT: usize = 20;
/// An allowance for the objects that enclose the sections.
const ENCLOSING_OBJECTS: usize = 16;

/// An update has more objects than a twin can hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "the update has {objects} objects, which exceed the twin's size limit of {max_bytes} bytes"
)]
pub struct TooManyObjects {
    objects: usize,
    max_bytes: usize,
}

/// Checks the number of objects in an update without parsing it. `max_bytes` is the sections' combined size limit.
///
/// # Errors
/// Fails if the update has so many small objects that it would exceed `max_bytes` even at one byte per object.
pub fn check_object_count(json: &str, max_bytes: usize) -> Result<(), TooManyObjects> {
    if json.len() <= max_bytes {
        return Ok(());
    }
    let objects = count_objects(json);
    if objects.saturating_sub(ENCLOSING_OBJECTS) > max_bytes.max(json.len() / BYTES_PER_OBJECT) {
        return Err(TooManyObjects { objects, max_bytes });
    }
    Ok(())
}

/// Counts the non-empty objects in a JSON text.
pub fn count_objects(json: &str) -> usize {
    let mut count = 0;
    let mut previous = 0;
    let mut is_in_string = false;
    let mut bytes = json.bytes().filter(|byte| !byte.is_ascii_whitespace());
    while let Some(byte) = bytes.next() {
        if byte == b'\\' {
            bytes.next();
        } else if byte == b'"' {
            count += usize::from(!is_in_string && previous == b'{');
            is_in_string = !is_in_string;
        }
        previous = byte;
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tiny_objects_past_the_limit_are_refused_but_metadata_is_not() {
        let check = |item: &str, count| check_object_count(&vec![item; count].join(","), 1000);
        check(r#"{"a":{"b":""}}"#, 500).unwrap();
        check(r#"{"$lastUpdated":"2026-01-01T00:00:00Z"}"#, 5000).unwrap();
        assert_eq!(check(r#"{"a":{"b":""}}"#, 600).unwrap_err().objects, 1200);
    }
}
