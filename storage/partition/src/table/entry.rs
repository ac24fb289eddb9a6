//! Rows of [key-value entries](roost_model::kv).
//!
//! A row's *key suffix* is its key without the replica's prefix.
//!
//! ```text
//! suffix = 7, keyspace, key
//! value  = version, entity tag, bytes
//! ```
//!
//! The state machine's own keyspaces have no entity tags. Their bytes are one of these, with a version of its own:
//!
//! | keyspace | key | value |
//! |---|---|---|
//! | `Partition` | a name | [`RetainedLimits`], [`ChildIndex`], [wills](pending_will), [`AlarmCursor`], [`HistoryHead`], [`ForkPoint`], [`Gaps`] |
//! | `History` | identity key | connections, the oldest first |
//! | `CloseCauses` | identity key | [`CloseCauses`] |
//! | `Child` | scope, 0, device | nothing |
//! | `Login` | device | [`Login`] |
//! | `ProfileUse` | profile | a count |
//! | `Retained` | topic | [`Retained`] |
//! | `RetainedTopic` | device, 0, topic | nothing |
//! | `RetainedUsage` | device | [`RetainedLimits`] |
//! | `RetainedRefusal` | identity key | [`RefusedRecords`] |
//! | `LastMessage` | device | [`Timestamp`] |
//! | `Alarm`, `PendingAlarm` | device, 0, rule; then 0, sensor if it has one | an [alarm](alarm::decode) |
//! | `PastAlarm` | [position](alarm), device, 0, rule | [`PastAlarm`] |
//! | `PastAlarmIndex` | device, 0, rule | positions, the oldest first |
//! | `PendingModule` | identity key | the [`ETag`] of the module, or of its device, when it was created or restored |
//! | `Routes`, `PastTwin`, `PastTwinIndex` | see [`routes`](super::routes) | |
//! | `DeletedDevice` | next event u64 BE, device | [`DeletedDevice`] |

use std::ops::Range;

use bincode::{Decode, Encode};
use roost_model::alarm::PastAlarm;
use roost_model::history::{CloseCauses, Connection};
use roost_model::issued::DeviceCertificates;
use roost_model::kafka::Commits;
use roost_model::kv::{Entry, ForkPoint, Key, Keyspace};
use roost_model::plain::{Login, PublishRules, Retained, RetainedLimits};
use roost_model::routing::Routes;
use roost_model::{
    ConnectionEpoch, DeviceId, ETag, Identity, SequenceNumber, Timestamp, codec, identity_key,
};

use super::alarm::{self, AlarmCursor, HistoryHead};
use super::clock_steps::ClockSteps;
use super::gaps::Gaps;
use super::pending_will::{self, PendingWill};
use super::routes::RoutesHead;
use super::rows::Rows;
use super::summary_progress::SummaryProgress;
use super::{PARTITION, summary};
use crate::error::PartitionError;

pub(crate) const TAG: u8 = 7;
const VERSION: u8 = 1;
const RETAINED_LIMITS: &[u8] = b"retained limits";
const CHILD_INDEX: &[u8] = b"child index";

/// How far the index of children is built. Without this entry there is no index.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum ChildIndex {
    /// The build is in progress. Holds the first identity key that is not indexed yet.
    Building(Vec<u8>),
    Complete,
}

/// The first and the last record of a session that were refused because of the limits on retained messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct RefusedRecords {
    pub(crate) epoch: ConnectionEpoch,
    pub(crate) first: u64,
    pub(crate) last: u64,
}

/// A device that was silent while it was in service, and was then deleted. A report cannot tell that from the events near
/// its range. The entry is deleted with the device's events.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct DeletedDevice {
    pub(crate) id: DeviceId,
    /// From its last message until it was disabled or deleted.
    pub(crate) silence: Range<Timestamp>,
}

impl DeletedDevice {
    /// Returns the key of a device that was deleted before the event `next`. An empty `device` gives their prefix.
    pub(crate) fn key(next: SequenceNumber, device: &str) -> Key {
        let bytes = [&next.get().to_be_bytes(), device.as_bytes()].concat();
        Key::new(Keyspace::DeletedDevice, bytes)
    }
}

