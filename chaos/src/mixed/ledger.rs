//! The records of one device.

use parking_lot::Mutex;
use roost_model::DeviceId;
use serde_json::Value;
use tokio::time::Instant;

use super::journal::{Journal, Tally};
use super::session::Sessions;

/// One device's attempts and those of its back ends, and the hub's deliveries to it.
#[derive(Debug)]
pub(super) struct Ledger {
    pub(super) device: DeviceId,
    /// The device's writes of reported properties.
    pub(super) reports: Journal<u64, u64>,
    /// Unconditional writes of desired properties; one journal per writer.
    pub(super) desired: Vec<Journal<WriteId, TwinVersions>>,
    /// Writes of desired properties with `If-Match`; one journal per writer.
    pub(super) swaps: Vec<Journal<Swap, TwinVersions>>,
    /// Reads of the whole twin, by a back end and by the device.
    pub(super) reads: Journal<(), TwinVersions>,
    /// Messages to the device, by their ids.
    pub(super) messages: Journal<String, u64>,
    /// Calls of direct methods, by the ids in their payloads.
    pub(super) methods: Journal<String, Value>,
    pub(super) sent: Mutex<Sent>,
    /// Operations on the device's registry entry; one journal per writer, with the count that each operation returned.
    pub(super) entries: Vec<Journal<EntryCall, u64>>,
    /// Sessions of the identity that tests session takeover.
    pub(super) takeover_sessions: Sessions,
    /// The status changes and sessions of the guest, an identity that is alternately disabled and enabled.
    pub(super) access: Journal<Access, ()>,
    pub(super) guest_sessions: Sessions,
    /// Telemetry of an SDK device, by message number.
    pub(super) telemetry: Journal<u64, ()>,
}

/// An operation on a registry entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum EntryCall {
    Read,
    /// An increment that is conditional on the ETag.
    Write {
        etag: String,
    },
}

/// Whether a device may connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Granted,
    Disabled,
}

/// One write of desired properties.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WriteId {
    /// The name of a property that only this writer sets.
    pub(super) key: String,
    /// Counts the writer's attempts from 1.
    pub(super) number: u64,
}

/// One write that increments a shared property.
#[derive(Debug, Clone)]
pub(super) struct Swap {
    pub(super) write_id: WriteId,
    /// The ETag sent in `If-Match`.
    pub(super) etag: String,
}

/// Versions of a twin that a client observed.
#[derive(Debug, Clone, Default)]
pub(super) struct TwinVersions {
    /// The version of the whole twin, which devices cannot see.
    pub(super) version: Option<u64>,
    pub(super) desired: u64,
    pub(super) reported: u64,
}

/// The hub's deliveries to a device.
#[derive(Debug, Default)]
pub(super) struct Sent {
    pub(super) connections: Vec<Connection>,
    pub(super) messages: Vec<Delivery>,
    /// Ids of the methods that the device has run.
    pub(super) runs: Vec<String>,
}

/// A received cloud-to-device message.
#[derive(Debug, Clone)]
pub(super) struct Delivery {
    pub(super) id: String,
    /// Index of the connection on which the message arrived.
    pub(super) connection: usize,
}

/// One connection of a device.
#[derive(Debug)]
pub(super) struct Connection {
    /// The node at the other end.
    pub(super) node: u64,
    /// Desired properties as the device has read them: version and content.
    pub(super) read: Option<(u64, Value)>,
    /// Notifications of desired properties in the order of their arrival: version and body.
    pub(super) notices: Vec<(u64, Value)>,
    /// When and why the connection broke, if it did.
    pub(super) broken: Option<(Instant, String)>,
}

impl Ledger {
    /// Number of workloads that must make progress.
    pub(super) const KINDS: usize = 8;

    pub(super) fn new(device: DeviceId, writers: usize) -> Self {
        Self {
            device,
            reports: Journal::default(),
            desired: (0..writers).map(|_| Journal::default()).collect(),
            swaps: (0..writers).map(|_| Journal::default()).collect(),
            reads: Journal::default(),
            messages: Journal::default(),
            methods: Journal::default(),
            sent: Mutex::default(),
            entries: (0..writers).map(|_| Journal::default()).collect(),
            takeover_sessions: Sessions::default(),
            access: Journal::default(),
            guest_sessions: Sessions::default(),
            telemetry: Journal::default(),
        }
    }

    /// Returns the identity that tests session takeover.
    pub(super) fn takeover_device(&self) -> String {
        format!("{}-rival", self.device)
    }

    /// Returns the identity that is alternately disabled and enabled.
    pub(super) fn guest(&self) -> String {
        format!("{}-guest", self.device)
    }

    /// Returns the attempt counts for each kind of operation.
    pub(super) fn tallies(&self) -> [(&'static str, Tally); 9] {
        let all =
            |tallies: &mut dyn Iterator<Item = Tally>| tallies.fold(Tally::default(), Tally::and);
        [
            ("reported properties", self.reports.tally()),
            (
                "desired properties",
                all(&mut self.desired.iter().map(Journal::tally)),
            ),
            (
                "desired, If-Match",
                all(&mut self.swaps.iter().map(Journal::tally)),
            ),
            ("twin reads", self.reads.tally()),
            ("messages to devices", self.messages.tally()),
            ("direct methods", self.methods.tally()),
            (
                "registry, If-Match",
                all(&mut self.entries.iter().map(Journal::tally)),
            ),
            ("access of guests", self.access.tally()),
            ("telemetry of SDKs", self.telemetry.tally()),
        ]
    }

    /// Counts the operations that were acknowledged so far, by kind.
    pub(super) fn acked(&self) -> [u64; Self::KINDS] {
        [
            self.reports.acked(),
            self.desired.iter().map(Journal::acked).sum(),
            self.swaps.iter().map(Journal::acked).sum(),
            self.reads.acked(),
            self.messages.acked(),
            self.methods.acked(),
            self.entries.iter().map(Journal::acked).sum(),
            self.takeover_sessions.acked(),
        ]
    }
}

impl Sent {
    /// Records a new connection and returns its index.
    pub(super) fn connected(&mut self, node: u64) -> usize {
        self.connections.push(Connection {
            node,
            read: None,
            notices: Vec::new(),
            broken: None,
        });
        self.connections.len() - 1
    }
}

impl Connection {
    /// The newest version of the desired properties that the device knows.
    pub(super) fn latest_version(&self) -> Option<u64> {
        let read = self.read.as_ref().map(|(version, _)| *version);
        read.max(self.notices.last().map(|(version, _)| *version))
    }
}
