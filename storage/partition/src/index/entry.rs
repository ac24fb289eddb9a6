//! The rows of twin indexes. A row's *key suffix* is its key without the replica's prefix.

use roost_engine::View;
use roost_model::TwinRef;
use roost_model::query::{Literal, Number};
use roost_model::twin::ValueRef;

use super::path::IndexPath;
use crate::digest::Digest;
use crate::error::PartitionError;
use crate::table::INDEX;
use crate::table::prefix::Prefix;

const TAG: u8 = 1;
/// The combined size of the tag, index id and value digest that precede the identity key.
const PREFIX_LEN: usize = 1 + 4 + 8;

/// Returns the key suffix at which an index's rows begin.
pub(crate) fn prefix_of_index(id: u32) -> Vec<u8> {
    let mut prefix = vec![TAG];
    prefix.extend_from_slice(&id.to_be_bytes());
    prefix
}

/// Returns the key suffix of a twin's index row, or `None` if the value at `path` is not a primitive.
pub(crate) fn entry_of(
    id: u32,
    path: &IndexPath,
    twin: &TwinRef<'_>,
    identity_key: &[u8],
) -> Option<Vec<u8>> {
    let digest = match path.value(twin)? {
        ValueRef::Null => digest(0, &[]),
        ValueRef::Bool(value) => digest(1, &[u8::from(value)]),
        ValueRef::Integer(value) => number_digest(Number::Int(value)),
        ValueRef::Double(value) => number_digest(Number::Float(value)),
        ValueRef::Text(text) => digest(3, text.as_bytes()),
        ValueRef::Array(_) | ValueRef::Object(_) => return None,
    };
    let mut suffix = with_digest(id, digest);
    suffix.extend_from_slice(identity_key);
    Some(suffix)
}

/// Returns the start of the key suffix of the rows whose value may equal a constant.
pub(crate) fn prefix_of_literal(id: u32, literal: &Literal) -> Option<Vec<u8>> {
    let digest = match literal {
        Literal::Null => digest(0, &[]),
        Literal::Bool(value) => digest(1, &[u8::from(*value)]),
        Literal::Number(number) => number_digest(*number),
        Literal::Text(text) => digest(3, text.as_bytes()),
        Literal::Undefined | Literal::Array(_) => return None,
    };
    Some(with_digest(id, digest))
}

/// Returns the exclusive upper bound of the key suffixes that start with `prefix`.
pub(crate) fn end_of(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            break;
        }
    }
    end
}

/// Returns the identity key in the key suffix of a row.
pub(crate) fn identity_key(suffix: &[u8]) -> Option<&[u8]> {
    suffix.get(PREFIX_LEN..)
}

/// Counts the rows that start with any of `prefixes`, up to `limit`.
pub(crate) fn count(
    view: &View,
    at: Prefix,
    prefixes: &[Vec<u8>],
    limit: usize,
) -> Result<usize, PartitionError> {
    let mut count = 0;
    for prefix in prefixes {
        let from = at.key(prefix);
        let to = at.key(&end_of(prefix));
        view.walk(&[(INDEX, &from, &to)], |mut cursors| {
            for rows in &mut cursors {
                while count < limit && rows.key().is_some() {
                    count += 1;
                    rows.advance();
                }
                rows.check()?;
            }
            Ok::<_, PartitionError>(())
        })?;
    }
    Ok(count)
}

/// Hashes a number. Numbers that compare as equal have equal digests.
fn number_digest(number: Number) -> u64 {
    // Adding 0.0 normalizes negative zero.
    digest(2, &(number.as_f64() + 0.0).to_bits().to_be_bytes())
}

fn digest(kind: u8, bytes: &[u8]) -> u64 {
    let mut digest = Digest::default();
    digest.update(&[kind]);
    digest.update(bytes);
    digest.finish()
}

fn with_digest(id: u32, digest: u64) -> Vec<u8> {
    let mut suffix = prefix_of_index(id);
    suffix.extend_from_slice(&digest.to_be_bytes());
    suffix
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_layout_of_a_row_is_pinned() {
        let prefix = prefix_of_literal(7, &Literal::Text("x".into())).unwrap();
        assert_eq!(prefix.len(), PREFIX_LEN);
        assert_eq!(prefix[..5], [1, 0, 0, 0, 7]);
        assert_eq!(prefix[5..], digest(3, b"x").to_be_bytes());
        assert_eq!(
            identity_key(&[&prefix[..], b"dev"].concat()),
            Some(&b"dev"[..])
        );
    }

    #[test]
    fn equal_numbers_have_equal_digests() {
        assert_eq!(
            number_digest(Number::Int(2)),
            number_digest(Number::Float(2.0))
        );
        assert_eq!(
            number_digest(Number::Int(0)),
            number_digest(Number::Float(-0.0))
        );
        assert_ne!(number_digest(Number::Int(2)), number_digest(Number::Int(3)));
    }

    #[test]
    fn end_of_returns_the_upper_bound_of_a_prefix() {
        assert_eq!(end_of(&[1, 2]), [1, 3]);
        assert_eq!(end_of(&[1, 0xff, 0xff]), [2]);
    }
}
