//! Converts an enrollment to a service API document.

use roost_admin::provisioning as api;
use roost_edge::Edge;
use roost_model::Patch;
use serde_json::{Map, Value, json};

use super::{Attestation, CertificateRecord, Enrollment, EnrollmentKind, InitialTwin};

/// The `apiVersion` of a webhook that was defined without one. The SDKs for C# and Python require the field.
pub(super) const DEFAULT_API_VERSION: &str = "2021-10-01";

/// The parts of an enrollment that a reader may see.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Detail {
    /// Whether keys and full certificates are shown.
    pub(crate) credentials: bool,
    pub(crate) twin: bool,
    /// Whether the webhook's URL is shown with its query and password.
    pub(crate) full_url: bool,
}

impl Enrollment {
    /// Returns the JSON of an [`api::Enrollment`], with the [attestation's](Attestation::show) additions.
    pub(crate) fn show(&self, own_hub: &Edge, detail: Detail) -> Value {
        let mut document = json!(self.without_attestation(own_hub, detail));
        document["attestation"] = self.attestation.show(detail.credentials);
        if let Some(issuer) = &self.issuer.0
            && let Value::Object(fields) = json!(issuer.show())
            && let Value::Object(document) = &mut document
        {
            document.extend(fields);
        }
        document
    }

    fn without_attestation(&self, own_hub: &Edge, detail: Detail) -> api::Enrollment {
        let id = |kind| (self.kind == kind).then(|| self.id.as_str().to_owned());
        let information = self.device_information.as_deref();
        api::Enrollment {
            registration_id: id(EnrollmentKind::Individual),
            enrollment_group_id: id(EnrollmentKind::Group),
            device_id: self.device_id.as_ref().map(ToString::to_string),
            attestation: None,
            provisioning_status: Some(
                if self.is_enabled {
                    "enabled"
                } else {
                    "disabled"
                }
                .into(),
            ),
            initial_twin: (detail.twin && !self.twin.is_empty()).then(|| self.twin.show()),
            capabilities: Some(api::EnrollmentCapabilities {
                iot_edge: Some(self.iot_edge),
            }),
            allocation_policy: Some(self.policy.name().to_owned()),
            iot_hubs: Some(self.hubs.iter().map(|hub| hub.name(own_hub)).collect()),
            iot_hub_host_name: self.only_hub.as_ref().map(|hub| hub.name(own_hub)),
            custom_allocation_definition: self.webhook.as_ref().map(|webhook| {
                api::CustomAllocation {
                    webhook_url: Some(if detail.full_url {
                        webhook.url.clone()
                    } else {
                        webhook.masked_url()
                    }),
                    api_version: Some(
                        webhook
                            .api_version
                            .as_deref()
                            .unwrap_or(DEFAULT_API_VERSION)
                            .to_owned(),
                    ),
                }
            }),
            reprovision_policy: Some(api::ReprovisionPolicy {
                update_hub_assignment: Some(self.may_change_hub),
                migrate_device_data: Some(self.migrates_data),
            }),
            optional_device_information: information
                .and_then(|text| serde_json::from_str(text).ok()),
            registration_state: None,
            etag: Some(self.etag().to_string()),
            created_date_time_utc: Some(self.created_at.to_iso()),
            last_updated_date_time_utc: Some(self.updated_at.to_iso()),
        }
    }
}

impl Attestation {
    /// Returns the JSON of an [`api::Attestation`], with the `info.version` of each certificate. The SDKs require that
    /// field, and adding it to the public type would be a breaking change.
    pub(crate) fn show(&self, with_credentials: bool) -> Value {
        let certificates = self.certificates();
        let mut document = json!(self.document(&certificates, with_credentials));
        let pair = match self {
            Attestation::SigningCertificates(_) => "signingCertificates",
            _ => "clientCertificates",
        };
        for (name, certificate) in ["primary", "secondary"].into_iter().zip(&certificates) {
            document["x509"][pair][name]["info"]["version"] = certificate.version().into();
        }
        document
    }

    fn document(
        &self,
        certificates: &[CertificateRecord],
        with_credentials: bool,
    ) -> api::Attestation {
        let pair = || {
            let mut documents = certificates
                .iter()
                .map(|certificate| certificate.show(with_credentials));
            Some(api::CertificatePair {
                primary: documents.next(),
                secondary: documents.next(),
            })
        };
        let mut x509 = api::X509Attestation::default();
        match self {
            Attestation::Keys(keys) => {
                return api::Attestation {
                    kind: Some("symmetricKey".to_owned()),
                    symmetric_key: Some(api::SymmetricKeyAttestation {
                        primary_key: with_credentials.then(|| keys.primary.to_base64()),
                        secondary_key: with_credentials.then(|| keys.secondary.to_base64()),
                    }),
                    x509: None,
                };
            }
            Attestation::ClientCertificates(_) | Attestation::ClientThumbprints(_) => {
                x509.client_certificates = pair()
            }
            Attestation::SigningCertificates(_) => x509.signing_certificates = pair(),
            Attestation::Authorities(names) => {
                x509.ca_references = Some(api::CaReferences {
                    primary: names.first().cloned(),
                    secondary: names.get(1).cloned(),
                });
            }
        }
        api::Attestation {
            kind: Some("x509".to_owned()),
            symmetric_key: None,
            x509: Some(x509),
        }
    }
}

impl InitialTwin {
    fn show(&self) -> api::InitialTwin {
        let section = |patch: &Option<Patch>| match patch.as_ref().map(serde_json::to_value) {
            Some(Ok(Value::Object(section))) => Some(section),
            _ => Some(Map::new()),
        };
        api::InitialTwin {
            tags: section(&self.tags),
            properties: Some(api::InitialProperties {
                desired: section(&self.desired),
            }),
        }
    }
}
