//! Floating IPs: addresses that belong to a hub and move with it.
//!
//! ```text
//!  meta state: address → (holder, epoch)  ◄── the meta leader replaces holders that are unreachable or failing
//!       │ each voter, as far as it has applied the log
//!       ▼
//!  holder ── twice a second: renewal request ── a majority grants a 3.5 s lease ─► daemon ─► kernel
//! ```
//!
//! A lease is measured on the holder's uptime, from before the request is sent. It needs no log write, wall clock or
//! leader, so it survives elections. A voter grants to one holder at a time: once a majority grants to the next holder,
//! the previous one can no longer renew.
//!
//! The next holder takes the address when the previous one confirms its release, or when probes on the link get no
//! reply. Probes are wrong only if the two nodes cannot reach each other while clients reach both. Both then answer
//! until the old lease expires. That can break connections but loses no data: the log fences sessions and writes.

mod admin;
mod connections;
mod holders;
mod lease;
mod question;
mod renewal;

use std::time::Duration;

pub use self::admin::AddressStatus;
pub(crate) use self::connections::receive_connections;
pub(crate) use self::holders::replace_lost_holders;
pub(crate) use self::question::handle_request;

/// Duration of a lease. The kernel counts whole seconds and is up to 0.3 s late, so this gives the address a lifetime
/// of three seconds.
pub const ADDRESS_RIGHT: Duration = Duration::from_millis(3500);
const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);
