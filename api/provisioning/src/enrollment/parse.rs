//! Validates a service API document and converts it to an enrollment.

use std::collections::BTreeMap;

use roost_admin::issuance::EnrollmentIssuer;
use roost_admin::provisioning as api;
use roost_edge::Edge;
use roost_model::{DeviceId, Identity, SymmetricKey, SymmetricKeys};
use roost_service::prelude::*;

use super::issuer::IssuerNames;
use super::show::DEFAULT_API_VERSION;
use super::{
    AllocationPolicy, Attestation, Certificate, CertificateRecord, Enrollment, EnrollmentKind,
    InitialTwin, WebhookDefinition, next_time,
};
use crate::error::Error;
use crate::id::{Id, excerpt};
use crate::random;
use crate::settings::{HubRef, Settings};
use crate::trailing::Trailing;

const MAX_INFORMATION_BYTES: usize = 8 * 1024;
const MAX_URL_BYTES: usize = 2048;
const MAX_API_VERSION_BYTES: usize = 64;

/// The hub and the caller for which documents are checked.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Parser<'a> {
    pub(crate) edge: &'a Edge,
    pub(crate) settings: &'a Settings,
    /// The hub's CAs by name.
    pub(crate) authorities: &'a BTreeMap<String, Certificate>,
    /// The issuing CAs that the request sets, by lowercase enrollment id.
    pub(crate) issuers: &'a BTreeMap<String, EnrollmentIssuer>,
    pub(crate) kind: EnrollmentKind,
    pub(crate) may_read_twin: bool,
    pub(crate) may_set_twin: bool,
    pub(crate) may_set_webhook: bool,
}

