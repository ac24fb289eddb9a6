use std::collections::BTreeMap;

use crate::harness::Event;

/// The telemetry found in the event stream, as ranges of message numbers per device, in storage order. If nothing was
/// lost or reordered, each connection has at most one range.
#[derive(Debug, Default)]
pub(crate) struct Stored {
    devices: BTreeMap<String, Vec<Run>>,
    /// The total number of events.
    pub(crate) events: u64,
    /// Descriptions of events whose payload is not in the publishers' format.
    pub(crate) unexpected: Vec<String>,
}

/// A range of messages that were stored consecutively and were sent on the same connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Run {
    pub(crate) connection: usize,
    pub(crate) first: u64,
    /// The exclusive end of the range.
    pub(crate) end: u64,
}

impl Stored {
    /// Adds the next event of a partition.
    pub(crate) fn add_event(&mut self, event: &Event) {
        self.events += 1;
        let Some((number, connection)) = parse(event) else {
            self.unexpected.push(format!("unexpected event: {event:?}"));
            return;
        };
        if !self.devices.contains_key(event.device()) {
            self.devices.insert(event.device().to_owned(), Vec::new());
        }
        if let Some(runs) = self.devices.get_mut(event.device()) {
            Run::record(runs, connection, number);
        }
    }

    /// Merges the telemetry of other partitions, whose devices are disjoint from these.
    pub(crate) fn join(&mut self, other: Self) {
        self.devices.extend(other.devices);
        self.events += other.events;
        self.unexpected.extend(other.unexpected);
    }

    /// Removes and returns the stored telemetry of a device.
    pub(crate) fn remove(&mut self, device: &str) -> Vec<Run> {
        self.devices.remove(device).unwrap_or_default()
    }

    /// Returns the devices that have not been removed.
    pub(super) fn remaining_devices(&self) -> impl Iterator<Item = &str> {
        self.devices.keys().map(String::as_str)
    }
}

impl Run {
    /// Adds the next stored message of a device.
    pub(crate) fn record(runs: &mut Vec<Self>, connection: usize, number: u64) {
        match runs.last_mut() {
            Some(run) if run.connection == connection && run.end == number => run.end += 1,
            _ => runs.push(Self {
                connection,
                first: number,
                end: number + 1,
            }),
        }
    }
}

/// Parses the message number and connection index from the payload.
fn parse(event: &Event) -> Option<(u64, usize)> {
    let body = String::from_utf8(event.body().ok()?).ok()?;
    let (number, connection) = body.trim_end().split_once(' ')?;
    Some((number.parse().ok()?, connection.parse().ok()?))
}
