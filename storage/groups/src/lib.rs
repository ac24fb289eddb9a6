//! The rules of Kafka consumer groups, as state machines without I/O or a clock.
//!
//! ```text
//!  stored members and commits ─┐                     ┌─► members and commits to store
//!  timers, in memory ──────────┼─► Group::handle ────┼─► timers
//!  request, time, limits ──────┘                     └─► response, sent once the changes are durable
//! ```
//!
//! A client may repeat any request after a lost response. A new coordinator starts with empty [`Timers`], which gives
//! each member a full session timeout.

mod assignor;
mod classic;
mod consumer;
mod description;
mod error;
mod group;
mod request;
mod timers;

pub use description::{
    Client, GroupDescription, GroupProtocol, GroupState, GroupSummary, MemberDescription,
    Partitions,
};
pub use error::GroupError;
pub use group::{Environment, Group, Membership};
pub use request::{ConsumerHeartbeat, GroupRequest, GroupResponse, Join, Joined, NewCommit};
pub use timers::Timers;

#[cfg(test)]
mod tests;
