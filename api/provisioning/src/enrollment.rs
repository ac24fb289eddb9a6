//! Individual enrollments and enrollment groups, as they are stored.

mod certificate;
mod issuer;
mod parse;
mod show;

use bincode::{Decode, Encode};
use roost_model::document::{Document, DocumentKind, InvalidDocument};
use roost_model::twin::{Object, SectionChange, TwinLimits};
use roost_model::{DeviceId, ETag, Limits, Patch, SymmetricKeys, Timestamp, TwinUpdate, codec};
use serde_json::{Map, Value};

pub(crate) use self::certificate::Certificate;
use self::certificate::CertificateRecord;
use self::issuer::IssuerNames;
pub(crate) use self::parse::Parser;
pub(crate) use self::show::Detail;
use crate::error::Error;
use crate::id::Id;
use crate::settings::HubRef;
use crate::trailing::Trailing;

/// The two kinds of enrollments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum EnrollmentKind {
    /// For one device.
    Individual,
    /// For all devices with a derived key, or with a certificate issued under a CA.
    Group,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Enrollment {
    pub(crate) kind: EnrollmentKind,
    pub(crate) id: Id,
    pub(crate) device_id: Option<DeviceId>,
    pub(crate) attestation: Attestation,
    pub(crate) is_enabled: bool,
    pub(crate) twin: InitialTwin,
    pub(crate) iot_edge: bool,
    pub(crate) policy: AllocationPolicy,
    /// The hubs to choose from; empty for all.
    pub(crate) hubs: Vec<HubRef>,
    /// The one hub to assign, if `hubs` is empty.
    pub(crate) only_hub: Option<HubRef>,
    pub(crate) webhook: Option<WebhookDefinition>,
    pub(crate) may_change_hub: bool,
    pub(crate) migrates_data: bool,
    /// The `optionalDeviceInformation` object, as JSON text.
    pub(crate) device_information: Option<String>,
    pub(crate) created_at: Timestamp,
    /// Increases with every change, and serves as the entity tag.
    pub(crate) updated_at: Timestamp,
    /// Since version 2.
    issuer: Trailing<IssuerNames>,
}

/// An enrollment's keys or certificates. The lists hold the primary, and the secondary if there is one.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Attestation {
    Keys(SymmetricKeys),
    ClientCertificates(Vec<Certificate>),
    SigningCertificates(Vec<Certificate>),
    /// Names of the hub's CAs.
    Authorities(Vec<String>),
    /// Client certificates of which at least one is known only by its `info`.
    ClientThumbprints(Vec<CertificateRecord>),
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct InitialTwin {
    pub(crate) tags: Option<Patch>,
    pub(crate) desired: Option<Patch>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) enum AllocationPolicy {
    Hashed,
    GeoLatency,
    Static,
    Custom,
}

#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WebhookDefinition {
    pub(crate) url: String,
    pub(crate) api_version: Option<String>,
}

/// Groups are stored as documents in the meta group. Individual enrollments are stored in partitions instead.
impl Document for Enrollment {
    const KIND: DocumentKind = DocumentKind::EnrollmentGroup;
    const VERSION: u8 = 2;

    fn encode_stored(&self) -> Vec<u8> {
        self.to_bytes()
    }

    fn validate(&self) -> Result<(), InvalidDocument> {
        let id = Id::parse(self.kind.id_field(), self.id.as_str());
        id.map(drop)
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl EnrollmentKind {
    pub(crate) fn id_field(self) -> &'static str {
        match self {
            EnrollmentKind::Individual => "registrationId",
            EnrollmentKind::Group => "enrollmentGroupId",
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            EnrollmentKind::Individual => "enrollment",
            EnrollmentKind::Group => "enrollment group",
        }
    }
}

impl Enrollment {
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        codec::encode(self.issuer.version(), self)
    }

    /// Returns the name of the CA that signs the requests of this enrollment's devices.
    pub(crate) fn issuing_ca(&self) -> Option<&str> {
        self.issuer.0.as_ref()?.ca.as_deref()
    }

    pub(crate) fn etag(&self) -> ETag {
        ETag(self.updated_at.as_millis())
    }

    /// Returns the id, if this is a group.
    pub(crate) fn group(&self) -> Option<Id> {
        (self.kind == EnrollmentKind::Group).then(|| self.id.clone())
    }
}

