//! Sets and removes addresses with a lifetime, after which the kernel expires them.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use rtnetlink::packet_route::address::AddressFlags;
use rtnetlink::{AddressMessageBuilder, Handle};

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
        let message = host_address(interface, ip)
            // The preferred lifetime is zero, so outgoing connections do not use the address as their source.
            .lifetimes(0, u32::try_from(lifetime.as_secs()).unwrap_or(u32::MAX))
            // Duplicate detection takes seconds, and fails permanently if the former holder is a moment late.
            .flags(AddressFlags::NoDad | AddressFlags::NoPrefixRoute);
        let request = self.0.address().replace(message.build());
        request.execute().await.map_err(to_io)
    }

    /// Removes an address. Succeeds if the address or its interface no longer exists.
    pub(super) async fn remove(&self, interface: u32, ip: IpAddr) -> io::Result<()> {
        let message = host_address(interface, ip).build();
        let is_gone = |error: &io::Error| {
            error.kind() == io::ErrorKind::AddrNotAvailable
                || error.raw_os_error() == Some(nix::libc::ENODEV)
        };
        match self.0.address().del(message).execute().await.map_err(to_io) {
            Err(error) if !is_gone(&error) => Err(error),
            _ => Ok(()),
        }
    }
}

/// Describes an address with a host prefix. With its network's prefix the address would be a secondary one, and be
/// removed along with the machine's primary address.
fn host_address(interface: u32, ip: IpAddr) -> AddressMessageBuilder<IpAddr> {
    AddressMessageBuilder::<IpAddr>::new()
        .ifindex(interface)
        .address(ip, if ip.is_ipv4() { 32 } else { 128 })
}

fn to_io(error: rtnetlink::Error) -> io::Error {
    match error {
        rtnetlink::Error::NetlinkError(message) => message.to_io(),
        error => io::Error::other(error),
    }
}
