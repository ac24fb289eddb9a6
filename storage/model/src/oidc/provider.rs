//! A provider's published metadata (OpenID Connect Discovery 1.0, §3) and its key set (RFC 7517).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bincode::{Decode, Encode};
use serde_json::Value;

use super::{InvalidIssuer, check_url};
use crate::excerpt::shorten;
use crate::limits::{MAX_CLAIM_BYTES, MAX_SIGNING_KEYS};

/// The endpoints and keys of a provider, as last fetched.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Provider {
    pub jwks_uri: String,
    pub authorization_endpoint: Option<String>,
    pub token_endpoint: Option<String>,
    pub device_authorization_endpoint: Option<String>,
    /// Whether the token endpoint takes the client secret by HTTP Basic authentication. If not, it goes in the body.
    pub supports_basic: bool,
    /// The signing keys. They are sorted, so that a reordered key set compares equal.
    pub keys: Vec<SigningKey>,
}

/// A key with which a provider signs tokens.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct SigningKey {
    /// The key id (`kid`), or an empty string if the key has none.
    pub id: String,
    /// The algorithm to which the provider restricts it.
    pub algorithm: Option<String>,
    pub public: PublicKey,
}

/// The public part of a signing key. Variants are encoded by position: append only.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum PublicKey {
    /// Big-endian, without leading zeros.
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    /// An uncompressed point.
    P256(Vec<u8>),
}

impl Provider {
    /// Parses the metadata of the issuer `url`. The result has no keys.
    ///
    /// # Errors
    /// The metadata is malformed, belongs to another issuer, or names an endpoint without TLS.
    pub fn from_metadata(url: &str, json: &[u8]) -> Result<Self, InvalidIssuer> {
        let metadata = parse_json("metadata", json)?;
        let reported_issuer = metadata["issuer"].as_str().unwrap_or_default();
        if reported_issuer != url {
            let reported_issuer = shorten(reported_issuer, MAX_CLAIM_BYTES);
            return Err(InvalidIssuer(format!(
                "the provider's metadata names the issuer {reported_issuer:?}, not {url:?}: the two must match exactly"
            )));
        }
        let endpoint = |name: &str| {
            let label = format!("the provider's {name}");
            let url = metadata[name].as_str();
            url.map(|url| check_url(&label, url).map(|()| url.to_owned()))
                .transpose()
        };
        let methods = metadata["token_endpoint_auth_methods_supported"].as_array();
        Ok(Self {
            jwks_uri: endpoint("jwks_uri")?.ok_or_else(|| {
                InvalidIssuer("the provider's metadata has no jwks_uri".to_owned())
            })?,
            authorization_endpoint: endpoint("authorization_endpoint")?,
            token_endpoint: endpoint("token_endpoint")?,
            device_authorization_endpoint: endpoint("device_authorization_endpoint")?,
            supports_basic: methods
                .is_none_or(|all| all.contains(&Value::from("client_secret_basic"))),
            keys: Vec::new(),
        })
    }

    /// Replaces the keys with those of a key set. Unsupported keys are skipped (RFC 7517, §5).
    ///
    /// # Errors
    /// The key set is malformed, or has no usable key or too many.
    pub fn with_key_set(mut self, json: &[u8]) -> Result<Self, InvalidIssuer> {
        let set = parse_json("key set", json)?;
        let keys = set["keys"].as_array().into_iter().flatten();
        self.keys = keys.filter_map(SigningKey::parse).collect();
        self.keys.sort();
        self.keys.dedup();
        if !(1..=MAX_SIGNING_KEYS).contains(&self.keys.len()) {
            return Err(InvalidIssuer(format!(
                "the provider has {} signing keys for RS256, PS256 (2048 to 8192 bits) or ES256; \
                 expected 1 to {MAX_SIGNING_KEYS}",
                self.keys.len()
            )));
        }
        Ok(self)
    }

    /// Returns whether a key has this `kid`.
    pub fn has_key(&self, id: &str) -> bool {
        self.keys.iter().any(|key| key.id == id)
    }
}

impl SigningKey {
    fn parse(jwk: &Value) -> Option<Self> {
        let bytes = |name: &str| {
            URL_SAFE_NO_PAD
                .decode(jwk[name].as_str()?.trim_end_matches('='))
                .ok()
        };
        let number = |name: &str| {
            Some(Vec::from_iter(
                bytes(name)?.into_iter().skip_while(|byte| *byte == 0),
            ))
        };
        let coordinate = |name: &str| bytes(name).filter(|value| value.len() == 32);
        let id = jwk["kid"].as_str().unwrap_or_default();
        if id.len() > MAX_CLAIM_BYTES || jwk["use"].as_str().is_some_and(|purpose| purpose != "sig")
        {
            return None;
        }
        let algorithm = jwk["alg"].as_str();
        let public = match (jwk["kty"].as_str()?, algorithm) {
            ("RSA", None | Some("RS256" | "PS256")) => PublicKey::Rsa {
                modulus: number("n").filter(|value| (256..=1024).contains(&value.len()))?,
                exponent: number("e").filter(|value| (1..=5).contains(&value.len()))?,
            },
            ("EC", None | Some("ES256")) if jwk["crv"] == "P-256" => {
                PublicKey::P256([vec![4], coordinate("x")?, coordinate("y")?].concat())
            }
            _ => return None,
        };
        Some(Self {
            id: id.to_owned(),
            algorithm: algorithm.map(str::to_owned),
            public,
        })
    }
}

fn parse_json(label: &str, json: &[u8]) -> Result<Value, InvalidIssuer> {
    serde_json::from_slice(json)
        .map_err(|error| InvalidIssuer(format!("the provider's {label} is not JSON: {error}")))
}
