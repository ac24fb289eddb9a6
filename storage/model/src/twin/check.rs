//! Validation of encoded twins.

use super::encoding::{ARRAY, Cursor, Malformed, NULL, Node, OBJECT};

/// Bounds recursion, well above the depth that the limits allow.
const MAX_NESTING: usize = 128;

/// The context of an object, which determines what it may contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ObjectKind {
    /// An object in a patch. It may have nulls, but no stamps (last-updated metadata).
    Patch,
    /// An object in a twin's section. It may have stamps, but no nulls.
    Section,
    /// An object in an array. It may have neither nulls nor stamps.
    Array,
}

/// Checks lengths, text, the order of keys and the kinds of values allowed in this context, recursively.
pub(super) fn object(body: &[u8], object_kind: ObjectKind) -> Result<(), Malformed> {
    entries(body, object_kind, 1)
}

fn entries(body: &[u8], object_kind: ObjectKind, nesting: usize) -> Result<(), Malformed> {
    let mut cursor = Cursor(body);
    let mut last: Option<&[u8]> = None;
    while let Some(entry) = cursor.next_entry()? {
        let ascending = last.is_none_or(|last| last < entry.key);
        if !ascending || std::str::from_utf8(entry.key).is_err() {
            return Err(Malformed);
        }
        last = Some(entry.key);
        node(&entry.node, object_kind, nesting)?;
    }
    Ok(())
}

fn node(node: &Node<'_>, object_kind: ObjectKind, nesting: usize) -> Result<(), Malformed> {
    let misplaced = match object_kind {
        ObjectKind::Patch => node.stamp.is_some(),
        ObjectKind::Section => node.kind == NULL,
        ObjectKind::Array => node.stamp.is_some() || node.kind == NULL,
    };
    if misplaced || nesting >= MAX_NESTING {
        return Err(Malformed);
    }
    match node.kind {
        OBJECT => entries(node.payload, object_kind, nesting + 1),
        ARRAY => {
            let mut cursor = Cursor(node.payload);
            while let Some(element) = cursor.next_node()? {
                self::node(&element, ObjectKind::Array, nesting + 1)?;
            }
            Ok(())
        }
        // Reject non-finite doubles and invalid UTF-8.
        _ => match node.value().ok_or(Malformed)? {
            super::ValueRef::Double(value) if !value.is_finite() => Err(Malformed),
            _ => Ok(()),
        },
    }
}
