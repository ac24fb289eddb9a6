//! The meta group: the cluster's nodes and hubs, the placement of partitions, and each hub's settings.
//!
//! Every node holds a replica, so reads are local: a change of the state is published through a
//! watch channel to group hosting, routing and authorization.

mod access;
mod command;
mod definition;
mod documents;
mod error;
mod machine;
mod outcome;
pub(crate) mod placement;
mod records;
#[cfg(test)]
pub(crate) mod samples;
mod settings;
mod site_change;
pub(crate) mod start;
mod state;
mod topology;
mod version;

pub use access::AccessCommand;
pub use command::{AddressCommand, MetaCommand, PlacementCommand, RestoreCommand};
pub use definition::{HubDefinition, StagedHub};
pub use documents::Documents;
pub use error::MetaError;
pub(crate) use machine::MetaMachine;
pub(crate) use outcome::UPGRADE_UNFINISHED;
pub use outcome::{MetaOutcome, MetaRejection};
pub use records::{AddressRecord, Move, MovePhase, Reservation, Usage};
pub use settings::{HubCertificate, HubSettings};
pub(crate) use site_change::CopiedItem;
pub use site_change::{CopyStep, SiteChange};
pub use state::{MetaState, NodeRecord, PlacedHub};
pub use topology::{InvalidHealingDelay, Topology, TopologyCommand, check_healing_delay};
pub(crate) use version::{VERSION, decode_since, version_of};
