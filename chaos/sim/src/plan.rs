//! Configuration of simulated nodes: the defaults, or values that make rare events frequent.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use roost_actors::Timings;
use roost_cluster::transport::tcp::CertificatePaths;
use roost_cluster::{ClusterSettings, HubDefinition, HubSettings, PeerConfig, RaftTimings};
use roost_model::{
    EventSources, HubConfiguration, HubName, Level, Limits, MessageSource, Retention,
};

use super::node::NodePlan;
use super::random::Random;

/// The first hub's name.
pub(super) const HUB: &str = "sim.roost.internal";
/// The name of the hub that some worlds (simulation runs) create, delete and create again.
pub(super) const SECOND_HUB: &str = "second.roost.internal";
/// The first hub of the cluster that holds the standby of [`HUB`].
pub(super) const STANDBY_FIRST_HUB: &str = "other.roost.internal";
/// The initial number of nodes.
pub(super) const NODES: u64 = 3;
/// The number of partitions of the first hub.
pub(super) const PARTITIONS: u16 = 2;
const PORT: u16 = 7400;
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// A retention period that exceeds any clock error, so nothing expires.
pub(super) const FOREVER: Duration = Duration::from_secs(1_000 * 365 * 24 * 60 * 60);

/// The conditions that hold for an entire run, as opposed to temporary faults.
#[derive(Debug, Clone)]
pub(super) struct Conditions {
    /// How long the first hub keeps events.
    pub(super) retention: Duration,
    /// Whether several clocks may be wrong at once.
    pub(super) clocks_together: bool,
    /// The level (format version) of the release that the nodes run initially.
    pub(super) initial_level: Level,
    /// Whether the first hub has a floating IP, and operators keep moving both that address and the hub.
    pub(super) moves: bool,
    /// Whether probes for that address get no response.
    pub(super) drops_probes: bool,
    /// Whether the first hub routes its telemetry to the world's endpoint.
    pub(super) routes: bool,
    /// Whether nodes have zones: nodes 1 and 2 are in the first zone, 3 and 4 in the second, and so on.
    pub(super) zones: bool,
}

/// Returns the peer list entries for the nodes with these ids.
fn peers(ids: &[u64]) -> Vec<PeerConfig> {
    let peer = |id: &u64| PeerConfig {
        id: *id,
        address: address(*id).to_string(),
    };
    ids.iter().map(peer).collect()
}

/// Generates a node's configuration from `seed`. `founders` lists the cluster's initial nodes.
pub(super) fn draw(seed: u64, node_id: u64, founders: &[u64]) -> anyhow::Result<NodePlan> {
    // This stream does not depend on the node id, so all nodes get the same timings.
    let mut random = Random::new(seed, "plan");
    let hub = HubName::parse(HUB)?;
    let unused = PathBuf::new;
    Ok(NodePlan {
        connector: None,
        zone: None,
        config: ClusterSettings {
            name: "sim".to_owned(),
            node_id,
            listen: address(node_id),
            advertise: None,
            peers: peers(founders),
            certificates: CertificatePaths {
                ca: unused(),
                certificate: unused(),
                key: unused(),
            },
            raft: raft(&mut random),
            // Delaying retention after a time jump would hide bugs in clock handling.
            clock_settle: Duration::ZERO,
            newest_level: Level::NEWEST,
            trusts_disks: true,
        },
        definition: HubDefinition {
            partitions: PARTITIONS,
            replication: NODES as u8,
            settings: HubSettings::new(configuration(hub.clone()), BTreeMap::new()),
        },
        hub,
        timings: timings(&mut random),
    })
}

/// Returns the definition of the second hub. It keeps its events forever, regardless of the first hub's retention.
pub(super) fn second_hub(partitions: u16) -> anyhow::Result<HubDefinition> {
    let configuration = configuration(HubName::parse(SECOND_HUB)?);
    Ok(HubDefinition {
        partitions,
        replication: NODES as u8,
        settings: HubSettings::new(configuration, BTreeMap::new()),
    })
}

// === impl Conditions ===

impl fmt::Display for Conditions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.retention {
            FOREVER => f.write_str("events stay for ever")?,
            retention => write!(f, "events stay for {retention:?}")?,
        }
        if self.clocks_together {
            f.write_str("; clocks may be wrong together")?;
        }
        if self.moves {
            f.write_str("; the hub and its address move")?;
        }
        if self.routes {
            f.write_str("; telemetry is routed")?;
        }
        if self.initial_level < Level::NEWEST {
            write!(f, "; nodes are upgraded from level {}", self.initial_level)?;
        }
        Ok(())
    }
}

impl Conditions {
    /// Returns the default conditions.
    pub(super) fn defaults() -> Conditions {
        Conditions {
            retention: FOREVER,
            clocks_together: false,
            initial_level: Level::NEWEST,
            moves: false,
            drops_probes: false,
            routes: false,
            zones: false,
        }
    }

    /// Draws the conditions for a seed. If the cluster's time may legitimately be wrong, retention is unlimited, so
    /// that any missing event is a violation.
    pub(super) fn draw(seed: u64) -> Conditions {
        let mut random = Random::new(seed, "conditions");
        let kind = random.between(0, 99);
        let retention = match kind {
            0..35 => FOREVER,
            35..60 => Duration::from_millis(random.between(3_000, 10_000)),
            _ => DAY,
        };
        Conditions {
            retention,
            clocks_together: kind < 10,
            moves: random.chance(30),
            drops_probes: random.chance(50),
            routes: random.chance(30),
            zones: false,
            initial_level: match kind {
                10..35 => Level::FLOOR,
                _ => Level::NEWEST,
            },
        }
    }
}

fn configuration(hub: HubName) -> HubConfiguration {
    HubConfiguration {
        retention: Retention {
            age: FOREVER,
            ..Retention::default()
        },
        limits: Limits {
            // A crashed node's message locks must expire before the run ends.
            devicebound_lock_seconds: 5,
            feedback_batch_seconds: 1,
            ..Limits::default()
        },
        events: EventSources::NONE
            .with(MessageSource::TwinChange)
            .with(MessageSource::DeviceLifecycle),
        ..HubConfiguration::new(hub)
    }
}

/// Draws Raft timings. In most worlds logs are purged early, so that replicas need snapshots.
fn raft(random: &mut Random) -> RaftTimings {
    let defaults = RaftTimings::default();
    if random.chance(20) {
        return defaults;
    }
    RaftTimings {
        flush_interval: Duration::from_millis(random.between(300, 5_000)),
        snapshot_after: random.between(1, 200),
        log_entries_kept: random.between(0, 200),
        // Use only the extremes, to stay deterministic: the size of the log files depends on threads that are not
        // simulated.
        log_bytes_for_absent: if random.chance(50) { u64::MAX } else { 0 },
        ..defaults
    }
}

/// Draws timings. Most worlds expire sessions and stop idle actors early.
fn timings(random: &mut Random) -> Timings {
    let defaults = Timings {
        retention_interval: Duration::ZERO,
        ..Timings::default()
    };
    if random.chance(20) {
        return defaults;
    }
    Timings {
        session_grace: Duration::from_millis(random.between(200, 5_000)),
        passivate_after: Duration::from_millis(random.between(200, 5_000)),
        ..defaults
    }
}

pub(super) fn address(node: u64) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::new(10, 0, 0, node as u8), PORT))
}