pub(crate) fn retained_limits_key() -> Key {
    Key::new(Keyspace::Partition, RETAINED_LIMITS)
}

/// The entry exists once a device of a customer has been deleted.
pub(crate) fn deleted_customer_key() -> Key {
    Key::new(Keyspace::Partition, "deleted customer")
}

/// The time of the partition's first entry of level 11, or [`Timestamp::NEVER`] if it had no device until then.
pub(crate) fn handovers_since_key() -> Key {
    Key::new(Keyspace::Partition, "handovers since")
}

pub(crate) fn child_index_key() -> Key {
    Key::new(Keyspace::Partition, CHILD_INDEX)
}

pub(crate) fn key_of_identity(keyspace: Keyspace, identity: &Identity) -> Key {
    Key::new(keyspace, identity_key(identity))
}

pub(crate) fn key_of_device(keyspace: Keyspace, device: &DeviceId) -> Key {
    Key::new(keyspace, device.as_str())
}

pub(crate) fn suffix(key: &Key) -> Vec<u8> {
    [&[TAG, key.keyspace as u8], &key.bytes[..]].concat()
}

pub(crate) fn parse_suffix(suffix: &[u8]) -> Result<Key, PartitionError> {
    let keyspace = decode_value(&[VERSION, suffix.get(1).copied().unwrap_or(u8::MAX)])?;
    Ok(Key::new(keyspace, key_bytes(suffix)))
}

/// Returns the entry's key bytes: the key suffix without its tag and keyspace.
pub(crate) fn key_bytes(suffix: &[u8]) -> &[u8] {
    suffix.get(2..).unwrap_or_default()
}

/// Returns the exclusive upper bound of the key suffixes that start with `prefix`.
pub(crate) fn end_of_prefix(prefix: &Key) -> Vec<u8> {
    let mut end = suffix(prefix);
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            break;
        }
    }
    end
}

/// Returns the range of key suffixes that start with `prefix` and follow the key bytes `after`.
pub(crate) fn range_after(prefix: &Key, after: Option<&[u8]>) -> (Vec<u8>, Vec<u8>) {
    let next = after.map(|after| suffix(&Key::new(prefix.keyspace, [after, &[0]].concat())));
    let to = end_of_prefix(prefix);
    let from = suffix(prefix).max(next.unwrap_or_default());
    (from.min(to.clone()), to)
}

/// Returns the range of key suffixes of the index entries whose wills fall due in `since..=now`.
pub(crate) fn due_wills(since: Timestamp, now: Timestamp) -> (Vec<u8>, Vec<u8>) {
    let from = suffix(&pending_will::due_prefix(since));
    (from, end_of_prefix(&pending_will::due_prefix(now)))
}

pub(crate) fn encode(etag: ETag, value: &[u8]) -> Vec<u8> {
    codec::encode(VERSION, &(etag, value))
}

pub(crate) fn decode(key: Key, row: &[u8]) -> Result<Entry, PartitionError> {
    let (etag, value) = decode_value(row)?;
    Ok(Entry { key, etag, value })
}

/// Returns the row of a value in one of the state machine's own keyspaces.
pub(crate) fn encode_internal(value: &impl Encode) -> Vec<u8> {
    encode(ETag::default(), &codec::encode(VERSION, value))
}

pub(crate) fn decode_internal<T: Decode<()>>(row: &[u8]) -> Result<T, PartitionError> {
    let (_, value): (ETag, Vec<u8>) = decode_value(row)?;
    decode_value(&value)
}

/// Reads a value from one of the state machine's own keyspaces.
pub(crate) fn read<T: Decode<()>>(rows: &Rows, key: &Key) -> Result<Option<T>, PartitionError> {
    let row = rows.get(PARTITION, &suffix(key))?;
    row.map(|row| decode_internal(&row)).transpose()
}

/// Decodes a row of [`Keyspace::KafkaCommits`].
pub(crate) fn decode_commits(row: &[u8]) -> Result<Commits, PartitionError> {
    let (_, value): (ETag, Vec<u8>) = decode_value(row)?;
    Commits::from_bytes(&value).map_err(|error| PartitionError::row("entry", error))
}

