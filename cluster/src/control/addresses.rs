//! Floating IPs: addresses that belong to a hub and move with it.
//!
//! ```text
//!  meta state: address → (holder, epoch)  ◄── the meta leader replaces holders that are lost or unable
//!       │ each voter, as far as it has applied the log
//!       ▼
//!  holder ── twice a second: do you name me? ── a majority does: a lease for 3.5 s ─► daemon ─► kernel
//! ```
//!
//! A lease is counted from before the question, on the holder's uptime. Nothing is written for it, no wall clock is
//! read and no leader is needed, so an election takes nobody's address. A voter names one holder at a time: when a
//! majority names the next one, the former has had its last yes.
//!
//! The next holder takes the address when the former says that it has let go, or when probes on the link find nobody.
//! Probes are wrong only where two nodes do not hear each other although clients hear both. Both answer then until the
//! former's lease ends. That costs connections and never data: sessions and writes are fenced by the log.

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
pub(crate) use self::question::answer;

/// How long a lease lasts after the voters have granted it. The kernel counts whole seconds and is up to 0.3 s late, so this lets an
/// address live for three.
pub const ADDRESS_RIGHT: Duration = Duration::from_millis(3500);
/// How often leases are renewed.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);
