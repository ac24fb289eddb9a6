//! Checks that each queue has an identity and correct counts, and that each message has its content and expiry rows.

use std::collections::{BTreeMap, BTreeSet};

use roost_model::{Generation, identity_key};

use super::Findings;
use crate::error::PartitionError;
use crate::reader::Reader;
use crate::table::queue::{self, QueueHeader, RowKind, Sequence};
use crate::table::{QUEUE, QUEUE_EXPIRY, identity, queue_expiry};

/// All stored rows of one identity's queue.
#[derive(Debug, Default)]
struct QueueRows {
    header: Option<QueueHeader>,
    /// Each message's key in the expiry table, without the replica's prefix.
    messages: BTreeMap<Sequence, Vec<u8>>,
    contents: BTreeSet<Sequence>,
    letters: BTreeSet<Sequence>,
    generations: BTreeSet<Generation>,
}

pub(super) fn check(reader: &Reader, findings: &mut Findings) -> Result<(), PartitionError> {
    let row = reader.row();
    let queues = rows(reader, findings)?;
    let mut expiry = BTreeSet::new();
    let mut queued = 0;
    let mut dead = 0;
    for (key, queue) in &queues {
        let name = || key.escape_ascii().to_string();
        let record = reader.identity(&identity::parse_key(key)?)?;
        let generations: BTreeSet<_> = record.iter().map(|record| record.generation).collect();
        findings.require(
            record.is_some() && queue.generations.is_subset(&generations),
            "a queue has its identity's generation",
            name,
        );
        check_queue(queue, findings, name);
        let last = queue.messages.keys().chain(&queue.letters).max();
        findings.require(
            last.is_none_or(|last| *last <= row.last_message),
            "message numbers do not exceed their counter",
            name,
        );
        expiry.extend(queue.messages.values().cloned());
        queued += queue.messages.len() as u64;
        dead += queue.letters.len() as u64;
    }
    let counted = (row.queued, row.dead_letters);
    findings.require(counted == (queued, dead), "messages are counted", || {
        format!("stored {counted:?}, actual {:?}", (queued, dead))
    });
    let listed: BTreeSet<Vec<u8>> = reader.read(|rows, _| {
        rows.scan_from(QUEUE_EXPIRY, &[])
            .map(|row| Ok(row?.0.into_vec()))
            .collect()
    })?;
    findings.require(listed == expiry, "every message has one expiry row", || {
        format!("{} for {}", listed.len(), expiry.len())
    });
    Ok(())
}

fn check_queue(queue: &QueueRows, findings: &mut Findings, name: impl Fn() -> String) {
    let header = queue.header.unwrap_or_default();
    let counted = (header.depth as usize, header.dead as usize);
    let actual = (queue.messages.len(), queue.letters.len());
    findings.require(
        counted == actual,
        "a queue's header has the right counts",
        || format!("{}: stored {counted:?}, actual {actual:?}", name()),
    );
    findings.require(
        queue.header.is_none_or(|header| !header.is_empty()),
        "an empty queue has no header",
        &name,
    );
    let first = queue.messages.keys().next();
    let first_dead = queue.letters.first();
    findings.require(
        first.is_none_or(|first| header.first <= *first)
            && first_dead.is_none_or(|first| header.first_dead <= *first),
        "no row precedes the start in its queue's header",
        || format!("{}: {header:?}", name()),
    );
    let owners: BTreeSet<Sequence> = queue
        .messages
        .keys()
        .chain(&queue.letters)
        .copied()
        .collect();
    findings.require(
        owners == queue.contents && owners.len() == actual.0 + actual.1,
        "a message or dead letter has its content",
        name,
    );
}

fn rows(
    reader: &Reader,
    findings: &mut Findings,
) -> Result<BTreeMap<Vec<u8>, QueueRows>, PartitionError> {
    let rows: Vec<_> =
        reader.read(|rows, _| rows.scan_from(QUEUE, &[]).collect::<Result<Vec<_>, _>>())?;
    let mut queues: BTreeMap<Vec<u8>, QueueRows> = BTreeMap::new();
    for (suffix, value) in rows {
        let split = queue::split_suffix(&suffix);
        findings.require(split.is_some(), "a queue row has a valid key", || {
            suffix.escape_ascii().to_string()
        });
        let Some((key, kind)) = split else { continue };
        let queue = queues.entry(key.to_vec()).or_default();
        match kind {
            RowKind::Header => queue.header = Some(QueueHeader::decode(&value)?),
            RowKind::Message(sequence) => {
                let message = queue::decode_message(&value)?;
                queue.generations.insert(message.generation);
                let identity = identity_key(&identity::parse_key(key)?);
                let expiry = queue_expiry::suffix(message.expires_at, sequence, &identity);
                queue.messages.insert(sequence, expiry);
            }
            RowKind::Content(sequence) => {
                queue::decode_content(&value)?;
                queue.contents.insert(sequence);
            }
            RowKind::DeadLetter(sequence) => {
                let letter = queue::decode_dead_letter(&value)?;
                queue.generations.insert(letter.message.generation);
                queue.letters.insert(sequence);
            }
        }
    }
    Ok(queues)
}
