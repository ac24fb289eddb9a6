//! The protocol between the scenario and its workers.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The number of devices per gateway.
pub(super) const GATEWAY_SIZE: usize = 1_000;
/// The maximum number of distinct failure reasons that are recorded.
const MAX_REASONS: usize = 32;

/// A worker's fixed configuration, sent as the first line of its input.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Assignment {
    pub(super) folder: PathBuf,
    pub(super) role: Role,
    /// The range of device numbers that the worker simulates.
    pub(super) devices: Range<usize>,
    /// Selects the initial node of all the worker's connections. If `None`, they are spread over the nodes.
    pub(super) first_turn: Option<usize>,
    pub(super) message_size: usize,
    pub(super) reads_twins: bool,
    /// A credential that will become invalid. Nine in ten connections use it until the first injected failure.
    pub(super) temporary: Option<Temporary>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Role {
    Gateways,
    Sockets,
    /// Devices that connect over MQTT and leave at once. Their load is counted in connects.
    Visitors,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Temporary {
    /// The connection string of a policy that will be deleted.
    Policy(String),
    /// Tokens expire at this time, in milliseconds since 1970.
    ExpiresAt(u64),
}

/// A worker's runtime settings, sent as one line for each change.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Settings {
    /// Incremented with each change.
    pub(super) sequence: u64,
    pub(super) load: Load,
    /// Incremented with each disturbance (an injected failure).
    pub(super) disturbance: u32,
    pub(super) affected: Affected,
    /// The index of a node that devices must disconnect from and not reconnect to.
    pub(super) avoided: Option<usize>,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) enum Load {
    #[default]
    None,
    /// A fixed rate per second (open loop).
    Rate(f64),
    /// A fixed number of outstanding requests (closed loop).
    InFlight(usize),
}

/// The connections that a disturbance may end. All other connections that were open before the disturbance are called
/// bystanders.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) enum Affected {
    #[default]
    Nobody,
    /// Connections to the node with this index.
    Node(usize),
    /// Connections with the temporary credential.
    Temporary,
    All,
}

/// A worker's periodic report, written as one line.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) gauges: Gauges,
    /// The counts since the last report.
    pub(super) counts: Counts,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Gauges {
    /// The sequence number of the applied [`Settings`].
    pub(super) sequence: u64,
    pub(super) attached: usize,
    /// Attached devices whose connection the disturbance is about to end.
    pub(super) affected: usize,
    /// Messages or connects that await a response.
    pub(super) in_flight: usize,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Counts {
    pub(super) acknowledged: u64,
    pub(super) refused: u64,
    /// Messages skipped because the device was disconnected or its window was full.
    pub(super) unsent: u64,
    /// Bystanders that lost their connection or link.
    pub(super) thrown_out: u64,
    /// Histogram of bystanders' response times in microseconds, to three significant digits.
    pub(super) waits: BTreeMap<u64, u64>,
    /// Why connections and links ended or were refused.
    pub(super) reasons: BTreeMap<String, u64>,
}

impl Counts {
    pub(super) fn record_latency(&mut self, wait: Duration) {
        let micros = wait.as_micros() as u64;
        let step = 10_u64.pow(micros.max(1).ilog10().saturating_sub(2));
        *self.waits.entry(micros.next_multiple_of(step)).or_default() += 1;
    }

    /// Counts a failure reason. Words that name a device or a tracking id are left out.
    pub(super) fn record_reason(&mut self, reason: &str) {
        let is_kept =
            |word: &&str| word.len() < 2 || word.ends_with(')') || !word.contains(char::is_numeric);
        let words: Vec<&str> = reason.split(' ').filter(is_kept).take(24).collect();
        self.add_reason(&words.join(" "), 1);
    }

    fn add_reason(&mut self, reason: &str, count: u64) {
        let has_room = self.reasons.len() < MAX_REASONS || self.reasons.contains_key(reason);
        let reason = if has_room { reason } else { "other reasons" };
        *self.reasons.entry(reason.to_owned()).or_default() += count;
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.acknowledged += other.acknowledged;
        self.refused += other.refused;
        self.unsent += other.unsent;
        self.thrown_out += other.thrown_out;
        for (wait, count) in &other.waits {
            *self.waits.entry(*wait).or_default() += count;
        }
        for (reason, count) in &other.reasons {
            self.add_reason(reason, *count);
        }
    }

    /// Returns the `share` quantile of the waits in seconds, or 0 if there are none.
    pub(super) fn latency_quantile(&self, share: f64) -> f64 {
        let rank = (self.waits.values().sum::<u64>() as f64 * share).ceil() as u64;
        let mut seen = 0;
        let found = self.waits.iter().find(|(_, count)| {
            seen += **count;
            seen >= rank
        });
        found.map_or(0.0, |(micros, _)| *micros as f64 / 1e6)
    }

    pub(super) fn describe_latencies(&self) -> String {
        let [p50, p99, longest] = [0.5, 0.99, 1.0].map(|share| self.latency_quantile(share));
        format!("p50 {p50:.3} s, p99 {p99:.3} s, longest {longest:.3} s")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latencies_of_several_workers_are_merged_and_never_rounded_down() {
        let mut one = Counts::default();
        let mut other = Counts::default();
        (0..99).for_each(|_| one.record_latency(Duration::from_millis(5)));
        other.record_latency(Duration::from_micros(2_000_001));
        let line = serde_json::to_string(&other).unwrap();
        one.add(&serde_json::from_str(&line).unwrap());
        assert_eq!(
            [0.5, 0.99, 1.0].map(|share| one.latency_quantile(share)),
            [0.005, 0.005, 2.01]
        );
    }

    #[test]
    fn reasons_that_differ_only_in_the_device_are_merged() {
        let mut counts = Counts::default();
        counts.record_reason("d17 is refused with code 3");
        counts.record_reason("d18 is refused with code 3");
        assert_eq!(counts.reasons["is refused with code 3"], 2);
    }
}