impl Parser<'_> {
    /// Returns the enrollment that replaces `stored`. Secrets that the document leaves out are kept.
    pub(crate) fn parse(
        &self,
        id: &Id,
        document: api::Enrollment,
        stored: Option<&Enrollment>,
    ) -> Result<Enrollment, Error> {
        let now = self.edge.now();
        let reprovision = document.reprovision_policy.unwrap_or_default();
        let webhook = document.custom_allocation_definition;
        let webhook = self.webhook(
            webhook,
            stored.and_then(|previous| previous.webhook.as_ref()),
        )?;
        let hubs = document.iot_hubs.unwrap_or_default();
        let stored_issuer = stored.and_then(|stored| stored.issuer.0.as_ref());
        let issuer = match self.issuers.get(&id.key()) {
            Some(fields) => IssuerNames::parse(self.edge, self.settings, fields, stored_issuer)?,
            None => stored_issuer.cloned(),
        };
        let enrollment = Enrollment {
            kind: self.kind,
            id: stored.map_or(id, |stored| &stored.id).clone(),
            device_id: self.device_id(document.device_id)?,
            attestation: self.attestation(id, document.attestation, stored)?,
            is_enabled: is_enabled(document.provisioning_status)?,
            twin: self.twin(document.initial_twin, stored)?,
            iot_edge: document
                .capabilities
                .and_then(|capabilities| capabilities.iot_edge)
                == Some(true),
            policy: policy(document.allocation_policy, webhook.is_some())?,
            hubs: self.hubs("iotHubs", hubs, stored)?,
            only_hub: (self.hubs(
                "iotHubHostName",
                non_empty(document.iot_hub_host_name),
                stored,
            )?)
            .pop(),
            webhook,
            may_change_hub: reprovision.update_hub_assignment.unwrap_or(true),
            migrates_data: reprovision.migrate_device_data.unwrap_or(true),
            device_information: information(document.optional_device_information)?,
            created_at: stored.map_or(now, |stored| stored.created_at),
            updated_at: next_time(stored.map(|stored| stored.updated_at), now),
            issuer: Trailing(issuer),
        };
        if enrollment.policy == AllocationPolicy::Static && enrollment.hubs.len() > 1 {
            return Err(Error::field(
                "iotHubs",
                "static allocation allows only one hub",
            ));
        }
        if !self.may_set_webhook && active_webhook(&enrollment) != stored.and_then(active_webhook) {
            return Err(Error::not_permitted(
                "only an owner can turn a webhook on or off with allocationPolicy, or change its apiVersion",
            ));
        }
        Ok(enrollment)
    }

    fn device_id(&self, text: Option<String>) -> Result<Option<DeviceId>, Error> {
        let Some(text) = non_empty(text) else {
            return Ok(None);
        };
        if self.kind == EnrollmentKind::Group {
            return Err(Error::field("deviceId", "must not be set for a group"));
        }
        let id = DeviceId::parse(&text).map_err(|error| Error::field("deviceId", error))?;
        let allowed = Identity::device(id.clone()).check_new();
        allowed.map_err(|error| Error::field("deviceId", error))?;
        Ok(Some(id))
    }

    fn twin(
        &self,
        twin: Option<api::InitialTwin>,
        stored: Option<&Enrollment>,
    ) -> Result<InitialTwin, Error> {
        let twin = InitialTwin::parse(twin.unwrap_or_default(), &self.edge.limits())?;
        match (self.may_set_twin, twin.is_empty()) {
            (true, _) => Ok(twin),
            // Keep the stored twin. The caller may have omitted it because it cannot read it.
            (false, true) => Ok(stored
                .map(|previous| previous.twin.clone())
                .unwrap_or_default()),
            // Sending back the stored twin unchanged needs no write permission.
            (false, false)
                if self.may_read_twin && stored.is_some_and(|previous| previous.twin == twin) =>
            {
                Ok(twin)
            }
            (false, false) => Err(Error::not_permitted(
                "initialTwin needs a policy with the permission ServiceConnect, or the role twin-contributor",
            )),
        }
    }

    /// Resolves hub names. An unlinked hub is accepted if the stored enrollment already names it, so that the
    /// enrollment can still be disabled.
    fn hubs(
        &self,
        field: &str,
        names: impl IntoIterator<Item = String>,
        stored: Option<&Enrollment>,
    ) -> Result<Vec<HubRef>, Error> {
        let mut hubs = Vec::new();
        for name in names {
            let mut existing = stored
                .into_iter()
                .flat_map(|stored| stored.hubs.iter().chain(&stored.only_hub));
            let existing = existing.find(|hub| hub.name(self.edge) == name).cloned();
            let hub = self
                .settings
                .find_hub(self.edge, &name)
                .or(existing)
                .ok_or_else(|| {
                    let name = excerpt(&name);
                    Error::field(field, format!("{name:?} must be this hub or a linked one"))
                })?;
            if !hubs.contains(&hub) {
                hubs.push(hub);
            }
        }
        Ok(hubs)
    }

    fn webhook(
        &self,
        definition: Option<api::CustomAllocation>,
        stored: Option<&WebhookDefinition>,
    ) -> Result<Option<WebhookDefinition>, Error> {
        const FIELD: &str = "customAllocationDefinition.webhookUrl";
        let definition = definition.unwrap_or_default();
        let api_version = definition.api_version;
        if api_version
            .as_ref()
            .is_some_and(|text| text.len() > MAX_API_VERSION_BYTES)
        {
            let problem = format!("must have at most {MAX_API_VERSION_BYTES} bytes");
            return Err(Error::field(
                "customAllocationDefinition.apiVersion",
                problem,
            ));
        }
        let url = match (non_empty(definition.webhook_url), stored) {
            (None, None) => return Ok(None),
            (Some(url), Some(stored)) if url == stored.masked_url() => stored.url.clone(),
            _ if !self.may_set_webhook => {
                return Err(Error::not_permitted(
                    "customAllocationDefinition can only be changed by a policy with all permissions",
                ));
            }
            (None, Some(_)) => return Ok(None),
            (Some(url), _) => checked_url(&url).map_err(|problem| Error::field(FIELD, problem))?,
        };
        Ok(Some(WebhookDefinition { url, api_version }))
    }

    fn attestation(
        &self,
        id: &Id,
        attestation: Option<api::Attestation>,
        stored: Option<&Enrollment>,
    ) -> Result<Attestation, Error> {
        let stored = stored.map(|stored| &stored.attestation);
        let Some(attestation) = attestation else {
            return stored.cloned().map_or_else(|| keys(None, None), Ok);
        };
        let implied = if attestation.x509.is_some() {
            "x509"
        } else {
            "symmetricKey"
        };
        let kind = attestation.kind.as_deref().unwrap_or(implied);
        match kind.to_ascii_lowercase().as_str() {
            "symmetrickey" => keys(attestation.symmetric_key, stored),
            "x509" => self.x509(id, attestation.x509.unwrap_or_default(), stored),
            "tpm" => Err(Error::field(
                "attestation.type",
                "tpm is not supported: expected symmetricKey or x509",
            )),
            _ => Err(Error::field(
                "attestation.type",
                format!(
                    "unknown type {:?}: expected symmetricKey or x509",
                    excerpt(kind)
                ),
            )),
        }
    }

    fn x509(
        &self,
        id: &Id,
        x509: api::X509Attestation,
        stored: Option<&Attestation>,
    ) -> Result<Attestation, Error> {
        use EnrollmentKind::{Group, Individual};
        let client_pair = x509.client_certificates;
        let signing = x509.signing_certificates;
        match (self.kind, client_pair, signing, x509.ca_references) {
            (Individual, Some(pair), None, None) => self.client_certificates(id, pair, stored),
            (Group, None, Some(pair), None) => self.signing_certificates(pair, stored),
            (Group, None, None, Some(references)) => self.ca_references(references, stored),
            (Individual, ..) => Err(Error::field(
                "attestation.x509",
                "an individual enrollment must have clientCertificates, and nothing else",
            )),
            (Group, ..) => Err(Error::field(
                "attestation.x509",
                "a group must have either signingCertificates or caReferences",
            )),
        }
    }

    fn client_certificates(
        &self,
        id: &Id,
        pair: api::CertificatePair,
        stored: Option<&Attestation>,
    ) -> Result<Attestation, Error> {
        const FIELD: &str = "attestation.x509.clientCertificates";
        let known = stored.map(Attestation::certificates).unwrap_or_default();
        let list = CertificateRecord::parse_pair(FIELD, pair, &known)?;
        let full: Vec<Certificate> = list.iter().filter_map(|entry| entry.full.clone()).collect();
        for certificate in &full {
            let name = certificate.facts.common_name.as_deref().unwrap_or_default();
            if !id.matches(name) {
                let name = excerpt(name);
                let id = id.as_str();
                let problem =
                    format!("the common name is {name:?}; it must be the registration id {id:?}");
                return Err(Error::field(FIELD, problem));
            }
        }
        if full.len() == list.len() {
            return Ok(Attestation::ClientCertificates(full));
        }
        Ok(Attestation::ClientThumbprints(list))
    }

    fn signing_certificates(
        &self,
        pair: api::CertificatePair,
        stored: Option<&Attestation>,
    ) -> Result<Attestation, Error> {
        const FIELD: &str = "attestation.x509.signingCertificates";
        let mut known = stored.map(Attestation::certificates).unwrap_or_default();
        known.extend(self.authorities.values().map(CertificateRecord::from));
        let mut list = Vec::new();
        for entry in CertificateRecord::parse_pair(FIELD, pair, &known)? {
            let Some(certificate) = entry.full else {
                let problem = format!(
                    "{} is neither a CA of the hub nor a certificate of this group: `certificate` is required in addition to `info`",
                    entry.sha256
                );
                return Err(Error::field(FIELD, problem));
            };
            if !certificate.facts.is_authority {
                return Err(Error::field(
                    FIELD,
                    "must be root or intermediate CA certificates",
                ));
            }
            list.push(certificate);
        }
        Ok(Attestation::SigningCertificates(list))
    }

    /// Checks the names of CAs. A deleted CA is accepted if the stored group already names it, so that the group can
    /// still be disabled.
    fn ca_references(
        &self,
        references: api::CaReferences,
        stored: Option<&Attestation>,
    ) -> Result<Attestation, Error> {
        const FIELD: &str = "attestation.x509.caReferences";
        let names = [references.primary, references.secondary];
        let names: Vec<String> = names.into_iter().filter_map(non_empty).collect();
        if names.is_empty() {
            return Err(Error::field(FIELD, "primary is missing"));
        }
        for name in &names {
            if matches!(stored, Some(Attestation::Authorities(existing)) if existing.contains(name))
            {
                continue;
            }
            let found = self.edge.client().authority(name);
            found.map_err(|_| {
                Error::field(
                    FIELD,
                    format!("the hub has no CA named {:?}", excerpt(name)),
                )
            })?;
        }
        Ok(Attestation::Authorities(names))
    }
}

