//! Caches what rules need to know about the senders of messages.

use std::collections::HashMap;
use std::sync::Arc;

use roost_model::alarm::{Reading, ValueConditions};
use roost_model::routing::twin_for_conditions;
use roost_model::{Generation, Identity, Record, Timestamp, identity_key};
use serde_json::Value as Json;

use super::rule_set::{RuleIndex, RuleSet};
use super::rules::Rules;
use crate::error::PartitionError;
use crate::query::TwinRow;
use crate::reader::Reader;
use crate::table::identity::{self, Creation};

/// The approximate size at which the cache of twins is emptied.
const MAX_CACHE_BYTES: usize = 32 << 20;
/// The approximate size of an entry, without its key.
const ENTRY_BYTES: usize = 96;
/// The approximate size of a parsed twin for each byte of its JSON text.
const PARSED_BYTES_PER_BYTE: usize = 32;

/// The devices and twins that were read, by their identity keys. The owner must report every change.
#[derive(Debug)]
pub(super) struct Senders {
    reader: Reader,
    rules: Arc<Rules>,
    /// Has at most one entry for each device, because every message needs its own.
    devices: HashMap<Box<[u8]>, Device>,
    twins: HashMap<Box<[u8]>, Arc<Json>>,
    /// Each distinct twin by its JSON text. Most devices have the same thresholds, so they share one.
    distinct_twins: HashMap<String, Arc<Json>>,
    bytes: usize,
}

/// A device. The default stands for one that is disabled or does not exist.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Device {
    pub(super) created: Creation,
    pub(super) handed_over_at: Timestamp,
    /// Whether the [present message](Self::sending) has something from before the handover.
    pub(super) is_buffered: bool,
    /// The rules whose target condition it meets.
    pub(super) rules: RuleSet,
}

impl Device {
    fn of(row: &TwinRow<'_>, rules: &Rules) -> Self {
        let matched = RuleIndex::enumerate(&rules.all)
            .filter(|(_, rule)| rule.target.as_ref().is_none_or(|it| row.matches(it)));
        Self {
            created: row.creation(),
            handed_over_at: rules.handed_over_at(row),
            is_buffered: false,
            rules: matched.map(|(index, _)| index).collect(),
        }
    }

    /// Returns the device as the sender of this message.
    pub(super) fn sending(self, rules: &Rules, record: &Record, at: Timestamp) -> Self {
        Self {
            is_buffered: rules
                .definitions
                .has_reading_before(self.handed_over_at, record, at),
            ..self
        }
    }

    /// Returns a value that changes when the device is created again or handed over, and at the end of the messages that it
    /// has buffered before that. A window has the readings of one origin.
    pub(super) fn origin(self) -> (Generation, Timestamp, bool) {
        (
            self.created.generation,
            self.handed_over_at,
            self.is_buffered,
        )
    }

    pub(super) fn is_target_of(self, rule: RuleIndex) -> bool {
        self.rules.contains(rule)
    }

    /// Returns whether a message is from this device or one of its modules, not from a deleted one with the same id
    /// or from before a handover.
    pub(super) fn has_sent(self, record: &Record, enqueued_at: Timestamp) -> bool {
        if enqueued_at < self.handed_over_at {
            false
        } else if identity::is_device(record.identity_key()) {
            record.generation() == self.created.generation
        } else {
            self.created.precedes(record.generation(), enqueued_at)
        }
    }
}

impl Senders {
    pub(super) fn new(reader: &Reader, rules: &Arc<Rules>) -> Self {
        Self {
            reader: reader.clone(),
            rules: Arc::clone(rules),
            devices: HashMap::new(),
            twins: HashMap::new(),
            distinct_twins: HashMap::new(),
            bytes: 0,
        }
    }

    pub(super) fn device(&mut self, key: &[u8]) -> Result<Device, PartitionError> {
        if let Some(device) = self.devices.get(key) {
            return Ok(*device);
        }
        let identities = [identity::parse_key(key)?];
        let mut found = self.reader.map_twins(&identities, |_, row| {
            let enabled = row.filter(|row| row.is_enabled());
            enabled.map(|row| Device::of(row, &self.rules))
        })?;
        let Some(device) = found.pop().flatten() else {
            return Ok(Device::default());
        };
        self.devices.insert(key.into(), device);
        Ok(device)
    }

    /// Returns the twin of a message's sender, if one of the rules in `set` needs it.
    pub(super) fn twin_for(
        &mut self,
        record: &Record,
        reading: &Reading<'_>,
        set: RuleSet,
    ) -> Result<Option<Arc<Json>>, PartitionError> {
        let is_needed = self
            .rules
            .select(set)
            .any(|(_, rule)| rule.conditions.needs_twin(reading));
        is_needed
            .then(|| self.twin(record.identity_key()))
            .transpose()
    }

    /// Returns the part of a twin that the rules read.
    pub(super) fn twin(&mut self, key: &[u8]) -> Result<Arc<Json>, PartitionError> {
        let mut twin = self.own_twin(key)?;
        if !identity::is_device(key)
            && let Some(tags) = self.own_twin(identity::device_part(key))?.get("tags")
        {
            inherit(&mut Arc::make_mut(&mut twin)["tags"], tags);
        }
        Ok(twin)
    }

    fn own_twin(&mut self, key: &[u8]) -> Result<Arc<Json>, PartitionError> {
        if let Some(twin) = self.twins.get(key) {
            return Ok(Arc::clone(twin));
        }
        let stored = self.reader.twin(&identity::parse_key(key)?)?;
        let conditions = self.rules.all.iter().map(|rule| &rule.conditions);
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
        self.devices.remove(key.as_slice());
        let removed = usize::from(self.twins.remove(key.as_slice()).is_some());
        self.bytes = self
            .bytes
            .saturating_sub(removed * (ENTRY_BYTES + key.len()));
    }

    fn reserve(&mut self, bytes: usize) {
        if self.bytes > MAX_CACHE_BYTES {
            self.twins.clear();
            self.distinct_twins.clear();
            self.bytes = 0;
        }
        self.bytes += bytes;
    }
}

/// Adds the members of `inherited` that `own` lacks. As in conditions, the case of a name does not matter.
fn inherit(own: &mut Json, inherited: &Json) {
    let (Json::Object(own), Json::Object(inherited)) = (own, inherited) else {
        return;
    };
    for (name, value) in inherited {
        match own
            .iter_mut()
            .find(|(key, _)| key.eq_ignore_ascii_case(name))
        {
            Some((_, member)) => inherit(member, value),
            None => drop(own.insert(name.clone(), value.clone())),
        }
    }
}
