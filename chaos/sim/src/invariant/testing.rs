//! Builds histories for the unit tests of the invariants.

use roost_model::{ConnectionEpoch, NodeId, PartitionId, SequenceNumber, Timestamp};

use super::Check;
use crate::audit::Audit;
use crate::clock::{WorldTime, date};
use crate::event::StoredEvent;
use crate::history::{Action, Call, History, Open, Operation, Outcome, Record, Value};
use crate::site::Site;

/// A history that a test writes step by step.
pub(super) struct Fixture(History);

impl Fixture {
    pub(super) fn new() -> Fixture {
        Fixture(History::new(WorldTime::default(), false))
    }

    /// Returns a fixture that adds the calls of one site to the same history.
    pub(super) fn at(&self, site: Site) -> Fixture {
        Fixture(self.0.for_site(site))
    }

    pub(super) fn begin(&self, call: Call) -> Open {
        self.0.begin(NodeId(1), call)
    }

    pub(super) fn begin_action(&self, action: Action) -> Open {
        self.0.begin_action(NodeId(1), action)
    }

    /// Records a call that succeeds.
    pub(super) fn done(&self, call: Call) {
        self.begin(call).end(Outcome::Done(Value::Nothing));
    }

    /// Records that a device connects.
    pub(super) fn attach(&self, device: &str, epoch: u64) {
        let device = device.to_owned();
        let session = Value::Session(ConnectionEpoch(epoch));
        let expires_at = Timestamp::MAX;
        self.begin(Call::Attach { device, expires_at })
            .end(Outcome::Done(session));
    }

    /// Records that a device sends an event in its first session.
    pub(super) fn send(&self, device: &str, number: u64) {
        self.done(Call::Send {
            device: device.to_owned(),
            epoch: ConnectionEpoch(1),
            number,
        });
    }

    /// Advances the simulated time.
    pub(super) fn advance_time(&self, milliseconds: u64) {
        for _ in 0..milliseconds {
            self.0.time().step();
        }
    }

    pub(super) fn operations(&self) -> Vec<Operation> {
        self.0.operations()
    }

    pub(super) fn records(&self) -> Vec<Record> {
        self.0.records()
    }

    /// Returns an audit in which events 1 to `last` are stored in order, with the current time as their timestamp.
    pub(super) fn stored(&self, last: u64) -> Audit {
        let event = |number| StoredEvent {
            position: (PartitionId(0), SequenceNumber(number)),
            device: "d".to_owned(),
            epoch: ConnectionEpoch(1),
            number,
            enqueued_at: date(self.0.time().now()),
            repeats_timestamp: false,
            deleted_at: None,
        };
        let events = (1..=last).map(event).map(|event| (event.position, event));
        Audit {
            events: events.collect(),
            ..Audit::default()
        }
    }

    /// Returns the number of violations that `check` finds in the history so far, assuming an empty hub.
    pub(super) fn violations(&self, check: Check) -> usize {
        check(&self.0.operations(), &Audit::default()).len()
    }
}
