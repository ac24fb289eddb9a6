//! Finds the readings that a device has buffered since before it was handed over to another customer.
//!
//! A message's creation time applies to all of it. A time in the body applies to the object in which a source has found it, with
//! everything inside that has no time of its own.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::Value;

use super::{Definitions, Envelope, plausible_time};
use crate::event::raw::Property;
use crate::event::{Record, SystemProperty};
use crate::id::with_device;
use crate::telemetry::Fields;
use crate::time::Timestamp;

/// Whether the time of an object precedes the handover, by the object's address.
type Scopes = BTreeMap<*const Value, bool>;

impl Record {
    /// Returns the message's `iothub-creation-time-utc`, unless the sender's clock is not set. SDKs send it as either kind of
    /// property.
    pub fn creation_time(&self, arrived_at: Timestamp) -> Option<Timestamp> {
        let (wanted, mut text) = (SystemProperty::CreationTimeUtc, None);
        let visited = self.visit_properties(|property| match property {
            Property::System(name, value) if name == wanted => text = Some(value),
            Property::Application(name, value) if name == wanted.name() => text = text.or(value),
            _ => {}
        });
        plausible_time(visited.ok().and(text)?, arrived_at)
    }

    /// Returns whether the message states that it was created before a handover.
    pub fn predates(&self, handover: Timestamp, arrived_at: Timestamp) -> bool {
        !handover.is_never()
            && self
                .creation_time(arrived_at)
                .is_some_and(|it| it < handover)
    }
}

impl Definitions {
    /// Returns whether a message has a reading from before a handover. The next customer must not see its body.
    pub fn has_reading_before(&self, handover: Timestamp, record: &Record, at: Timestamp) -> bool {
        !matches!(
            self.part_since(handover, record, at),
            Some(Cow::Borrowed(_))
        )
    }

    /// Returns a message without its values from before a handover, or `None` if all its times precede that.
    pub fn part_since<'r>(
        &self,
        handover: Timestamp,
        record: &'r Record,
        at: Timestamp,
    ) -> Option<Cow<'r, Record>> {
        if record.predates(handover, at) {
            return None;
        }
        let timed = self.measurements.values().filter(|it| it.has_times());
        if handover.is_never() || timed.clone().next().is_none() {
            return Some(Cow::Borrowed(record));
        }
        let Ok(fields) = Fields::of(record, &self.decoders) else {
            return Some(Cow::Borrowed(record));
        };
        let (message, mut scopes) = (Envelope::of(record, &fields, at), Scopes::new());
        for measurement in timed {
            measurement.inspect(&message, &mut |place, reading| {
                if let Some(reading) = reading.filter(|it| it.clock.is_own())
                    && let path = with_device(
                        &measurement.sources[reading.source].time,
                        message.payload.device,
                    )
                    && let Some((scope, _)) = place.look_up_with_scope(&path)
                {
                    *scopes.entry(scope).or_default() |= reading.time < handover;
                }
            });
        }
        if !scopes.values().any(|is_former| *is_former) {
            return Some(Cow::Borrowed(record));
        }
        let has_later = scopes.values().any(|is_former| !is_former);
        let body = without_former(&message.body, &scopes, false).filter(|_| has_later)?;
        record
            .with_body(body.to_string().as_bytes())
            .map(Cow::Owned)
    }
}

/// Copies a value. The items of arrays keep their positions.
fn without_former(value: &Value, scopes: &Scopes, is_former: bool) -> Option<Value> {
    let is_former = scopes
        .get(&std::ptr::from_ref(value))
        .copied()
        .unwrap_or(is_former);
    let copy = |inner| without_former(inner, scopes, is_former);
    match value {
        Value::Object(members) => {
            let members = members
                .iter()
                .filter_map(|(key, it)| Some((key.clone(), copy(it)?)));
            Some(members.collect())
        }
        Value::Array(items) => Some(
            items
                .iter()
                .map(|it| copy(it).unwrap_or_default())
                .collect(),
        ),
        scalar => (!is_former).then(|| scalar.clone()),
    }
}
