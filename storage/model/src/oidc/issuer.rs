//! One trusted provider, with its role grants and blocked users.

use std::collections::{BTreeMap, BTreeSet};

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};

use super::provider::Provider;
use super::{InvalidIssuer, check_text, check_url};
use crate::codec::Extension;
use crate::customer::Customers;
use crate::etag::ETag;
use crate::id::HubName;
use crate::key::SymmetricKey;
use crate::limits::{MAX_ISSUER_CA_BYTES, MAX_ISSUER_SETTING_BYTES};
use crate::role::{Role, Roles};
use crate::routing::Secret;

/// A provider whose tokens a hub accepts.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Issuer {
    pub settings: IssuerSettings,
    pub provider: Provider,
    /// Since level 11. An earlier release cannot decode these, so it never takes one for a grant of the whole hub.
    pub(super) limited: Extension<LimitedGrant>,
    /// A random, non-zero number that each sign-in records. Changing it invalidates all earlier sign-ins.
    pub generation: u64,
    pub(super) secret: SymmetricKey,
    pub(super) groups: BTreeMap<String, Roles>,
    pub(super) subjects: BTreeMap<String, Roles>,
    pub(super) blocked: BTreeSet<String>,
}

/// The part of an issuer that the hub's owner sets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuerSettings {
    /// The `iss` claim of its tokens.
    pub url: String,
    /// The `aud` claim of its access tokens.
    pub audience: String,
    /// The client with which people sign in.
    pub client_id: Option<String>,
    pub client_secret: Option<Secret>,
    /// The scopes that a sign-in asks for, separated by spaces.
    pub scope: String,
    /// The claim that lists a user's groups, as a name or a dot-separated path.
    pub groups_claim: String,
    /// The CAs of the provider's TLS certificate in PEM, instead of the system's.
    pub ca_certificate: Option<String>,
    /// Whether ID tokens with the audience are accepted as access tokens. The audience may then equal the client id.
    pub allows_id_tokens: bool,
}

/// The holder of a role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grantee<'a> {
    Group(&'a str),
    Subject(&'a str),
}

/// A role for the devices of some customers. An issuer has at most one for each grantee and role.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(super) struct LimitedGrant {
    pub(super) is_group: bool,
    pub(super) name: String,
    pub(super) role: Role,
    pub(super) customers: Customers,
}

impl Issuer {
    /// Creates an issuer without grants. `secret` must be random.
    pub fn new(settings: IssuerSettings, provider: Provider, secret: SymmetricKey) -> Self {
        let hash = secret.sign(b"generation");
        Self {
            settings,
            provider,
            limited: Extension::default(),
            generation: u64::from_le_bytes(std::array::from_fn(|index| hash[index])).max(1),
            secret,
            groups: BTreeMap::new(),
            subjects: BTreeMap::new(),
            blocked: BTreeSet::new(),
        }
    }

    /// Returns the key that signs its users' cookies. A hub that is restored under another name has another key.
    pub fn cookie_key(&self, hub: &HubName) -> SymmetricKey {
        self.secret.sign(format!("cookie {hub}").as_bytes()).into()
    }

    /// Returns all grants for the whole hub, those of groups first.
    pub fn grants(&self) -> impl Iterator<Item = (Grantee<'_>, Role)> {
        let groups = self
            .groups
            .iter()
            .map(|(name, roles)| (Grantee::Group(name), roles));
        let subjects = self
            .subjects
            .iter()
            .map(|(name, roles)| (Grantee::Subject(name), roles));
        groups
            .chain(subjects)
            .flat_map(|(grantee, roles)| roles.iter().map(move |role| (grantee, role)))
    }

    /// Returns the roles that are granted directly to `grantee`.
    pub fn roles_of(&self, grantee: Grantee<'_>) -> Roles {
        let roles = match grantee {
            Grantee::Group(name) => self.groups.get(name),
            Grantee::Subject(name) => self.subjects.get(name),
        };
        roles.copied().unwrap_or_default()
    }

    /// Returns whether `grantee` has a role, for the whole hub or for customers.
    pub fn has_grant(&self, grantee: Grantee<'_>) -> bool {
        !self.roles_of(grantee).is_empty() || self.limited_grants().any(|it| it.0 == grantee)
    }

    /// Returns the subjects of the blocked users.
    pub fn blocked(&self) -> impl Iterator<Item = &str> {
        self.blocked.iter().map(String::as_str)
    }

    pub(super) fn set_roles(&mut self, grantee: Grantee<'_>, roles: Roles) {
        let (table, name) = match grantee {
            Grantee::Group(name) => (&mut self.groups, name),
            Grantee::Subject(name) => (&mut self.subjects, name),
        };
        if roles.is_empty() {
            table.remove(name);
        } else {
            table.insert(name.to_owned(), roles);
        }
    }
}

