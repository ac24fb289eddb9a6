//! The hub layer of Roost: sessions, leaders and clients, on top of replicated partitions.
//!
//! ```text
//!   edge E                          leader L                             node A
//!   DeviceClient ── request ──►  partition actor ──► device actor   ◄── HubClient
//!        └── link ── frames ──►  proposer ──► log
//! ```
//!
//! The crate has seven main modules, and imports point one way: `edge`, `leader`, `replica`, `client` → `ask` → `node`
//! → `wire`. The first four never import each other. `system` starts them for one hub, and [`Hubs`] does so for each.
//!
//! | module | content |
//! |---|---|
//! | `edge` | the device side, at the node that holds the socket |
//! | `leader` | a partition's leader: actors, proposals, background tasks |
//! | `replica` | the files of every replica: repair and garbage collection |
//! | `client` | the service side, at any node |
//! | `ask` | sends a request to a node or to a leader |
//! | `node` | a node's state for one hub |
//! | `wire` | requests, responses and the types in them |
//!
//! # Adding a feature
//!
//! A feature has one file, of the same name, in each module that it needs; `alarms` is an example.
//!
//! 1. Define its requests in `wire`, and give each a row in the table there.
//! 2. Implement `ServeAtLeader` or `ServeAtNode`, as the row says. A request that concerns one device goes to its
//!    actor instead: see `leader/device.rs`. The crate does not compile while nothing serves a request.
//! 3. Send the requests with `ask::leader` or `ask::node`, from [`DeviceClient`], or from an extension trait of
//!    [`HubClient`] in `roost-service`. Only what that crate needs of `wire`, `node` and `ask` is public.
//! 4. A new operation of the log is proposed with `Leadership::propose`. Background work of a leader is a line in
//!    `leader/duties.rs`.

pub mod ask;
pub mod client;
mod edge;
mod hubs;
mod leader;
pub mod node;
mod replica;
mod system;
pub mod wire;

pub use client::*;
pub use edge::*;
pub use hubs::Hubs;
pub use node::files::FileStorage;
pub use node::loss::{Loss, Recipient};
pub use node::settings::Settings;
pub use node::timings::Timings;
pub use node::{auth, describe, sink};
pub use system::ActorSystem;
