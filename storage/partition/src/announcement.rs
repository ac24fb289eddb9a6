//! The record of an event that the hub emits about an identity.

use bytes::BytesMut;
use roost_model::alarm::{AlarmRecord, ClearReason};
use roost_model::event::{EventKind, encode_record_as};
use roost_model::{
    AuthKind, AuthMethod, AuthScope, ConnectionEpoch, Event, Generation, Identity, MessageSource,
    Origin, SystemProperty, Timestamp,
};
use serde::Serialize;

use crate::error::PartitionError;
use crate::rules::ApplyRules;

/// These events are attributed to the hub, not the device.
const HUB_AUTH: AuthMethod = AuthMethod::new(AuthScope::Hub, AuthKind::Sas);

/// The subject and type of an event.
pub(crate) struct Announcement<'a> {
    pub(crate) identity: &'a Identity,
    pub(crate) generation: Generation,
    pub(crate) source: MessageSource,
    pub(crate) operation: &'a str,
    pub(crate) schema: &'a str,
}

/// Where and when an event is emitted.
#[derive(Clone, Copy)]
pub(crate) struct Emission<'a> {
    pub(crate) hub: &'a str,
    pub(crate) at: Timestamp,
    pub(crate) sequence: u64,
}

impl Announcement<'_> {
    /// Appends the event's record to `out`.
    pub(crate) fn encode(
        &self,
        out: &mut BytesMut,
        emission: Emission<'_>,
        body: &impl Serialize,
    ) -> Result<(), PartitionError> {
        let event = self.event(emission, body)?;
        encode_record_as(out, &self.origin(), self.source.into(), &event);
        Ok(())
    }

    fn event(
        &self,
        emission: Emission<'_>,
        body: &impl Serialize,
    ) -> Result<Event, PartitionError> {
        let Emission { hub, at, sequence } = emission;
        let body = serde_json::to_vec(body).map_err(|error| PartitionError::row("twin", error))?;
        let content_type = match self.source {
            MessageSource::DigitalTwinChange => "application/json-patch+json",
            _ => "application/json",
        };
        let system = vec![
            (SystemProperty::CorrelationId, {
                let generation = self.generation.get();
                format!("{generation:016x}{sequence:016x}")
            }),
            (SystemProperty::UserId, hub.to_owned()),
            (SystemProperty::ContentType, content_type.to_owned()),
            (SystemProperty::ContentEncoding, "utf-8".to_owned()),
        ];
        let mut properties = vec![property("deviceId", self.identity.device.as_str())];
        if let Some(module) = &self.identity.module {
            properties.push(property("moduleId", module.as_str()));
        }
        properties.extend([
            property("hubName", hub),
            property("opType", self.operation),
            property("operationTimestamp", &at.to_iso()),
            property("iothub-message-schema", self.schema),
        ]);
        Ok(Event {
            system,
            properties,
            body: body.into(),
        })
    }

    fn origin(&self) -> Origin<'_> {
        Origin {
            identity: self.identity,
            generation: self.generation,
            auth: HUB_AUTH,
            source: self.source,
            // The event belongs to no session, so it has no epoch or sequence number.
            epoch: ConnectionEpoch(0),
            sequence: 0,
        }
    }
}

/// Appends the record for an alarm that was raised, or cleared for a reason at a time.
pub(crate) fn encode_alarm(
    out: &mut BytesMut,
    emission: Emission<'_>,
    rules: ApplyRules,
    alarm: &AlarmRecord,
    cleared: Option<(ClearReason, Timestamp)>,
) -> Result<(), PartitionError> {
    let mut body = alarm.to_json(cleared);
    if !rules.announces_severity
        && let Some(fields) = body.as_object_mut()
    {
        fields.retain(|name, _| name != "severity" && name != "clearedTime");
    }
    let announcement = Announcement {
        identity: &Identity::device(alarm.device.clone()),
        generation: alarm.generation,
        source: EventKind::DeviceAlarm.source(),
        operation: cleared.map_or("alarmRaised", |_| "alarmCleared"),
        schema: "deviceAlarmNotification",
    };
    let mut event = announcement.event(emission, &body)?;
    if rules.announces_severity {
        let severity = property("severity", alarm.severity.name());
        event.properties.push(severity);
    }
    encode_record_as(out, &announcement.origin(), EventKind::DeviceAlarm, &event);
    Ok(())
}

fn property(name: &str, value: &str) -> (String, Option<String>) {
    (name.to_owned(), Some(value.to_owned()))
}
