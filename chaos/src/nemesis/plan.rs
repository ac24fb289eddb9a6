use std::path::PathBuf;
use std::time::Duration;

use super::{Fault, Goals};
use crate::harness::Logs;
use crate::load::Pace;

/// The cluster, the load and the faults of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Nodes of the cluster, three to nine.
    pub nodes: u64,
    /// Devices with back ends of their own, which run all workloads.
    pub devices: usize,
    /// Devices of the Python SDK, with back ends of their own.
    pub sdk_devices: usize,
    /// Additional devices that only send telemetry.
    pub publishers: usize,
    /// The publishers' send rate.
    pub pace: Pace,
    /// Faults to inject, each at least once, repeated in order while time remains.
    pub faults: Vec<Fault>,
    /// Fail the run unless these faults take effect, even if this host does not support them.
    pub required: Vec<Fault>,
    /// Whether waits that exceed the goals fail the run or are only reported.
    pub goals: Goals,
    /// The time after which faults are no longer repeated.
    pub time: Duration,
    /// How long a fault stays active after the unaffected nodes have recovered.
    pub hold: Duration,
    pub logs: Logs,
    /// The size of each node's disk in bytes.
    pub disk: u64,
    /// Seed for the choice of fault targets.
    pub seed: u64,
    /// Folder for keys, configurations and data; its contents are deleted.
    pub folder: PathBuf,
    /// Folder for the history, the report and its timeline chart.
    pub report: PathBuf,
    /// Identifies the run, from 1 to 254. Runs with different tags can run concurrently. It is the
    /// third byte of all addresses.
    pub tag: u8,
}

impl Plan {
    /// Whether nodes need clocks that can be set.
    pub(super) fn sets_clocks(&self) -> bool {
        self.faults.iter().any(|fault| fault.sets_clocks())
    }
}

impl Default for Plan {
    /// Returns a plan that injects every fault once, on three nodes.
    fn default() -> Self {
        let folder = std::env::temp_dir().join("roost-chaos-nemesis");
        Self {
            nodes: 3,
            devices: 6,
            sdk_devices: 3,
            publishers: 24,
            pace: Pace::Rate(20),
            faults: Fault::ALL.to_vec(),
            required: Vec::new(),
            goals: Goals::Times(1),
            time: Duration::ZERO,
            hold: Duration::from_secs(5),
            logs: Logs::Short,
            disk: 2 << 30,
            seed: 1,
            folder,
            report: "nemesis-report".into(),
            tag: 24,
        }
    }
}
