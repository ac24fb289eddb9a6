use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::Ipv4Addr;

/// Returns the first address of a loopback /24 within 127.64.0.0/10 for the test cluster with this name.
///
/// The address is the same in every run, so a [`Fleet`](super::Fleet) can stop the nodes that an aborted run left there.
/// Two fleets whose names hash to the same network run one after the other.
pub fn loopback_network(name: &str) -> Ipv4Addr {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    let [second, third, ..] = hasher.finish().to_le_bytes();
    Ipv4Addr::new(127, 64 + second % 64, third, 1)
}
