//! An entry of the agent's allow-list.

use std::fmt;
use std::str::FromStr;

use roost_model::limits::MAX_STREAM_NAME_CHARS;

/// A target that services may connect to: `PORT`, `HOST:PORT`, or either after `NAME=`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Allowed {
    /// The name that services request. Defaults to the entry's text.
    pub name: String,
    /// The target's address, as `host:port`.
    pub address: String,
}

/// An error from parsing an [`Allowed`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAllowed {
    #[error("expected PORT, HOST:PORT or NAME=HOST:PORT, with a port from 1 to 65535")]
    Address,
    #[error("a name must be 1 to {MAX_STREAM_NAME_CHARS} ASCII characters, without spaces")]
    Name,
}

impl FromStr for Allowed {
    type Err = InvalidAllowed;

    fn from_str(text: &str) -> Result<Self, InvalidAllowed> {
        let (name, address) = text.split_once('=').unwrap_or((text, text));
        let (host, port) = address.rsplit_once(':').unwrap_or(("127.0.0.1", address));
        let is_bracketed = host.starts_with('[') && host.ends_with(']');
        let is_host = !host.is_empty() && (is_bracketed || !host.contains([':', '/', ' ']));
        if !is_host || !matches!(port.parse(), Ok(1..=u16::MAX)) {
            return Err(InvalidAllowed::Address);
        }
        let is_name = name.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_name || !(1..=MAX_STREAM_NAME_CHARS).contains(&name.len()) {
            return Err(InvalidAllowed::Name);
        }
        Ok(Allowed {
            name: name.to_owned(),
            address: format!("{host}:{port}"),
        })
    }
}

impl fmt::Display for Allowed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_defaults_to_loopback_and_the_name_to_the_entry() {
        for (text, full) in [
            ("22", "22=127.0.0.1:22"),
            ("web=80", "web=127.0.0.1:80"),
            ("cam=192.168.1.20:554", "cam=192.168.1.20:554"),
            ("[::1]:22", "[::1]:22=[::1]:22"),
        ] {
            assert_eq!(text.parse::<Allowed>().unwrap().to_string(), full);
        }
    }

    #[test]
    fn invalid_entries_are_rejected() {
        for text in [
            "",
            "ssh",
            "0",
            "65536",
            "web=",
            ":22",
            "::1:22",
            "a=http://b:80",
        ] {
            assert_eq!(
                text.parse::<Allowed>(),
                Err(InvalidAllowed::Address),
                "{text}"
            );
        }
        for text in ["=22", "a b=22"] {
            assert_eq!(text.parse::<Allowed>(), Err(InvalidAllowed::Name), "{text}");
        }
    }
}