/// Treats an empty string as absent, as the SDKs do.
fn non_empty(text: Option<String>) -> Option<String> {
    text.filter(|text| !text.is_empty())
}

fn is_enabled(status: Option<String>) -> Result<bool, Error> {
    let Some(status) = non_empty(status) else {
        return Ok(true);
    };
    let parsed = roost_model::Status::parse(&status).ok_or_else(|| {
        let problem = format!(
            "unknown status {:?}: expected enabled or disabled",
            excerpt(&status)
        );
        Error::field("provisioningStatus", problem)
    })?;
    Ok(parsed == roost_model::Status::Enabled)
}

/// Returns the URL and API version of the webhook that registrations call.
fn active_webhook(enrollment: &Enrollment) -> Option<(&str, &str)> {
    let webhook = enrollment.webhook.as_ref()?;
    let version = webhook
        .api_version
        .as_deref()
        .unwrap_or(DEFAULT_API_VERSION);
    (enrollment.policy == AllocationPolicy::Custom).then_some((webhook.url.as_str(), version))
}

fn policy(name: Option<String>, has_webhook: bool) -> Result<AllocationPolicy, Error> {
    let Some(name) = non_empty(name) else {
        return Ok(if has_webhook {
            AllocationPolicy::Custom
        } else {
            AllocationPolicy::Hashed
        });
    };
    let mut all = AllocationPolicy::ALL.into_iter();
    match all.find(|policy| policy.name().eq_ignore_ascii_case(&name)) {
        Some(AllocationPolicy::Custom) if !has_webhook => Err(Error::field(
            "allocationPolicy",
            "custom needs customAllocationDefinition.webhookUrl",
        )),
        Some(policy) => Ok(policy),
        None => Err(Error::field(
            "allocationPolicy",
            format!(
                "unknown policy {:?}: expected hashed, geoLatency, static or custom",
                excerpt(&name)
            ),
        )),
    }
}

