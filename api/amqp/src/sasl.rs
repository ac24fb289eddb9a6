//! The supported SASL mechanisms and their credentials.

#[cfg(test)]
mod tests;

use std::fmt;

use bytes::Bytes;

use crate::codec::{Symbol, Symbols};

/// How a client authenticates. Authorization is left to the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mechanism {
    /// Microsoft's name for ANONYMOUS with a token to follow on `$cbs`.
    Mssbcbs,
    Plain,
    Anonymous,
    External,
}

impl Mechanism {
    const ALL: [(Mechanism, &'static str); 4] = [
        (Mechanism::Mssbcbs, "MSSBCBS"),
        (Mechanism::Plain, "PLAIN"),
        (Mechanism::Anonymous, "ANONYMOUS"),
        (Mechanism::External, "EXTERNAL"),
    ];

    pub(crate) fn offered() -> Symbols {
        Symbols(
            Mechanism::ALL
                .iter()
                .map(|(_, name)| Symbol::constant(name))
                .collect(),
        )
    }

    pub(crate) fn named(name: &Symbol) -> Option<Mechanism> {
        Mechanism::ALL
            .iter()
            .find(|(_, known)| *name == *known)
            .map(|(mechanism, _)| *mechanism)
    }

    /// Returns `true` if the mechanism needs data from the client, which an empty challenge requests if necessary.
    pub(crate) fn needs_response(self) -> bool {
        matches!(self, Mechanism::Plain | Mechanism::External)
    }

    /// Returns the credentials in a response; `None` if it is malformed.
    pub(crate) fn credentials(self, response: &Bytes) -> Option<Credentials> {
        match self {
            Mechanism::Mssbcbs | Mechanism::Anonymous => Some(Credentials::Anonymous),
            Mechanism::External => text(response).map(|authzid| Credentials::External { authzid }),
            Mechanism::Plain => {
                let mut parts = response.splitn(3, |byte| *byte == 0).map(text);
                let authzid = parts.next()??;
                let authcid = parts.next()??;
                let password = parts.next()??;
                let password = Password(password);
                Some(Credentials::Plain {
                    authzid,
                    authcid,
                    password,
                })
            }
        }
    }
}

fn text(bytes: impl AsRef<[u8]>) -> Option<String> {
    std::str::from_utf8(bytes.as_ref()).ok().map(str::to_owned)
}

/// A client's SASL credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Credentials {
    /// No credentials (ANONYMOUS or MSSBCBS). The client may put a token on `$cbs` later.
    Anonymous,
    /// PLAIN [RFC 4616].
    Plain {
        /// The authorization identity. Empty if the client acts as itself.
        authzid: String,
        /// The authentication identity.
        authcid: String,
        /// The secret; a token or a key.
        password: Password,
    },
    /// EXTERNAL: the TLS certificate identifies the client.
    External {
        /// The authorization identity. Empty if the client acts as itself.
        authzid: String,
    },
}

/// A secret that is redacted in debug output.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Password")
    }
}
