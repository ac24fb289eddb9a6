//! JSON merge patch (RFC 7396) on encoded twins.

use super::encoding::{Cursor, Malformed, NULL, OBJECT, RawEntry, put_block, put_head, put_key};
use super::stamp::Stamp;

/// Merges the entries of `patch` into those of `old`, appending the resulting object to `out`.
///
/// Changed properties and their enclosing objects get `stamp` as their last-updated metadata; the others are copied.
/// The depth of recursion is that of the patch.
pub(super) fn object(
    out: &mut Vec<u8>,
    old: &[u8],
    patch: &[u8],
    stamp: Option<Stamp>,
) -> Result<(), Malformed> {
    put_head(out, OBJECT, stamp);
    put_block(out, |out| {
        let mut old_entries = Cursor(old);
        let mut new_entries = Cursor(patch);
        let mut before = old_entries.next_entry()?;
        let mut change = new_entries.next_entry()?;
        loop {
            match (before, change) {
                (None, None) => return Ok(()),
                (Some(kept), None) => {
                    // The patch is exhausted, so copy the remaining entries in one piece.
                    out.extend_from_slice(kept.raw);
                    out.extend_from_slice(old_entries.0);
                    return Ok(());
                }
                (Some(kept), Some(new)) if kept.key < new.key => {
                    out.extend_from_slice(kept.raw);
                    before = old_entries.next_entry()?;
                }
                (Some(kept), Some(new)) if kept.key == new.key => {
                    apply(out, Some(kept), new, stamp)?;
                    before = old_entries.next_entry()?;
                    change = new_entries.next_entry()?;
                }
                (_, Some(new)) => {
                    apply(out, None, new, stamp)?;
                    change = new_entries.next_entry()?;
                }
            }
        }
    })
}

/// Appends the patch that turns `old` into `new`: all of `new`, plus a null for each removed key. Neither input may
/// contain nulls.
pub(super) fn replacement(out: &mut Vec<u8>, old: &[u8], new: &[u8]) -> Result<(), Malformed> {
    put_head(out, OBJECT, None);
    put_block(out, |out| {
        let mut old_entries = Cursor(old);
        let mut new_entries = Cursor(new);
        let mut before = old_entries.next_entry()?;
        let mut after = new_entries.next_entry()?;
        loop {
            match (before, after) {
                (None, None) => return Ok(()),
                (Some(removed), next) if next.is_none_or(|next| removed.key < next.key) => {
                    put_key(out, removed.key);
                    out.push(NULL);
                    before = old_entries.next_entry()?;
                }
                (_, Some(next)) => {
                    let same = before.filter(|before| before.key == next.key);
                    match same {
                        Some(old) if old.node.kind == OBJECT && next.node.kind == OBJECT => {
                            put_key(out, next.key);
                            replacement(out, old.node.payload, next.node.payload)?;
                        }
                        _ => out.extend_from_slice(next.raw),
                    }
                    if same.is_some() {
                        before = old_entries.next_entry()?;
                    }
                    after = new_entries.next_entry()?;
                }
                // Unreachable: the guarded arm above consumes the remaining old entries.
                (Some(_), None) => return Err(Malformed),
            }
        }
    })
}

fn apply(
    out: &mut Vec<u8>,
    before: Option<RawEntry<'_>>,
    change: RawEntry<'_>,
    stamp: Option<Stamp>,
) -> Result<(), Malformed> {
    match change.node.kind {
        NULL => {}
        OBJECT => {
            put_key(out, change.key);
            let old = before.filter(|before| before.node.kind == OBJECT);
            let old = old.map_or(&[][..], |before| before.node.payload);
            object(out, old, change.node.payload, stamp)?;
        }
        kind => {
            put_key(out, change.key);
            put_head(out, kind, stamp);
            out.extend_from_slice(change.node.rest);
        }
    }
    Ok(())
}
