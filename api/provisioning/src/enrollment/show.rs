//! An enrollment as a document of the service API.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use roost_admin::provisioning as api;
use roost_edge::Edge;
use roost_model::Patch;
use roost_model::x509::thumbprints;
use serde_json::{Map, Value};

use super::{Attestation, Certificate, Enrollment, EnrollmentKind, InitialTwin};

/// The parts of an enrollment that a reader may see.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Detail {
    /// Keys and whole certificates.
    pub(crate) credentials: bool,
    pub(crate) twin: bool,
    /// The query of the webhook's URL.
    pub(crate) whole_url: bool,
}

impl Enrollment {
    pub(crate) fn show(&self, own: &Edge, detail: Detail) -> api::Enrollment {
        let id = |kind| (self.kind == kind).then(|| self.id.as_str().to_owned());
        let information = self.device_information.as_deref();
        api::Enrollment {
            registration_id: id(EnrollmentKind::Individual),
            enrollment_group_id: id(EnrollmentKind::Group),
            device_id: self.device_id.as_ref().map(ToString::to_string),
            attestation: Some(self.attestation.show(detail.credentials)),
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
            iot_hubs: Some(self.hubs.iter().map(|hub| hub.name(own)).collect()),
            iot_hub_host_name: self.only_hub.as_ref().map(|hub| hub.name(own)),
            custom_allocation_definition: self.webhook.as_ref().map(|webhook| {
                api::CustomAllocation {
                    webhook_url: Some(if detail.whole_url {
                        webhook.url.clone()
                    } else {
                        webhook.masked_url()
                    }),
                    api_version: webhook.api_version.clone(),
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
    pub(crate) fn show(&self, with_credentials: bool) -> api::Attestation {
        let pair = |certificates: &[Certificate]| {
            let mut shown = certificates.iter().map(|one| one.show(with_credentials));
            Some(api::CertificatePair {
                primary: shown.next(),
                secondary: shown.next(),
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
            Attestation::ClientCertificates(list) => x509.client_certificates = pair(list),
            Attestation::SigningCertificates(list) => x509.signing_certificates = pair(list),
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

impl Certificate {
    fn show(&self, is_whole: bool) -> api::EnrolledCertificate {
        let [sha1, sha256] = thumbprints(&self.der);
        api::EnrolledCertificate {
            certificate: is_whole.then(|| STANDARD.encode(&self.der)),
            info: Some(api::CertificateInfo {
                subject_name: Some(self.facts.subject.clone()),
                sha1_thumbprint: Some(sha1),
                sha256_thumbprint: Some(sha256),
                issuer_name: Some(self.facts.issuer.clone()),
                not_before_utc: Some(self.facts.not_before.to_iso()),
                not_after_utc: Some(self.facts.not_after.to_iso()),
                serial_number: Some(self.facts.serial.clone()),
            }),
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
