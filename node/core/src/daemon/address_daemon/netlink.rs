//! Sets and removes addresses with a lifetime, after which the kernel expires them.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use rtnetlink::packet_route::address::{AddressAttribute, AddressFlags, CacheInfo};
use rtnetlink::{AddressAddRequest, Handle};

/// The index of `lo`, in every network namespace.
pub(super) const LOOPBACK: u32 = 1;

#[derive(Debug, Clone)]
pub(super) struct Netlink(Handle);

impl Netlink {
    /// Fails without CAP_NET_ADMIN.
    pub(super) async fn open() -> io::Result<Netlink> {
        let (connection, handle, _) = rtnetlink::new_connection()?;
        tokio::spawn(connection);
        let netlink = Netlink(handle);
        // The kernel checks the capability before it finds that there is no such address.
        netlink.remove(LOOPBACK, Ipv4Addr::BROADCAST.into()).await?;
        Ok(netlink)
    }

    /// Sets an address, or gives it a new lifetime.
    pub(super) async fn set(
        &self,
        interface: u32,
        ip: IpAddr,
        lifetime: Duration,
    ) -> io::Result<()> {
        let mut request = self.request(interface, ip).replace();
        // The preferred lifetime stays zero, so outgoing connections do not use the address as their source.
        let mut lifetimes = CacheInfo::default();
        lifetimes.ifa_valid = u32::try_from(lifetime.as_secs()).unwrap_or(u32::MAX);
        // Duplicate detection takes seconds, and fails permanently if the former holder is a moment late.
        let flags = AddressFlags::Nodad | AddressFlags::Noprefixroute;
        let attributes = [
            AddressAttribute::CacheInfo(lifetimes),
            AddressAttribute::Flags(flags),
        ];
        request.message_mut().attributes.extend(attributes);
        request.execute().await.map_err(to_io)
    }

    /// Removes an address. Succeeds if the address or its interface no longer exists.
    pub(super) async fn remove(&self, interface: u32, ip: IpAddr) -> io::Result<()> {
        let message = self.request(interface, ip).message_mut().clone();
        let is_gone = |error: &io::Error| {
            error.kind() == io::ErrorKind::AddrNotAvailable
                || error.raw_os_error() == Some(nix::libc::ENODEV)
        };
        match self.0.address().del(message).execute().await.map_err(to_io) {
            Err(error) if !is_gone(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Builds a request with a host prefix. With its network's prefix the address would be a secondary one, and be
    /// removed along with the machine's primary address.
    fn request(&self, interface: u32, ip: IpAddr) -> AddressAddRequest {
        self.0
            .address()
            .add(interface, ip, if ip.is_ipv4() { 32 } else { 128 })
    }
}

fn to_io(error: rtnetlink::Error) -> io::Error {
    match error {
        rtnetlink::Error::NetlinkError(message) => message.to_io(),
        error => io::Error::other(error),
    }
}
