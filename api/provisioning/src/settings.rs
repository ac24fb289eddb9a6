//! A hub's provisioning settings: its id scope and its links to other hubs.

use std::net::IpAddr;

use bincode::de::Decoder;
use bincode::error::DecodeError;
use bincode::{Decode, Encode};
use roost_edge::Edge;
use roost_model::codec::Version;
use roost_model::document::{Document, DocumentKind, InvalidDocument};
use roost_model::{Action, Actions, ErrorCode, HubName, KeyFingerprint, Timestamp};

use crate::error::Error;
use crate::id::check_scope;

/// The default name of the first hub that `roost dev` creates.
const DEVELOPMENT_NAME: &str = "roost.local";

/// The actions that a link needs at the other hub.
const LINK_ACTIONS: Actions = Actions::of(&[Action::WriteDevices, Action::WriteTwins]);

#[derive(Debug, Clone, PartialEq, Eq, Encode)]
pub(crate) struct Settings {
    pub(crate) scope: String,
    /// When the scope was set. If two hubs have the same scope, such as a hub and its restored copy, the earlier one
    /// takes precedence.
    pub(crate) scope_since: Timestamp,
    pub(crate) overwrite: bool,
    pub(crate) links: Vec<Link>,
    /// Whether the identities of X.509 groups get their certificate's thumbprint even if the hub trusts their CA. If
    /// `None`, [`GroupOptions`] applies. Since version 2.
    pub(crate) uses_thumbprints: Option<bool>,
    /// Whether a `PUT` needs an ETag to replace an enrollment. Ignored once the upgrade from 0.7 is finished. Since
    /// version 2.
    pub(crate) requires_if_match: bool,
}

/// The document in which releases before 0.5 stored [`Settings::uses_thumbprints`]. It is only read.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct GroupOptions {
    pub(crate) uses_thumbprints: bool,
}

impl GroupOptions {
    pub(crate) const ID: &str = "groups";
}

impl Document for GroupOptions {
    const KIND: DocumentKind = DocumentKind::ProvisioningSettings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        Ok(())
    }
}

/// The aliases of the first hub in the node's configuration file.
#[derive(Debug, Default)]
pub(crate) struct ConfiguredAliases(pub(crate) Vec<HubName>);

/// The right to create identities in another hub of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Link {
    pub(crate) hub: String,
    pub(crate) policy: String,
    pub(crate) key: KeyFingerprint,
    /// The hub that made the link. A copy of that hub restored under another name must not use the link.
    pub(crate) owner: String,
}

/// A hub to which devices are assigned.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum HubRef {
    /// The provisioning hub itself, under whatever name it has or is restored with.
    Own,
    Linked(String),
}

impl Decode<Version> for Settings {
    fn decode<D: Decoder<Context = Version>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (scope, scope_since, overwrite, links) = Decode::decode(decoder)?;
        let (uses_thumbprints, requires_if_match) = match *decoder.context() {
            Version(1) => (None, false),
            _ => Decode::decode(decoder)?,
        };
        Ok(Self {
            scope,
            scope_since,
            overwrite,
            links,
            uses_thumbprints,
            requires_if_match,
        })
    }
}

impl Document for Settings {
    const KIND: DocumentKind = DocumentKind::ProvisioningSettings;
    const VERSION: u8 = 2;

