//! IP networks in CIDR notation.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use bincode::{Decode, Encode};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// An IP address or CIDR range: `10.0.0.5`, `10.0.0.0/8`, `fd00::/8`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(try_from = "String", into = "String")]
pub struct Network {
    address: IpAddr,
    /// The prefix length in bits.
    prefix: u8,
}

/// The error for a string that is not a valid network.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is neither an IP address nor a network such as 10.0.0.0/8")]
pub struct InvalidNetwork(String);

// === impl Network ===

impl Network {
    /// Returns whether the network contains `address`. IPv4-mapped addresses are treated as IPv4.
    pub fn contains(&self, address: IpAddr) -> bool {
        IpNet::new(self.address, self.prefix).is_ok_and(|net| net.contains(&address.to_canonical()))
    }

    /// Returns the same network, with all bits after the prefix cleared.
    pub(crate) fn without_host_bits(self) -> Network {
        let address =
            IpNet::new(self.address, self.prefix).map_or(self.address, |net| net.network());
        Network { address, ..self }
    }
}

/// Returns the IP address of a peer that is written with or without a port.
pub fn peer_address(peer: &str) -> Option<IpAddr> {
    let with_port = peer.parse::<SocketAddr>().map(|peer| peer.ip());
    with_port.or_else(|_| peer.parse()).ok()
}

fn width(address: IpAddr) -> u8 {
    if address.is_ipv4() { 32 } else { 128 }
}

impl FromStr for Network {
    type Err = InvalidNetwork;

    fn from_str(text: &str) -> Result<Network, InvalidNetwork> {
        let invalid = || InvalidNetwork(text.to_owned());
        let (address, prefix) = match text.split_once('/') {
            Some((address, prefix)) => (address, Some(prefix)),
            None => (text, None),
        };
        let address: IpAddr = address.parse().map_err(|_| invalid())?;
        let prefix = match prefix {
            Some(digits) => digits.parse().map_err(|_| invalid())?,
            None => width(address),
        };
        if prefix > width(address) {
            return Err(invalid());
        }
        // Normalize IPv4-mapped networks to IPv4, as `contains` does for addresses.
        match address {
            IpAddr::V6(mapped) if prefix >= 96 => Ok(match mapped.to_ipv4_mapped() {
                Some(address) => Network {
                    address: address.into(),
                    prefix: prefix - 96,
                },
                None => Network { address, prefix },
            }),
            address => Ok(Network { address, prefix }),
        }
    }
}

impl TryFrom<String> for Network {
    type Error = InvalidNetwork;

    fn try_from(text: String) -> Result<Network, InvalidNetwork> {
        text.parse()
    }
}

impl From<Network> for String {
    fn from(network: Network) -> String {
        network.to_string()
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.prefix == width(self.address) {
            self.address.fmt(f)
        } else {
            write!(f, "{}/{}", self.address, self.prefix)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn a_network_contains_the_addresses_with_its_prefix() {
        for (network, inside, outside) in [
            ("10.0.0.0/8", "10.255.0.1", "11.0.0.1"),
            ("10.1.2.3/8", "10.9.9.9", "::1"),
            ("10.0.0.5", "10.0.0.5", "10.0.0.4"),
            ("10.0.0.5", "::ffff:10.0.0.5", "::10.0.0.5"),
            ("::ffff:10.0.0.0/104", "10.7.7.7", "11.0.0.1"),
            ("fd00::/8", "fdff::1", "fe00::1"),
            ("0.0.0.0/0", "203.0.113.9", "2001:db8::1"),
            ("::/0", "2001:db8::1", "203.0.113.9"),
        ] {
            let parsed: Network = network.parse().unwrap();
            assert!(parsed.contains(inside.parse().unwrap()), "{network}");
            assert!(!parsed.contains(outside.parse().unwrap()), "{network}");
            assert_eq!(parsed.to_string().parse(), Ok(parsed), "{network}");
        }
    }

    #[test]
    fn an_invalid_network_is_refused() {
        for text in [
            "",
            "10.0.0.0/33",
            "10.0.0/8",
            "lb.example.com",
            "::/129",
            "10.0.0.1:80",
        ] {
            let error = text.parse::<Network>().unwrap_err().to_string();
            assert!(error.contains(&format!("`{text}`")), "{error}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn only_the_bits_of_the_prefix_matter(bits: u128, is_v4: bool, prefix in 0..=128_u32, flipped in 0..128_u32) {
            let width = if is_v4 { 32 } else { 128 };
            let (prefix, flipped) = (prefix % (width + 1), flipped % width);
            let address = |bits: u128| -> IpAddr {
                if is_v4 { Ipv4Addr::from((bits >> 96) as u32).into() } else { Ipv6Addr::from(bits).into() }
            };
            let network: Network = format!("{}/{prefix}", address(bits)).parse().unwrap();
            prop_assert_eq!(network.contains(address(bits ^ (1 << (127 - flipped)))), flipped >= prefix);
            let mask = u128::MAX.checked_shl(128 - prefix).unwrap_or(0);
            prop_assert_eq!(network.without_host_bits().address, address(bits & mask));
        }
    }
}
