//! Cluster feature levels for rolling upgrades.
//!
//! Nodes are upgraded one by one, so this release and the previous one share a cluster for a while. Everything new in
//! logs, rows and messages belongs to a level. A cluster works at the level that every node supports, and an operator
//! raises it once the last node runs the new release. Until then each node can be rolled back.
//!
//! A node serves only at [`Level::FLOOR`] or above, and raises an older cluster to it when it starts. The levels below
//! the floor therefore matter only to decoders, and to the state machines that replay old log entries.
//!
//! An operation, request or document that needs a level above the floor declares it in the table that defines it. The
//! function that proposes or sends it checks that level, so callers do not.

use std::fmt;

/// A set of operations, layouts and messages; each level includes those below it.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, bincode::Encode, bincode::Decode,
)]
pub struct Level(pub u8);

// === impl Level ===

impl Level {
    /// The level of release 0.1, and the default if none was recorded.
    pub const FIRST: Self = Self(1);
    /// The first level that a cluster records and can raise.
    pub const UPGRADES: Self = Self(2);
    /// The first level with several hubs in a cluster.
    pub const HUBS: Self = Self(3);
    /// The first level at which hubs can move between nodes and have their own IP addresses.
    pub const MOVES: Self = Self(4);
    /// The level of release 0.2, and the first with routes.
    pub const ROUTES: Self = Self(5);
    /// The level of release 0.3, and the first with hub documents.
    pub const DOCUMENTS: Self = Self(6);
    /// The level of release 0.4.
    pub const V0_4: Self = Self(7);
    /// The level of release 0.5.
    pub const V0_5: Self = Self(8);
    /// The level of release 0.6.
    pub const V0_6: Self = Self(9);
    /// The level of release 0.7.
    pub const V0_7: Self = Self(10);
    /// The level of release 0.8.
    pub const V0_8: Self = Self(11);
    /// The lowest level at which a cluster serves, and that a peer must support: that of the previous release.
    pub const FLOOR: Self = Self::V0_7;
    /// The highest level that this release supports.
    pub const NEWEST: Self = Self::V0_8;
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
