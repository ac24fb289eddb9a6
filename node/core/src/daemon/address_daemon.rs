//! The address daemon: the only process that may change the machine's network.
//!
//! ```text
//!  node (unprivileged) ── AddressDaemonClient ── Unix socket ──► `roost addresses` (CAP_NET_ADMIN, CAP_NET_RAW)
//!                                                           │ only the node's user, only the allowed networks
//!                         addresses with a lifetime ◄───────┼───────► announcements, probes, tickles, resets
//! ```
//!
//! The node reads untrusted input, so it gets no such privilege. The daemon decides nothing: it holds an address until
//! the deadline that the node requests, or until the node's process exits. If the daemon dies, the kernel removes the
//! address by the same deadline.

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

pub use client::AddressDaemonClient;
pub use server::serve;
