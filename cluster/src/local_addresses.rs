//! A node's local state for floating IPs.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bincode::{Decode, Encode};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::address_daemon::{AddressKeeper, ClientConnection};

/// The state of an address at one node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum AddressState {
    /// The node is not the holder, but could be.
    Eligible,
    /// The node cannot hold the address, for this reason.
    Ineligible(String),
    /// The node is the holder, and waits for its lease or for the former holder to release the address.
    Taking,
    /// The node has the address.
    Held,
    /// The node is the assigned holder, but has not taken the address because the host with this hardware address uses
    /// it.
    Occupied(String),
    /// The node has the address, and a conflicting host with this hardware address answers for it too.
    Contested(String),
}

/// This node's address leases, and the connection lists received from other holders.
#[derive(Debug, Default)]
pub(crate) struct LocalAddresses {
    /// Set once the node's listeners are up.
    pub(crate) daemon: OnceLock<Arc<dyn AddressKeeper>>,
    pub(crate) is_stopping: AtomicBool,
    pub(crate) leases: Mutex<BTreeMap<IpAddr, Arc<Lease>>>,
    /// The connections to each address, as its holder listed them last.
    pub(crate) connections: Mutex<BTreeMap<IpAddr, Vec<ClientConnection>>>,
}

/// This node's lease on one address. `epoch` identifies the assignment of the address to this node.
#[derive(Debug)]
pub(crate) struct Lease {
    pub(crate) epoch: u64,
    /// The uptime at which the last grant of the voters expires.
    pub(crate) expiry: watch::Sender<Duration>,
    pub(crate) state: Mutex<AddressState>,
    pub(crate) stop: CancellationToken,
    /// Set when the lease ends: whether the address had to be removed from the interface.
    pub(crate) released: watch::Sender<Option<bool>>,
}

// === impl AddressState ===

impl AddressState {
    pub(crate) fn is_held(&self) -> bool {
        matches!(self, AddressState::Held | AddressState::Contested(_))
    }

    pub(crate) fn has_conflict(&self) -> bool {
        matches!(self, AddressState::Occupied(_) | AddressState::Contested(_))
    }
}

impl fmt::Display for AddressState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AddressState::Eligible | AddressState::Taking => f.write_str("being taken"),
            AddressState::Ineligible(reason) => f.write_str(reason),
            AddressState::Held => f.write_str("held"),
            AddressState::Occupied(conflicting_host) => {
                write!(f, "not taken: {conflicting_host} answers for it")
            }
            AddressState::Contested(conflicting_host) => {
                write!(f, "held, but {conflicting_host} answers for it, too")
            }
        }
    }
}

// === impl LocalAddresses ===

impl LocalAddresses {
    pub(crate) fn lease(&self, ip: IpAddr) -> Option<Arc<Lease>> {
        self.leases.lock().get(&ip).cloned()
    }

    /// Returns the state of `ip`, or `None` unless this node is its holder.
    pub(crate) fn state(&self, ip: IpAddr) -> Option<AddressState> {
        let lease = self.lease(ip).filter(|lease| !lease.stop.is_cancelled())?;
        Some(lease.state.lock().clone())
    }
}

// === impl Lease ===

impl Lease {
    pub(crate) fn new(epoch: u64) -> Lease {
        Lease {
            epoch,
            expiry: watch::Sender::new(Duration::ZERO),
            state: Mutex::new(AddressState::Taking),
            stop: CancellationToken::new(),
            released: watch::Sender::new(None),
        }
    }

    /// Ends the lease. Returns true if this node held the address and has released it.
    pub(crate) async fn end(&self) -> bool {
        self.stop.cancel();
        self.ended().await
    }

    /// Waits for the lease to end. Returns the same as [`Lease::end`].
    pub(crate) async fn ended(&self) -> bool {
        let mut released = self.released.subscribe();
        let released = released.wait_for(Option::is_some).await;
        released.is_ok_and(|released| *released == Some(true))
    }
}