impl Attestation {
    /// Returns the SHA-256 thumbprints of a device's own certificates, or `None` for any other attestation.
    pub(crate) fn client_thumbprints(&self) -> Option<Vec<String>> {
        matches!(
            self,
            Self::ClientCertificates(_) | Self::ClientThumbprints(_)
        )
        .then(|| {
            self.certificates()
                .into_iter()
                .map(|certificate| certificate.sha256)
                .collect()
        })
    }

    fn certificates(&self) -> Vec<CertificateRecord> {
        match self {
            Self::ClientCertificates(list) | Self::SigningCertificates(list) => {
                list.iter().map(CertificateRecord::from).collect()
            }
            Self::ClientThumbprints(list) => list.clone(),
            Self::Keys(_) | Self::Authorities(_) => Vec::new(),
        }
    }
}

impl AllocationPolicy {
    const ALL: [Self; 4] = [Self::Hashed, Self::GeoLatency, Self::Static, Self::Custom];

    fn name(self) -> &'static str {
        match self {
            Self::Hashed => "hashed",
            Self::GeoLatency => "geoLatency",
            Self::Static => "static",
            Self::Custom => "custom",
        }
    }
}

impl WebhookDefinition {
    /// Returns the URL without its query and password, which may be secrets. The rest stays as it was written, unless
    /// there is a password.
    pub(crate) fn masked_url(&self) -> String {
        let Ok(mut url) = url::Url::parse(&self.url) else {
            return String::new();
        };
        let has_password = url.password().is_some();
        // Fails only for URLs without a host.
        let is_rewritten = has_password && url.set_password(Some("****")).is_ok();
        let text = if is_rewritten {
            url.as_str()
        } else {
            &self.url
        };
        let (address, fragment) = text.split_at(text.find('#').unwrap_or(text.len()));
        match address.split_once('?') {
            Some((before_query, _)) => format!("{before_query}?****{fragment}"),
            None => text.to_owned(),
        }
    }
}

impl std::fmt::Debug for WebhookDefinition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.masked_url())
    }
}

impl InitialTwin {
    /// Checks a twin against the rules and size limits of a hub.
    pub(crate) fn parse(
        twin: roost_admin::provisioning::InitialTwin,
        limits: &Limits,
    ) -> Result<InitialTwin, Error> {
        let section = |field: &str, section: Option<Map<String, Value>>| {
            let Some(section) = section.filter(|section| !section.is_empty()) else {
                return Ok(None);
            };
            let object: Object = serde_json::from_value(Value::Object(section))
                .map_err(|error| Error::field(field, error))?;
            let patch = Patch::new(object, limits).map_err(|error| Error::field(field, error))?;
            Ok::<_, Error>(Some(patch))
        };
        let desired = twin.properties.and_then(|properties| properties.desired);
        let twin = InitialTwin {
            tags: section("initialTwin.tags", twin.tags)?,
            desired: section("initialTwin.properties.desired", desired)?,
        };
        twin.update()
            .create(Timestamp::NEVER, TwinLimits::from(limits))
            .map_err(|error| Error::field("initialTwin", error))?;
        Ok(twin)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tags.is_none() && self.desired.is_none()
    }

    pub(crate) fn update(&self) -> TwinUpdate {
        TwinUpdate {
            tags: self.tags.clone().map(SectionChange::Replace),
            desired: self.desired.clone().map(SectionChange::Replace),
            reported: None,
        }
    }
}

/// Returns `now`, advanced if necessary to be strictly later than `before`.
pub(crate) fn next_time(before: Option<Timestamp>, now: Timestamp) -> Timestamp {
    before.map_or(now, |before| now.max(Timestamp(before.0.saturating_add(1))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_masked_url_hides_its_secrets_and_keeps_its_spelling() {
        for (url, expected) in [
            ("https://Hook.example:443", "https://Hook.example:443"),
            ("https://hook.example?code=a?b", "https://hook.example?****"),
            (
                "https://hook.example/a?code=b#c",
                "https://hook.example/a?****#c",
            ),
            ("https://hook.example/a#b?c", "https://hook.example/a#b?c"),
            (
                "https://me:secret@hook.example/?a",
                "https://me:****@hook.example/?****",
            ),
        ] {
            let webhook = WebhookDefinition {
                url: url.to_owned(),
                api_version: None,
            };
            assert_eq!(webhook.masked_url(), expected);
        }
    }
}