impl IssuerSettings {
    /// Returns a digest of the settings, except for the secret's value.
    pub fn etag(&self) -> ETag {
        let client = (&self.client_id, self.client_secret.is_some(), &self.scope);
        let tokens = (&self.audience, &self.groups_claim, self.allows_id_tokens);
        ETag::of_content(&(&self.url, &self.ca_certificate, client, tokens))
    }

    /// The path of a provider's metadata, below the issuer's URL.
    pub const METADATA_PATH: &str = "/.well-known/openid-configuration";

    /// Creates settings without a client.
    pub fn new(url: String, audience: String) -> Self {
        Self {
            url,
            audience,
            client_id: None,
            client_secret: None,
            scope: "openid profile".to_owned(),
            groups_claim: "groups".to_owned(),
            ca_certificate: None,
            allows_id_tokens: false,
        }
    }

    /// Returns where the provider publishes its metadata (OpenID Connect Discovery 1.0, §4).
    pub fn metadata_url(&self) -> String {
        format!("{}{}", self.url.trim_end_matches('/'), Self::METADATA_PATH)
    }

    /// Describes the settings that are valid but risky.
    pub fn warnings(&self) -> Vec<String> {
        let is_shared = matches!(
            self.audience.trim_end_matches('/'),
            "https://iothubs.azure.net" | "https://eventhubs.azure.net"
        );
        let shared = is_shared.then(|| {
            format!(
                "the audience {} is the same for all hubs, so a token for another hub can be replayed at this one",
                self.audience
            )
        });
        let default = (self.audience == "account").then(|| {
            "Keycloak gives the audience account to the tokens of all clients of a realm, so each of them opens this hub: \
             add an Audience mapper with another value"
                .to_owned()
        });
        let id_tokens = self.allows_id_tokens.then(|| {
            format!(
                "ID tokens for the audience {} open the API, so no other application may share it",
                self.audience
            )
        });
        [shared, default, id_tokens].into_iter().flatten().collect()
    }

    /// Returns whether a user who was verified under `other` would also be verified under these settings.
    pub(super) fn has_same_verification(&self, other: &Self) -> bool {
        self.url == other.url
            && self.audience == other.audience
            && self.client_id == other.client_id
            && self.groups_claim == other.groups_claim
            && (self.allows_id_tokens || !other.allows_id_tokens)
    }

    pub(super) fn validate(&self) -> Result<(), InvalidIssuer> {
        check_url("url", &self.url)?;
        for (label, text) in [
            ("audience", Some(self.audience.as_str())),
            ("clientId", self.client_id.as_deref()),
            (
                "clientSecret",
                self.client_secret.as_ref().map(Secret::expose),
            ),
            ("scope", Some(self.scope.as_str())),
            ("groupsClaim", Some(self.groups_claim.as_str())),
        ] {
            if let Some(text) = text {
                check_text(label, text, MAX_ISSUER_SETTING_BYTES)?;
            }
        }
        let ca = self.ca_certificate.as_deref().unwrap_or_default();
        let reason = if self.url.contains('?') {
            "url must have no query".to_owned()
        } else if self.client_secret.is_some() && self.client_id.is_none() {
            "clientSecret needs a clientId".to_owned()
        } else if !self.scope.split(' ').any(|scope| scope == "openid") {
            "scope must include openid".to_owned()
        } else if ca.len() > MAX_ISSUER_CA_BYTES {
            format!("caCertificate may have at most {MAX_ISSUER_CA_BYTES} bytes")
        } else if ca.contains("PRIVATE KEY") {
            "caCertificate is published to clients, and must not contain a private key".to_owned()
        } else {
            return Ok(());
        };
        Err(InvalidIssuer(reason))
    }
}

/// Omits `allows_id_tokens`, which the issuers' document stores after the fields of its first version.
impl Encode for IssuerSettings {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        (&self.url, &self.audience).encode(encoder)?;
        (&self.client_id, &self.client_secret).encode(encoder)?;
        (&self.scope, &self.groups_claim, &self.ca_certificate).encode(encoder)
    }
}

impl<Context> Decode<Context> for IssuerSettings {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        Ok(Self {
            url: Decode::decode(decoder)?,
            audience: Decode::decode(decoder)?,
            client_id: Decode::decode(decoder)?,
            client_secret: Decode::decode(decoder)?,
            scope: Decode::decode(decoder)?,
            groups_claim: Decode::decode(decoder)?,
            ca_certificate: Decode::decode(decoder)?,
            allows_id_tokens: false,
        })
    }
}

bincode::impl_borrow_decode!(IssuerSettings);