fn information(
    object: Option<serde_json::Map<String, serde_json::Value>>,
) -> Result<Option<String>, Error> {
    let text = object.map(|object| serde_json::Value::Object(object).to_string());
    if text
        .as_ref()
        .is_some_and(|text| text.len() > MAX_INFORMATION_BYTES)
    {
        let problem = format!("must have at most {MAX_INFORMATION_BYTES} bytes");
        return Err(Error::field("optionalDeviceInformation", problem));
    }
    Ok(text)
}

fn checked_url(text: &str) -> Result<String, String> {
    if text.len() > MAX_URL_BYTES {
        return Err(format!("must have at most {MAX_URL_BYTES} bytes"));
    }
    let url = url::Url::parse(text).map_err(|error| error.to_string())?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err("must begin with https:// or http://".to_owned());
    }
    if url.query() == Some("****") || url.password() == Some("****") {
        return Err("the URL is partly masked as ****: the whole URL is required".to_owned());
    }
    // The parser ignores stray whitespace, which must not be stored.
    let has_whitespace = text.contains(|c: char| c.is_whitespace() || c.is_control());
    Ok(if has_whitespace {
        url.into()
    } else {
        text.to_owned()
    })
}

fn keys(
    keys: Option<api::SymmetricKeyAttestation>,
    stored: Option<&Attestation>,
) -> Result<Attestation, Error> {
    let keys = keys.unwrap_or_default();
    let stored = match stored {
        Some(Attestation::Keys(keys)) => Some(keys),
        _ => None,
    };
    let key =
        |name: &str, text: Option<String>, stored: Option<&SymmetricKey>| match non_empty(text) {
            Some(text) => SymmetricKey::from_base64(&text)
                .map_err(|error| Error::field(&format!("attestation.symmetricKey.{name}"), error)),
            None => Ok(stored.cloned().unwrap_or_else(random::key)),
        };
    Ok(Attestation::Keys(SymmetricKeys {
        primary: key(
            "primaryKey",
            keys.primary_key,
            stored.map(|keys| &keys.primary),
        )?,
        secondary: key(
            "secondaryKey",
            keys.secondary_key,
            stored.map(|keys| &keys.secondary),
        )?,
    }))
}
