//! NATS authentication.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use nkeys::KeyPair;
use roost_model::routing::{Endpoint, Secret};
use serde_json::{Value as Json, json};

use crate::invalid::{InvalidSetting, invalid};

pub(super) enum Login {
    None,
    Password(String, Secret),
    Token(Secret),
    /// A user's JWT, and the key that signs the server's nonce.
    Credentials(String, Box<KeyPair>),
}

impl Login {
    pub(super) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        match (&endpoint.username, &endpoint.token, &endpoint.credentials) {
            (None, None, None) => Ok(Self::None),
            (Some(name), None, None) => Ok(Self::Password(
                name.clone(),
                endpoint.password.clone().unwrap_or(Secret::new("")),
            )),
            (None, Some(token), None) => Ok(Self::Token(token.clone())),
            (None, None, Some(file)) => Self::from_file(file.expose())
                .ok_or_else(|| invalid("credentials", "expected the content of a .creds file")),
            _ => Err(InvalidSetting::Exclusive("username, token and credentials")),
        }
    }

    /// Parses a `.creds` file, which contains the JWT and then the key's seed, each between two lines of dashes.
    fn from_file(text: &str) -> Option<Self> {
        let lines: Vec<_> = text.lines().map(str::trim).collect();
        let mut blocks = lines.windows(3).filter_map(|lines| {
            let is_block = lines[0].starts_with("---") && lines[2].starts_with("---");
            (is_block && !lines[1].is_empty() && !lines[1].contains(' ')).then_some(lines[1])
        });
        let jwt = blocks.next()?;
        let seed = blocks.next()?;
        Some(Self::Credentials(
            jwt.to_owned(),
            Box::new(KeyPair::from_seed(seed).ok()?),
        ))
    }

    /// Returns the authentication fields of `CONNECT`.
    pub(super) fn fields(&self, nonce: &str) -> Json {
        match self {
            Self::None => json!({}),
            Self::Password(name, password) => json!({"user": name, "pass": password.expose()}),
            Self::Token(token) => json!({"auth_token": token.expose()}),
            Self::Credentials(jwt, key) => {
                let signature = key.sign(nonce.as_bytes()).unwrap_or_default();
                json!({"jwt": jwt, "sig": URL_SAFE_NO_PAD.encode(signature)})
            }
        }
    }
}
