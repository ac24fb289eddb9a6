//! Finds the messages that a device has buffered since before it was handed over to another customer.

use super::{Definitions, Envelope, plausible_time};
use crate::event::raw::Property;
use crate::event::{Record, SystemProperty};
use crate::telemetry::Fields;
use crate::time::Timestamp;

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
    /// Returns whether a message or one of its readings is dated before a handover. The next customer must not see its body.
    pub fn has_reading_before(&self, handover: Timestamp, record: &Record, at: Timestamp) -> bool {
        if handover.is_never() {
            return false;
        }
        let mut timed = self
            .measurements
            .values()
            .filter(|it| it.has_times())
            .peekable();
        record.predates(handover, at)
            || timed.peek().is_some()
                && Fields::of(record, &self.decoders).is_ok_and(|fields| {
                    let message = Envelope::of(record, &fields, at);
                    timed
                        .flat_map(|it| it.read(&message))
                        .any(|it| it.time < handover)
                })
    }
}
