//! The bytes of one hub's files on one node, replicated outside Raft.
//!
//! An upload is a set of immutable blocks. A manifest lists some of them in order, and a
//! [`FileContent`](roost_model::file::FileContent) (a "content") identifies a manifest by its SHA-256. The partition's
//! log decides which contents are files; this crate keeps their bytes on a majority of the partition's replicas.
//!
//! ```text
//!  a block   ─► write ──┬─► server ─► disk      on every voter, this node included; answered at a majority
//!  a list    ─► list  ──┘      └─► repair ─► remote      a replica fetches the blocks that it lacks
//!  a read    ─► read ─► local, then remote
//! ```
//!
//! [`FileStore`] is the entry point, [`Peers`] is its interface to the cluster, and [`Import`] restores a backup into
//! the folder of a stopped node. `docs/internals/files.md` describes the layout, the protocol and the bounds.

mod archive;
mod block;
mod chunk;
mod disk;
mod error;
mod incoming;
mod inventory;
mod list;
mod local;
mod manifest;
pub mod metrics;
mod options;
mod ownership;
mod peers;
mod protocol;
mod quorum;
mod read;
mod remote;
mod repair;
mod server;
mod shared;
mod store;
#[cfg(test)]
mod tests;
mod transfer;
mod write;

pub use archive::{Extract, Import};
pub use block::{Block, BlockId, Expect, InvalidBlockId, ListEntry, MAX_LIST_BLOCKS};
pub use error::{ListError, ReadError, WriteError};
pub use list::{BlockList, BlockSources};
pub use options::Options;
pub use ownership::{HubFolder, Owner};
pub use peers::{MAX_MESSAGE_BYTES, Peers, Pipe, Replicas};
pub use read::ByteStream;
pub use repair::{Ensured, Verified};
pub use store::FileStore;
pub use transfer::BlockVersion;
