//! What the cluster layer needs of a machine's network to hold addresses.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::BoxFuture;

/// Further connections to one address are not listed, and so not tickled.
pub const MAX_LISTED_CONNECTIONS: usize = 250_000;

/// Why a machine cannot hold an address, as an operator reads it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[error("{0}")]
pub struct KeeperError(pub String);

/// The answer of an [`AddressKeeper`].
pub type Kept<'a, T> = BoxFuture<'a, Result<T, KeeperError>>;

/// A client's TCP connection to an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ClientConnection {
    /// The client.
    pub peer: SocketAddr,
    /// The port that it has dialed.
    pub port: u16,
}

/// Sets addresses on a machine's interfaces, or simulated ones. Orders take effect in the order in which they are given.
pub trait AddressKeeper: Send + Sync + std::fmt::Debug + 'static {
    /// Whether the machine could hold the address now.
    fn check(&self, ip: IpAddr) -> Kept<'_, ()>;

    /// The hardware address of another machine on the link that answers for the address, if one does.
    fn probe(&self, ip: IpAddr) -> Kept<'_, Option<String>>;

    /// Sets and announces the address, or renews it. It is gone when the machine's [uptime](crate::Clock::uptime)
    /// reaches `until`, whatever becomes of the node.
    fn hold(&self, ip: IpAddr, until: Duration) -> Kept<'_, ()>;

    /// Stops answering for the address, and then ends the connections to it. False if it was not held.
    fn release(&self, ip: IpAddr) -> Kept<'_, bool>;

    /// The established connections to the address.
    fn connections(&self, ip: IpAddr) -> Kept<'_, Vec<ClientConnection>>;

    /// Makes clients notice that their connections to a former holder of the address are gone.
    fn tickle(&self, ip: IpAddr, connections: Vec<ClientConnection>) -> Kept<'_, ()>;
}
