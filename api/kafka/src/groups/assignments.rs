//! Corrects the assignments of a `classic` group whose members use several names for the topic.
//!
//! The group's leader takes each alias and spelling for another topic, and assigns every partition once for each.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::ConsumerProtocolAssignment;
use kafka_protocol::protocol::{Decodable as _, Encodable as _};

/// An assignment starts with its version. All versions have the fields of version 0, and may only append others.
const VERSION_BYTES: usize = 2;

/// Keeps each partition under one name, and returns the names that have lost partitions. Assignments in another layout
/// stay as they are.
///
/// The `current` name wins, or else the first in order. The choice must not depend on the order of members: a cooperative
/// member that loses a partition starts another rebalance.
pub(super) fn remove_duplicates(
    assignments: &mut BTreeMap<String, Vec<u8>>,
    current: &str,
    is_topic: impl Fn(&str) -> bool,
) -> BTreeSet<String> {
    let decoded = assignments.values().filter_map(|bytes| decode(bytes));
    let mut topics = Vec::from_iter(decoded.flat_map(|(fields, _)| fields.assigned_partitions));
    topics.retain(|entry| is_topic(entry.topic.as_str()));
    topics.sort_by_key(|entry| (entry.topic.as_str() != current, entry.topic.clone()));
    let mut names = BTreeMap::new();
    for entry in &topics {
        for index in &entry.partitions {
            names.entry(*index).or_insert(entry.topic.as_str());
        }
    }
    let mut removed = BTreeSet::new();
    for bytes in assignments.values_mut() {
        let Some((mut fields, rest)) = decode(bytes) else {
            continue;
        };
        fields.assigned_partitions.retain_mut(|entry| {
            let (name, count) = (entry.topic.as_str(), entry.partitions.len());
            if is_topic(name) {
                entry
                    .partitions
                    .retain(|index| names.get(index).is_none_or(|kept| *kept == name));
            }
            if entry.partitions.len() == count {
                return true;
            }
            removed.insert(name.to_owned());
            !entry.partitions.is_empty()
        });
        let mut out = BytesMut::from(&bytes[..VERSION_BYTES]);
        if fields.encode(&mut out, 0).is_ok() {
            *bytes = [&out[..], &rest[..]].concat();
        }
    }
    removed
}

/// Returns the fields of version 0, and the bytes after them.
fn decode(bytes: &[u8]) -> Option<(ConsumerProtocolAssignment, Bytes)> {
    let mut rest = Bytes::copy_from_slice(bytes.get(VERSION_BYTES..)?);
    let fields = ConsumerProtocolAssignment::decode(&mut rest, 0).ok()?;
    Some((fields, rest))
}