    fn validate(&self) -> Result<(), InvalidDocument> {
        check_scope(&self.scope).map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl Settings {
    /// Resolves a name or alias to this hub or a linked one.
    pub(crate) fn find_hub(&self, own_hub: &Edge, name: &str) -> Option<HubRef> {
        if own_hub.is_hub(name) {
            return Some(HubRef::Own);
        }
        let named = own_hub.named(name).ok();
        let link = self.links.iter().find(|link| {
            link.hub.eq_ignore_ascii_case(name)
                || named.as_ref().is_some_and(|edge| edge.is_hub(&link.hub))
        });
        link.map(|link| HubRef::Linked(link.hub.clone()))
    }

    /// Returns this hub and all linked hubs.
    pub(crate) fn hubs(&self) -> Vec<HubRef> {
        let linked = self
            .links
            .iter()
            .map(|link| HubRef::Linked(link.hub.clone()));
        std::iter::once(HubRef::Own).chain(linked).collect()
    }

    /// Returns the edge of a hub. Fails with 400208 if the hub is not linked, or with an error of [`Link::open`].
    pub(crate) fn open(&self, own_hub: &Edge, hub: &HubRef) -> Result<Edge, Error> {
        let HubRef::Linked(name) = hub else {
            return Ok(own_hub.clone());
        };
        let link = self.links.iter().find(|link| link.hub == *name);
        let unlinked = || {
            Error::new(
                ErrorCode::CustomAllocationIotHubNotSpecified,
                format!("the hub {name} is not linked"),
            )
        };
        link.ok_or_else(unlinked)?.open(own_hub)
    }
}

impl Link {
    /// Returns the edge of the other hub. Fails with 400209 if its policy lacks the key or a permission.
    pub(crate) fn open(&self, own_hub: &Edge) -> Result<Edge, Error> {
        if own_hub.hub().as_str() != self.owner {
            let cause = format!(
                "the link to the hub {} is no longer valid: it was created by {}, and a copy of that hub must create its own link",
                self.hub, self.owner
            );
            return Err(Error::new(
                ErrorCode::CustomAllocationUnauthorizedAccess,
                cause,
            ));
        }
        let is_valid = |edge: &Edge| {
            edge.client().policy(&self.policy).is_some_and(|policy| {
                policy.permissions.allows_all(LINK_ACTIONS)
                    && policy
                        .keys()
                        .iter()
                        .any(|key| key.fingerprint() == self.key)
            })
        };
        match own_hub.named(&self.hub) {
            Ok(edge) if is_valid(&edge) => Ok(edge),
            Err(refusal) if refusal.is_transient() => Err(refusal.into()),
            _ => Err(Error::new(
                ErrorCode::CustomAllocationUnauthorizedAccess,
                format!(
                    "the link to the hub {} is no longer valid: its policy {} must have the link's key, RegistryWrite and ServiceConnect",
                    self.hub, self.policy
                ),
            )),
        }
    }
}

impl HubRef {
    /// Returns the host that a device connects to.
    pub(crate) fn name(&self, own_hub: &Edge) -> String {
        match self {
            HubRef::Own => host_name(own_hub),
            HubRef::Linked(name) if name == DEVELOPMENT_NAME => own_hub
                .named(name)
                .map_or_else(|_| name.clone(), |edge| host_name(&edge)),
            HubRef::Linked(name) => name.clone(),
        }
    }
}

/// Returns the hub's host name. The development name does not resolve, so it is replaced by an alias: a configured host
/// name, or else the first node's address. An alias that was added later, such as the name of the hub that a fleet is
/// leaving, is used only if no configured one remains.
fn host_name(edge: &Edge) -> String {
    let name = edge.hub().to_string();
    let settings = edge
        .client()
        .access_settings()
        .filter(|_| name == DEVELOPMENT_NAME);
    let Some(settings) = settings else {
        return name;
    };
    let aliases = &settings.configuration.aliases;
    let configured = edge.extension::<ConfiguredAliases>().unwrap_or_default();
    let remaining = configured.0.iter().filter(|alias| aliases.contains(alias));
    let best = best_alias(remaining).or_else(|| best_alias(aliases.iter()));
    best.map_or(name, str::to_owned)
}

/// Returns the first name that other machines may resolve, or else the first address, preferring those outside loopback.
fn best_alias<'a>(aliases: impl Iterator<Item = &'a HubName>) -> Option<&'a str> {
    let usable = aliases
        .map(HubName::as_str)
        .filter(|alias| ![DEVELOPMENT_NAME, "localhost"].contains(alias));
    usable.min_by_key(|alias| {
        alias
            .parse::<IpAddr>()
            .map(|address| address.is_loopback())
            .ok()
    })
}

#[cfg(test)]
mod tests {
    use roost_model::ETag;
    use roost_model::document::StoredDocument;

    use super::*;

    #[test]
    fn settings_of_both_versions_are_read() {
        let first = Settings {
            scope: "0a".into(),
            scope_since: Timestamp(7),
            overwrite: true,
            links: Vec::new(),
            uses_thumbprints: None,
            requires_if_match: false,
        };
        let newest = Settings {
            uses_thumbprints: Some(false),
            requires_if_match: true,
            ..first.clone()
        };
        let newest_bytes = &b"\x02\x020a\x07\x01\x00\x01\x00\x01"[..];
        assert_eq!(newest.encode_stored(), newest_bytes);
        let first_bytes = &b"\x01\x020a\x07\x01\x00"[..];
        for (settings, bytes) in [(first, first_bytes), (newest, newest_bytes)] {
            let stored = StoredDocument {
                etag: ETag::default(),
                bytes: bytes.into(),
            };
            assert_eq!(stored.read(), Ok(settings));
        }
        let groups = GroupOptions::decode_stored(&[1, 1]).unwrap();
        assert!(groups.uses_thumbprints);
    }
}
