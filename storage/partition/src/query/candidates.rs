//! Iterates over a query's candidate rows, in the order of keys.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use roost_engine::Cursor;

use super::plan::{KeyRange, Plan, Way};
use super::{QueryFailure, RowSource};
use crate::index;
use crate::table::{IDENTITY, INDEX, PARTITION, TWIN, job};

/// Keys that are read from an index before the first row is looked at.
const FIRST_BATCH: usize = 64;
/// Keys that are read from an index at once, at most.
const LARGEST_BATCH: usize = 4096;

/// A row that may be in the answer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate<'a> {
    /// The identity's key.
    pub(super) key: &'a [u8],
    /// Its twin's row; `None` if the twin was never changed.
    pub(super) twin: Option<&'a [u8]>,
    /// Its registry row, where it was read anyway.
    pub(super) identity: Option<&'a [u8]>,
}

type Take<'t> = &'t mut dyn FnMut(Candidate<'_>) -> ControlFlow<()>;

/// Hands over candidates behind a key until `take` has enough.
pub(super) fn walk(
    source: &RowSource<'_>,
    plan: &Plan,
    after: Option<&[u8]>,
    take: Take<'_>,
) -> Result<(), QueryFailure> {
    match &plan.way {
        Way::Index(prefixes) => indexed(source, prefixes, after, take),
        Way::Records(ranges) => records(source, ranges, after, take),
        Way::Ranges {
            ranges,
            stored_twins,
        } => {
            // The first key behind another is that key with a zero.
            let behind = after
                .map(|after| [after, &[0]].concat())
                .unwrap_or_default();
            for KeyRange { from, to } in ranges {
                let from = source.prefix.key(from.max(&behind));
                let to = match to {
                    Some(to) => source.prefix.key(to),
                    None => source.prefix.end().to_vec(),
                };
                let flow = if *stored_twins {
                    twins(source, &from, &to, take)?
                } else {
                    identities(source, &from, &to, take)?
                };
                if flow.is_break() {
                    return Ok(());
                }
            }
            Ok(())
        }
    }
}

/// A record is a candidate whose key is what follows its kind, and whose `twin` is its own row.
fn records(
    source: &RowSource<'_>,
    ranges: &[std::ops::Range<Vec<u8>>],
    after: Option<&[u8]>,
    take: Take<'_>,
) -> Result<(), QueryFailure> {
    let next = after
        .map(|after| job::Kind::Record.tail(&[after, &[0]].concat()))
        .unwrap_or_default();
    for range in ranges.iter().filter(|range| next < range.end) {
        let (from, to) = (
            source.prefix.key((&range.start).max(&next)),
            source.prefix.key(&range.end),
        );
        let flow = source
            .view
            .walk(&[(PARTITION, &from, &to)], |mut cursors| {
                let Some(rows) = cursors.first_mut() else {
                    return Ok::<_, QueryFailure>(ControlFlow::Continue(()));
                };
                while let Some((key, record)) = rows.row() {
                    let candidate = Candidate {
                        key: source.prefix.tail(key).get(2..).unwrap_or_default(),
                        twin: Some(record),
                        identity: None,
                    };
                    if take(candidate).is_break() {
                        return Ok(ControlFlow::Break(()));
                    }
                    rows.advance();
                }
                rows.check()?;
                Ok(ControlFlow::Continue(()))
            })?;
        if flow.is_break() {
            break;
        }
    }
    Ok(())
}

fn twins(
    source: &RowSource<'_>,
    from: &[u8],
    to: &[u8],
    take: Take<'_>,
) -> Result<ControlFlow<()>, QueryFailure> {
    source.view.walk(&[(TWIN, from, to)], |mut cursors| {
        let Some(twins) = cursors.first_mut() else {
            return Ok(ControlFlow::Continue(()));
        };
        while let Some((key, twin)) = twins.row() {
            let candidate = Candidate {
                key: source.prefix.tail(key),
                twin: Some(twin),
                identity: None,
            };
            if take(candidate).is_break() {
                return Ok(ControlFlow::Break(()));
            }
            twins.advance();
        }
        twins.check()?;
        Ok(ControlFlow::Continue(()))
    })
}

/// Every identity, with its twin if that is stored: both tables have the same keys in the same order.
fn identities(
    source: &RowSource<'_>,
    from: &[u8],
    to: &[u8],
    take: Take<'_>,
) -> Result<ControlFlow<()>, QueryFailure> {
    let ranges = [(IDENTITY, from, to), (TWIN, from, to)];
    source.view.walk(&ranges, |mut cursors| {
        let [identities, twins] = cursors.as_mut_slice() else {
            return Ok(ControlFlow::Continue(()));
        };
        while let Some((key, identity)) = identities.row() {
            while twins.key().is_some_and(|twin| twin < key) {
                twins.advance();
            }
            let twin = twins.row().filter(|(twin, _)| *twin == key);
            let candidate = Candidate {
                key: source.prefix.tail(key),
                twin: twin.map(|(_, bytes)| bytes),
                identity: Some(identity),
            };
            if take(candidate).is_break() {
                return Ok(ControlFlow::Break(()));
            }
            identities.advance();
        }
        identities.check()?;
        twins.check()?;
        Ok(ControlFlow::Continue(()))
    })
}

/// The identities that rows of an index name, each once, in the order of keys.
///
/// A condition may name hundreds of values. Their rows are read one value after the other, so that one cursor is open
/// at a time, and as many of the first keys are kept as are handed over next.
fn indexed(
    source: &RowSource<'_>,
    prefixes: &[Vec<u8>],
    after: Option<&[u8]>,
    take: Take<'_>,
) -> Result<(), QueryFailure> {
    // Few at first, because the caller may have enough soon, and no fewer than there are values to look for.
    let mut size = (prefixes.len() * 2).clamp(FIRST_BATCH, LARGEST_BATCH);
    let mut after = after.map(<[u8]>::to_vec);
    loop {
        let keys = first_keys(source, prefixes, after.as_deref(), size)?;
        for key in &keys {
            let twin = source.view.get(TWIN, &source.prefix.key(key))?;
            let candidate = Candidate {
                key,
                twin: twin.as_deref(),
                identity: None,
            };
            if take(candidate).is_break() {
                return Ok(());
            }
        }
        if keys.len() < size {
            return Ok(());
        }
        after = keys.last().cloned();
        size = (size * 4).min(LARGEST_BATCH);
    }
}

/// The first `size` identities behind a key that rows with one of the prefixes name.
fn first_keys(
    source: &RowSource<'_>,
    prefixes: &[Vec<u8>],
    after: Option<&[u8]>,
    size: usize,
) -> Result<BTreeSet<Vec<u8>>, QueryFailure> {
    let mut keys = BTreeSet::new();
    for prefix in prefixes {
        let from = match after {
            Some(after) => [prefix, after, &[0]].concat(),
            None => prefix.clone(),
        };
        let from = source.prefix.key(&from);
        let to = source.prefix.key(&index::end_of(prefix));
        source.view.walk(&[(INDEX, &from, &to)], |mut cursors| {
            let Some(rows) = cursors.first_mut() else {
                return Ok(());
            };
            while let Some(key) = identity_key(source, rows) {
                let is_full = keys.len() >= size;
                if is_full
                    && keys
                        .last()
                        .is_some_and(|last: &Vec<u8>| key >= last.as_slice())
                {
                    break;
                }
                if keys.insert(key.to_vec()) && is_full {
                    keys.pop_last();
                }
                rows.advance();
            }
            rows.check()
        })?;
    }
    Ok(keys)
}

fn identity_key<'c>(source: &RowSource<'_>, cursor: &'c Cursor<'_>) -> Option<&'c [u8]> {
    index::identity_key(source.prefix.tail(cursor.key()?))
}