fn decode_value<T: Decode<()>>(bytes: &[u8]) -> Result<T, PartitionError> {
    let decoded = codec::decode(VERSION, bytes).map(|(_, value)| value);
    decoded.map_err(|error| PartitionError::row("entry", error))
}

/// Checks that a backup row decodes as the type that the state machine expects.
pub(crate) fn check(suffix: &[u8], row: &[u8]) -> Result<(), PartitionError> {
    let key = parse_suffix(suffix)?;
    match key.keyspace {
        Keyspace::Partition if alarm::cursor_keys().contains(&key) => {
            decode_internal::<AlarmCursor>(row).map(drop)
        }
        Keyspace::Partition if key.bytes == alarm::HISTORY_HEAD => {
            decode_internal::<HistoryHead>(row).map(drop)
        }
        Keyspace::Partition if key == deleted_customer_key() => decode_internal(row),
        Keyspace::Partition if key == handovers_since_key() => {
            decode_internal::<Timestamp>(row).map(drop)
        }
        Keyspace::Partition if key == Gaps::key() => decode_internal::<Gaps>(row).map(drop),
        Keyspace::Partition if key == ClockSteps::key() => {
            decode_internal::<ClockSteps>(row).map(drop)
        }
        Keyspace::Partition if key == RoutesHead::key() => {
            decode_internal::<RoutesHead>(row).map(drop)
        }
        Keyspace::Routes => decode_internal::<Routes>(row).map(drop),
        Keyspace::PastTwin | Keyspace::PastTwinIndex => decode_internal::<Vec<u8>>(row).map(drop),
        Keyspace::Partition if key == ForkPoint::key() => {
            decode_internal::<ForkPoint>(row).map(drop)
        }
        Keyspace::Partition if key_bytes(suffix) == CHILD_INDEX => {
            decode_internal::<ChildIndex>(row).map(drop)
        }
        Keyspace::Partition if key_bytes(suffix).starts_with(pending_will::PREFIX) => {
            decode_internal::<PendingWill>(row).map(drop)
        }
        Keyspace::Partition if key_bytes(suffix).starts_with(pending_will::DUE_PREFIX) => {
            decode_internal::<Identity>(row).map(drop)
        }
        Keyspace::Partition | Keyspace::RetainedUsage => {
            decode_internal::<RetainedLimits>(row).map(drop)
        }
        Keyspace::DeletedDevice => decode_internal::<DeletedDevice>(row).map(drop),
        Keyspace::Summary => {
            summary::Series::parse(&key.bytes)?;
            summary::decode(&decode(key, row)?.value).map(drop)
        }
        Keyspace::SummaryProgress => SummaryProgress::decode(&decode(key, row)?.value).map(drop),
        Keyspace::History => decode_internal::<Vec<Connection>>(row).map(drop),
        Keyspace::LastMessage => decode_internal::<Timestamp>(row).map(drop),
        Keyspace::Alarm | Keyspace::PendingAlarm => alarm::decode(&decode(key, row)?).map(drop),
        Keyspace::PastAlarm => {
            alarm::split_past_key(&key.bytes)?;
            decode_internal::<PastAlarm>(row).map(drop)
        }
        Keyspace::PastAlarmIndex => decode_internal::<Vec<alarm::Position>>(row).map(drop),
        Keyspace::CloseCauses => decode_internal::<CloseCauses>(row).map(drop),
        Keyspace::PendingModule => decode_internal::<ETag>(row).map(drop),
        Keyspace::Certificate => decode_internal::<DeviceCertificates>(row).map(drop),
        Keyspace::KafkaCommits => decode_commits(row).map(drop),
        Keyspace::Login => decode_internal::<Login>(row).map(drop),
        Keyspace::PublishRules => decode_internal::<PublishRules>(row).map(drop),
        Keyspace::ProfileUse => decode_internal::<u64>(row).map(drop),
        Keyspace::Retained => decode_internal::<Retained>(row).map(drop),
        Keyspace::RetainedRefusal => decode_internal::<RefusedRecords>(row).map(drop),
        _ => decode_value::<(ETag, Vec<u8>)>(row).map(drop),
    }
}
