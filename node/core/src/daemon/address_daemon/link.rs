//! Finds the interface whose subnet contains an address.

use std::fs;
use std::net::IpAddr;

use anyhow::{Context, ensure};
use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::{LinkAddr, SockaddrStorage};

/// A hardware address.
pub(super) type Mac = [u8; 6];

/// An Ethernet interface that is up.
#[derive(Debug, Clone)]
pub(super) struct Link {
    pub(super) name: String,
    pub(super) index: u32,
    pub(super) mac: Mac,
    /// The link-layer socket address, for sending on a packet socket.
    pub(super) address: LinkAddr,
}

/// An address of an interface, with its network.
#[derive(Debug, Clone, Copy)]
struct Subnet {
    own: IpAddr,
    mask: IpAddr,
}

// === impl Link ===

impl Link {
    /// Returns the interface with the smallest subnet that contains `ip`.
    ///
    /// # Errors
    /// No such interface is up, or the address is not a valid host address on its network.
    pub(super) fn for_address(ip: IpAddr) -> anyhow::Result<Link> {
        let all = interface_addresses()?;
        let candidates = all
            .iter()
            .filter_map(|entry| Some((Subnet::of(entry)?, entry)));
        let candidates = candidates.filter(|(subnet, _)| subnet.contains(ip));
        let smallest = candidates.min_by_key(|(subnet, _)| subnet.host_bits());
        let (subnet, entry) = smallest.context("no interface is in the address's network")?;
        ensure!(
            !subnet.reserves(ip),
            "the address is the first or the last of its network"
        );
        // An IPv4 address may have a label after the interface's name.
        let name = entry.interface_name.split(':').next().unwrap_or_default();
        ensure!(
            entry
                .flags
                .contains(InterfaceFlags::IFF_UP | InterfaceFlags::IFF_RUNNING),
            "{name} is down"
        );
        let mut own = all.iter().filter(|entry| entry.interface_name == name);
        let address = own.find_map(|entry| entry.address.as_ref()?.as_link_addr().copied());
        let address = address.filter(|address| address.halen() == 6);
        let (address, mac) = address
            .and_then(|at| Some((at, at.addr()?)))
            .with_context(|| format!("{name} is not an Ethernet interface"))?;
        Ok(Link {
            name: name.to_owned(),
            index: address.ifindex() as u32,
            mac,
            address,
        })
    }

    /// Keeps the interface from answering ARP for an address on `lo`, and from using it as the sender of ARP requests.
    ///
    /// # Errors
    /// A setting is wrong and cannot be written.
    pub(super) fn prepare(&self, ip: IpAddr) -> anyhow::Result<()> {
        if ip.is_ipv6() {
            return Ok(());
        }
        for (setting, minimum) in [("arp_ignore", 1), ("arp_announce", 2)] {
            let path = |interface: &str| format!("/proc/sys/net/ipv4/conf/{interface}/{setting}");
            let read = |interface: &str| {
                fs::read_to_string(path(interface))
                    .ok()?
                    .trim()
                    .parse::<u8>()
                    .ok()
            };
            // The kernel uses the higher value. Modes of `arp_ignore` above 2 answer for `lo`, or not at all.
            let mode = read("all").max(read(&self.name));
            ensure!(mode <= Some(2), "{setting} of {} is above 2", self.name);
            if mode < Some(minimum) {
                let name = format!("net.ipv4.conf.{}.{setting}={minimum}", self.name);
                fs::write(path(&self.name), minimum.to_string())
                    .with_context(|| format!("cannot set {name}"))?;
                tracing::info!("set {name}");
            }
        }
        Ok(())
    }
}

// === impl Subnet ===

impl Subnet {
    /// Returns `None` for `lo`, and for single-address networks such as floating IPs.
    fn of(entry: &InterfaceAddress) -> Option<Subnet> {
        let subnet = Subnet {
            own: ip_of(entry.address.as_ref()?)?,
            mask: ip_of(entry.netmask.as_ref()?)?,
        };
        (subnet.host_bits() != 0 && !entry.flags.contains(InterfaceFlags::IFF_LOOPBACK))
            .then_some(subnet)
    }

    fn host_bits(self) -> u128 {
        match self.mask {
            IpAddr::V4(mask) => (!mask.to_bits()).into(),
            IpAddr::V6(mask) => !mask.to_bits(),
        }
    }

    fn contains(self, ip: IpAddr) -> bool {
        ip.is_ipv4() == self.own.is_ipv4() && (bits(ip) ^ bits(self.own)) & !self.host_bits() == 0
    }

    /// Returns whether `ip` is the network or broadcast address. A two-address network has neither (RFC 3021).
    fn reserves(self, ip: IpAddr) -> bool {
        let host = bits(ip) & self.host_bits();
        self.host_bits() > 1 && (host == 0 || (ip.is_ipv4() && host == self.host_bits()))
    }
}

/// Returns whether any interface of this machine has the address.
pub(super) fn is_on_machine(ip: IpAddr) -> anyhow::Result<bool> {
    let all = interface_addresses()?;
    Ok(all
        .iter()
        .any(|entry| entry.address.as_ref().and_then(ip_of) == Some(ip)))
}

fn interface_addresses() -> anyhow::Result<Vec<InterfaceAddress>> {
    Ok(getifaddrs()
        .context("cannot list the interfaces")?
        .collect())
}

fn ip_of(address: &SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|address| address.ip().into());
    v4.or_else(|| address.as_sockaddr_in6().map(|address| address.ip().into()))
}

fn bits(ip: IpAddr) -> u128 {
    match ip {
        IpAddr::V4(ip) => ip.to_bits().into(),
        IpAddr::V6(ip) => ip.to_bits(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subnet_contains_its_hosts_and_reserves_network_and_broadcast_addresses() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let subnet = |own, mask| Subnet {
            own: ip(own),
            mask: ip(mask),
        };
        let v4 = subnet("10.0.0.1", "255.255.255.0");
        let v6 = subnet("fd00::1", "ffff:ffff:ffff:ffff::");
        for (subnet, address, contains, reserves) in [
            (v4, "10.0.0.61", true, false),
            (v4, "10.0.1.61", false, false),
            (v4, "::a00:3d", false, false),
            (v4, "10.0.0.0", true, true),
            (v4, "10.0.0.255", true, true),
            (v6, "fd00::61", true, false),
            (v6, "fd00:0:0:1::61", false, false),
        ] {
            let found = (subnet.contains(ip(address)), subnet.reserves(ip(address)));
            assert_eq!(found, (contains, reserves), "{address}");
        }
    }
}
