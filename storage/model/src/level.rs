//! Cluster feature levels for rolling upgrades.
//!
//! Nodes are upgraded one by one, so two releases share a cluster for a while. Everything new in logs, rows and
//! messages belongs to a level. A cluster works at the level that every node supports, and an operator raises it once
//! the last node runs the new release. Until then each node can be rolled back to the old release.
//!
//! Every log command and every request between nodes declares the level that it needs, either in an exhaustive match or
//! in the table that defines it. The function that proposes or sends it checks that level, so callers do not.

use std::fmt;

/// A set of commands, layouts and messages; each level includes those below it.
///
/// | level | adds |
/// |---|---|
/// | 1 | the formats of the first release |
/// | 2 | the meta state holds the level; partition entries carry it as their version; event numbers may have gaps |
/// | 3 | multiple hubs, their certificates, and the cluster key |
/// | 4 | hubs on chosen nodes, moves, floating IPs, placement by measured usage |
/// | 5 | routes, and the offsets of their endpoints in each partition |
/// | 6 | hub documents, and a row for each hub; restore and rescue of one hub; replicas compare their logs and rows |
/// | 7 | health reports of stores; blocks rebuilt from damaged replicas; the grace period and suspended jobs of a restored hub; imports reapply configurations; roles of policies |
/// | 8 | restored and imported identities keep their generations; provisioning settings are one document, and can require `If-Match`; handshakes say whether a cluster is established; restored hubs and backups record their ancestry; hubs remember that they had a continuous backup; imports keep the fields that a line omits; files record that staged blocks were dropped; nodes can be drained; events are indexed by topic; retained messages of many filters are read together; profiles can have long lists of permissions, and parts of user names in them; QoS 2 receipts have a digest of their message; profiles can set `maxQos2InFlight`; job records store the code of a refused step; leaders check connections when the soak of a rollout ends; issuers can allow ID tokens; hubs remember the users who sign in; alarms on values, and the severity, acknowledgement and history of alarms; relayed messages count as a gateway's, and its notices not as a child's; profiles can set `notices`; series keep 64-bit integers; hubs record outages and elections; routes can lead to an Alertmanager; a hub can have a standby site |
/// | 9 | zstd; copies of events by range; disk usage, and deletion on full disks; records of deleted hubs and of forced failovers; checks of replay and of restarts; alarms for each sensor, their notes and mutes; latest values of a fleet; issuing CAs and their certificates; Kafka consumer groups and their settings |
/// | 10 | fields in an [`Extension`](crate::codec::Extension); issued certificates end with their identity; the version of a partition's enrollments |
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, bincode::Encode, bincode::Decode,
)]
pub struct Level(pub u8);

// === impl Level ===

impl Level {
    /// The first release's level, and the default if none was recorded.
    pub const FIRST: Self = Self(1);
    /// The first level that a cluster records and can raise.
    pub const UPGRADES: Self = Self(2);
    /// The first level with several hubs in a cluster.
    pub const HUBS: Self = Self(3);
    /// The first level at which hubs can move between nodes and have their own IP addresses.
    pub const MOVES: Self = Self(4);
    /// The first level with routes.
    pub const ROUTES: Self = Self(5);
    /// The first level with hub documents.
    pub const DOCUMENTS: Self = Self(6);
    /// The level of release 0.4: store health, superseded jobs, resumable uploads and MQTT QoS 2.
    pub const V0_4: Self = Self(7);
    /// The level of release 0.5.
    pub const V0_5: Self = Self(8);
    /// The level of release 0.6.
    pub const V0_6: Self = Self(9);
    /// The level of release 0.7.
    pub const V0_7: Self = Self(10);
    /// The highest level that this release supports.
    pub const NEWEST: Self = Self::V0_7;
}

impl Default for Level {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
