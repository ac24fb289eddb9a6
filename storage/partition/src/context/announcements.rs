//! Events that the hub stores about its devices, in the same write as the changes that they report.

use roost_model::alarm::{AlarmRecord, ClearReason};
use roost_model::device_stream::StreamSummary;
use roost_model::job::{JobId, TargetRecord, TargetState};
use roost_model::twin::{ChangeNotice, TwinDocument};
use roost_model::{
    ConnectionEpoch, Generation, Identity, IdentityRecord, MessageSource, Timestamp, TwinRef,
    digital_twin, identity_key,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::Context;
use crate::announcement::{Announcement, Emission, encode_alarm};
use crate::error::PartitionError;
use crate::hub_events::HubEvents;

/// The size at which pending events are stored as a row, because a row cannot be split for transfer. A row exceeds this
/// size by at most one event.
const ROW_BYTES: usize = 1 << 20;

impl Context<'_> {
    /// Emits a twin change event.
    pub(crate) fn announce_twin_change(
        &mut self,
        record: &IdentityRecord,
        replaced: bool,
        notice: &ChangeNotice<'_>,
    ) -> Result<(), PartitionError> {
        let announcement = Announcement {
            identity: &record.identity,
            generation: record.generation,
            source: MessageSource::TwinChange,
            operation: if replaced {
                "replaceTwin"
            } else {
                "updateTwin"
            },
            schema: "twinChangeNotification",
        };
        self.announce(announcement, notice)
    }

    /// Emits a digital twin change event for a device with a model. Must be called before `after` is stored.
    pub(super) fn announce_digital_twin(
        &mut self,
        identity: &Identity,
        after: &TwinRef<'_>,
    ) -> Result<(), PartitionError> {
        if !self.emits_digital_twin_of(identity) {
            return Ok(());
        }
        let Some(mut record) = self.identity(identity)? else {
            return Ok(());
        };
        if let Some(session) = self.sessions.read().get(&identity_key(identity)) {
            session.complete(&mut record);
        }
        let Some(model) = &record.model_id else {
            return Ok(());
        };
        let before = digital_twin::view(&identity.device, model, &self.twin(identity)?.view());
        self.announce_patch(
            &record,
            &before,
            &digital_twin::view(&identity.device, model, after),
        )
    }

    /// Emits a digital twin change event if the model changed. If the device had no model before, the event contains
    /// the whole digital twin.
    pub(crate) fn announce_model_change(
        &mut self,
        record: &IdentityRecord,
        before: Option<&str>,
        after: Option<&str>,
    ) -> Result<(), PartitionError> {
        let identity = &record.identity;
        let Some(model) = after.filter(|_| before != after && self.emits_digital_twin_of(identity))
        else {
            return Ok(());
        };
        let twin = self.twin(identity)?;
        let view = |model| digital_twin::view(&identity.device, model, &twin.view());
        self.announce_patch(
            record,
            &before.map_or_else(|| json!({}), view),
            &view(model),
        )
    }

    fn emits_digital_twin_of(&self, identity: &Identity) -> bool {
        !identity.is_module() && self.emits(MessageSource::DigitalTwinChange)
    }

    /// Returns whether events of this source are enabled.
    fn emits(&self, source: MessageSource) -> bool {
        let is_enabled = |hub: &HubEvents| hub.contains(source);
        self.hub.as_ref().is_some_and(is_enabled)
    }

    fn announce_patch(
        &mut self,
        record: &IdentityRecord,
        before: &Value,
        after: &Value,
    ) -> Result<(), PartitionError> {
        let announcement = Announcement {
            identity: &record.identity,
            generation: record.generation,
            source: MessageSource::DigitalTwinChange,
            operation: "updateTwin",
            schema: "digitalTwinChangeNotification",
        };
        match digital_twin::diff(before, after) {
            patch if patch.is_empty() => Ok(()),
            patch => self.announce(announcement, &patch),
        }
    }

    /// Emits the event for a created or deleted identity.
    pub(crate) fn announce_lifecycle(
        &mut self,
        record: &IdentityRecord,
        created: bool,
        twin: TwinRef<'_>,
    ) -> Result<(), PartitionError> {
        let (operation, schema) = match (record.identity.is_module(), created) {
            (false, true) => ("createDeviceIdentity", "deviceLifecycleNotification"),
            (false, false) => ("deleteDeviceIdentity", "deviceLifecycleNotification"),
            (true, true) => ("createModuleIdentity", "moduleLifecycleNotification"),
            (true, false) => ("deleteModuleIdentity", "moduleLifecycleNotification"),
        };
        let announcement = Announcement {
            identity: &record.identity,
            generation: record.generation,
            source: MessageSource::DeviceLifecycle,
            operation,
            schema,
        };
        let document = TwinDocument {
            twin,
            record,
            status: record.status,
            connected: false,
            cloud_to_device_messages: 0,
        };
        self.announce(announcement, &document)
    }

    /// Emits the event for an identity that connected or disconnected.
    ///
    /// The sequence number is padded to 64 hex digits, because consumers compare it as a string.
    pub(crate) fn announce_connection(
        &mut self,
        identity: &Identity,
        generation: Generation,
        epoch: ConnectionEpoch,
        connected: bool,
    ) -> Result<(), PartitionError> {
        let (operation, schema) = match (identity.is_module(), connected) {
            (false, true) => ("deviceConnected", "deviceConnectionStateNotification"),
            (false, false) => ("deviceDisconnected", "deviceConnectionStateNotification"),
            (true, true) => ("moduleConnected", "moduleConnectionStateNotification"),
            (true, false) => ("moduleDisconnected", "moduleConnectionStateNotification"),
        };
        let announcement = Announcement {
            identity,
            generation,
            source: MessageSource::DeviceConnectionState,
            operation,
            schema,
        };
        let number = u128::from(epoch.get()) * 2 + u128::from(!connected);
        let body = ConnectionBody {
            sequence_number: format!("{number:064x}"),
        };
        self.announce(announcement, &body)
    }

    /// Emits the event for a device stream that opened or closed.
    pub(crate) fn announce_stream(
        &mut self,
        generation: Generation,
        stream: &StreamSummary,
    ) -> Result<(), PartitionError> {
        let announcement = Announcement {
            identity: &stream.target,
            generation,
            source: MessageSource::DeviceStream,
            operation: match stream.end {
                None => "streamOpened",
                Some(_) => "streamClosed",
            },
            schema: "deviceStreamNotification",
        };
        self.announce(announcement, stream)
    }

    /// Emits the event for a job target that finished.
    pub(crate) fn announce_job_record(
        &mut self,
        job: &JobId,
        identity: &Identity,
        record: &TargetRecord,
    ) -> Result<(), PartitionError> {
        let source = MessageSource::DeviceJobLifecycle;
        if !self.hub.as_ref().is_some_and(|hub| hub.contains(source)) {
            return Ok(());
        }
        let announcement = Announcement {
            identity,
            generation: record.generation,
            source,
            operation: match record.state {
                TargetState::Completed => "deviceJobCompleted",
                TargetState::Canceled => "deviceJobCanceled",
                _ => "deviceJobFailed",
            },
            schema: "deviceJobLifecycleNotification",
        };
        self.announce(announcement, &record.to_json(job, identity))
    }

    /// Emits the event for an alarm that was raised, or cleared for a reason at a time, whatever the hub's settings are.
    /// An alarm that a mute withholds has no events.
    pub(crate) fn announce_alarm(
        &mut self,
        hub: &str,
        alarm: &AlarmRecord,
        cleared: Option<(ClearReason, Timestamp)>,
    ) -> Result<(), PartitionError> {
        if alarm.details.is_withheld {
            return Ok(());
        }
        let emission = self.emission(hub);
        encode_alarm(&mut self.announced, emission, self.rules, alarm, cleared)?;
        self.count_announcement()
    }

    /// Stores the hub's pending events as one batch. Called at the end of an entry, and
    /// before anything else is stored or trimmed.
    pub(crate) fn store_announcements(&mut self) -> Result<(), PartitionError> {
        if self.announced_count > 0 {
            let records = self.announced.split();
            let count = std::mem::take(&mut self.announced_count);
            self.store_events(count, &records)?;
        }
        Ok(())
    }

    fn announce(
        &mut self,
        announcement: Announcement<'_>,
        body: &impl Serialize,
    ) -> Result<(), PartitionError> {
        let source = announcement.source;
        let Some(hub) = self.hub.as_ref().filter(|hub| hub.contains(source)) else {
            return Ok(());
        };
        let hub = hub.hub.clone();
        let emission = self.emission(&hub);
        announcement.encode(&mut self.announced, emission, body)?;
        self.count_announcement()
    }

    fn emission<'h>(&self, hub: &'h str) -> Emission<'h> {
        Emission {
            hub,
            at: self.at,
            sequence: self.row.next.get() + u64::from(self.announced_count),
        }
    }

    /// Counts the event that was just encoded, and stores the pending events if they fill a row.
    fn count_announcement(&mut self) -> Result<(), PartitionError> {
        self.announced_count += 1;
        if self.announced.len() >= ROW_BYTES {
            self.store_announcements()?;
        }
        Ok(())
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ConnectionBody {
    sequence_number: String,
}
