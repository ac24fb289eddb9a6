//! The keeper of addresses: the one process with rights over the machine's network.
//!
//! ```text
//!  node (unprivileged) ── KeeperClient ── Unix socket ──► `roost addresses` (CAP_NET_ADMIN, CAP_NET_RAW)
//!                                                           │ only the node's user, only the allowed networks
//!                         addresses with a lifetime ◄───────┼───────► announcements, probes, tickles, resets
//! ```
//!
//! The node reads what strangers send, so it gets no such rights. The keeper decides nothing: it holds an address until
//! the time that the node names, or until the node's process ends. If the keeper dies, the kernel takes the address
//! away within the same time.

mod client;
mod holdings;
mod link;
mod neighbours;
mod netlink;
mod order;
mod server;
mod session;
mod sockets;
mod tickle;

pub(crate) use client::KeeperClient;
pub(crate) use server::serve;
