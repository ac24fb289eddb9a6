//! The interface through which the cluster layer manages floating IPs on a machine.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::BoxFuture;

/// Maximum connections listed per address. Further ones get no [tickle ACK](AddressKeeper::tickle).
pub const MAX_LISTED_CONNECTIONS: usize = 250_000;

/// An operator-facing error from managing an address.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[error("{0}")]
pub struct KeeperError(pub String);

/// The future returned by the methods of [`AddressKeeper`].
pub type Kept<'a, T> = BoxFuture<'a, Result<T, KeeperError>>;

/// A client's TCP connection to an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ClientConnection {
    /// The client.
    pub peer: SocketAddr,
    /// The local port that the client connected to.
    pub port: u16,
}

/// Manages addresses on real or simulated network interfaces. Requests take effect in call order.
pub trait AddressKeeper: Send + Sync + std::fmt::Debug + 'static {
    /// Checks whether the machine could hold the address now.
    fn check(&self, ip: IpAddr) -> Kept<'_, ()>;

    /// Returns the hardware address of another machine on the link that answers for `ip`, if any.
    fn probe(&self, ip: IpAddr) -> Kept<'_, Option<String>>;

    /// Sets and announces the address, or renews it. It expires when the machine's [uptime](crate::Clock::uptime)
    /// reaches `until`, even if the node hangs or exits.
    fn hold(&self, ip: IpAddr, until: Duration) -> Kept<'_, ()>;

    /// Removes the address, then closes the connections to it. Returns false if it was not held.
    fn release(&self, ip: IpAddr) -> Kept<'_, bool>;

    /// Lists the established connections to the address.
    fn connections(&self, ip: IpAddr) -> Kept<'_, Vec<ClientConnection>>;

    /// Sends each client a tickle ACK (an unsolicited TCP acknowledgement), so that clients notice that their
    /// connections to the previous holder are dead.
    fn tickle(&self, ip: IpAddr, connections: Vec<ClientConnection>) -> Kept<'_, ()>;
}
