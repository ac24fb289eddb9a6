//! Caches what rules need to know about the senders of messages.

use std::collections::HashMap;
use std::sync::Arc;

use roost_model::alarm::ValueConditions;
use roost_model::routing::twin_for_conditions;
use roost_model::{Generation, Identity, Record, Timestamp, identity_key};
use serde_json::Value as Json;

use super::rules::Rule;
use crate::error::PartitionError;
use crate::query::TwinRow;
use crate::reader::Reader;
use crate::table::identity;

/// The approximate size at which the cache is emptied.
const MAX_CACHE_BYTES: usize = 32 << 20;
/// The approximate size of an entry, without its key.
const ENTRY_BYTES: usize = 96;
/// The approximate size of a parsed twin for each byte of its JSON text.
const PARSED_BYTES_PER_BYTE: usize = 32;

/// The devices and twins that were read, by their identity keys. The owner must report every change.
#[derive(Debug)]
pub(super) struct Senders {
    reader: Reader,
    devices: HashMap<Box<[u8]>, Device>,
    twins: HashMap<Box<[u8]>, Arc<Json>>,
    /// Each distinct twin by its JSON text. Most devices have the same thresholds, so they share one.
    distinct_twins: HashMap<String, Arc<Json>>,
    bytes: usize,
}

/// A device. The default stands for one that is disabled or does not exist.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Device {
    pub(super) generation: Generation,
    created_at: Timestamp,
    /// The bit set of the rules whose target condition it meets.
    rules: u128,
}

impl Device {
    fn of(row: &TwinRow<'_>, rules: &[Rule]) -> Self {
        let mut matched = 0;
        for (index, rule) in rules.iter().enumerate() {
            if rule.target.as_ref().is_none_or(|it| row.matches(it)) {
                matched |= 1 << index;
            }
        }
        Self {
            generation: row.generation(),
            created_at: row.created_at(),
            rules: matched,
        }
    }

    pub(super) fn is_target_of(self, rule: usize) -> bool {
        self.rules & (1 << rule) != 0
    }

    /// Returns whether a message is from this device or one of its modules, not from a deleted one with the same id.
    pub(super) fn has_sent(self, record: &Record, enqueued_at: Timestamp) -> bool {
        if identity::is_device(record.identity_key()) {
            record.generation() == self.generation
        } else {
            enqueued_at >= self.created_at
        }
    }
}

impl Senders {
    pub(super) fn new(reader: &Reader) -> Self {
        Self {
            reader: reader.clone(),
            devices: HashMap::new(),
            twins: HashMap::new(),
            distinct_twins: HashMap::new(),
            bytes: 0,
        }
    }

    pub(super) fn device(&mut self, key: &[u8], rules: &[Rule]) -> Result<Device, PartitionError> {
        if let Some(device) = self.devices.get(key) {
            return Ok(*device);
        }
        let identities = [identity::parse_key(key)?];
        let mut found = self.reader.map_twins(&identities, |_, row| {
            let enabled = row.filter(|row| row.is_enabled());
            enabled.map_or_else(Device::default, |row| Device::of(row, rules))
        })?;
        let device = found.pop().unwrap_or_default();
        self.reserve(ENTRY_BYTES + key.len());
        self.devices.insert(key.into(), device);
        Ok(device)
    }

    /// Returns the part of a device's or module's twin that the rules read.
    pub(super) fn twin(&mut self, key: &[u8], rules: &[Rule]) -> Result<Arc<Json>, PartitionError> {
        if let Some(twin) = self.twins.get(key) {
            return Ok(Arc::clone(twin));
        }
        let stored = self.reader.twin(&identity::parse_key(key)?)?;
        let conditions = rules.iter().map(|rule| &rule.conditions);
        let pruned = ValueConditions::prune_twin(conditions, &twin_for_conditions(stored.view()));
        let text = pruned.to_string();
        self.reserve(ENTRY_BYTES + key.len());
        if !self.distinct_twins.contains_key(&text) {
            self.reserve(text.len() * PARSED_BYTES_PER_BYTE);
        }
        let shared = self.distinct_twins.entry(text);
        let twin = Arc::clone(shared.or_insert_with(|| Arc::new(pruned)));
        self.twins.insert(key.into(), Arc::clone(&twin));
        Ok(twin)
    }

    pub(super) fn forget(&mut self, identity: &Identity) {
        let key = identity_key(identity);
        let removed = usize::from(self.devices.remove(key.as_slice()).is_some())
            + usize::from(self.twins.remove(key.as_slice()).is_some());
        self.bytes = self
            .bytes
            .saturating_sub(removed * (ENTRY_BYTES + key.len()));
    }

    pub(super) fn clear(&mut self) {
        *self = Self::new(&self.reader);
    }

    fn reserve(&mut self, bytes: usize) {
        if self.bytes > MAX_CACHE_BYTES {
            self.clear();
        }
        self.bytes += bytes;
    }
}
