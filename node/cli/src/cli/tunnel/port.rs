//! The value of `--port`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::str::FromStr;

/// `[ADDRESS:]PORT:TARGET`. The target is a name in the agent's allow-list, and may contain colons.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PortForward {
    pub(super) listen: SocketAddr,
    pub(super) target: String,
}

impl FromStr for PortForward {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let local = |port| SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port);
        let forward = text.match_indices(':').find_map(|(at, _)| {
            let listen = &text[..at];
            let target = &text[at + 1..];
            let listen = listen.parse().map(local).or_else(|_| listen.parse()).ok()?;
            let target = Some(target.to_owned()).filter(|target| !target.is_empty())?;
            Some(PortForward { listen, target })
        });
        forward.ok_or("expected [IP:]PORT:TARGET, such as 2222:22 or 0.0.0.0:8080:web")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_on_loopback_unless_it_has_an_address() {
        for (text, listen, target) in [
            ("2222:22", "127.0.0.1:2222", "22"),
            ("0.0.0.0:80:web", "0.0.0.0:80", "web"),
            ("[::1]:0:10.0.0.2:554", "[::1]:0", "10.0.0.2:554"),
        ] {
            let forward: PortForward = text.parse().unwrap();
            assert_eq!(
                (&*forward.listen.to_string(), &*forward.target),
                (listen, target)
            );
        }
        for text in ["22", "22:", "web:22", "70000:22"] {
            assert!(text.parse::<PortForward>().is_err(), "{text}");
        }
    }
}
