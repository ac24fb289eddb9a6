//! Completes an enrollment of a file with the stored values of the fields that it omits.

use anyhow::bail;
use roost_admin::issuance::EnrollmentIssuer;
use roost_admin::provisioning::{
    Attestation, CertificatePair, CustomAllocation, Enrollment, InitialProperties, InitialTwin,
};
use serde_json::Value;

use crate::service::EnrollmentDocument;

/// An enrollment as a file gives it.
#[derive(Debug, Clone)]
pub(super) struct Given {
    pub(super) enrollment: Enrollment,
    issuer: EnrollmentIssuer,
    /// The same as JSON, in which null differs from an absent field.
    document: Value,
}

impl Given {
    pub(super) fn new(enrollment: Enrollment, text: &str) -> anyhow::Result<Self> {
        let document: Value = serde_json::from_str(text).unwrap_or_default();
        let string = |name: &str| -> anyhow::Result<Option<String>> {
            match field(&document, name) {
                None | Some(Value::Null) => Ok(None),
                Some(Value::String(text)) => Ok(Some(text.clone())),
                Some(_) => bail!("{name} must be a string"),
            }
        };
        let issuer = EnrollmentIssuer {
            // The hub refuses an unknown CA in this field, but may ignore one in the preview's.
            certificate_authority_name: string("certificateAuthorityName")?
                .or(string("credentialPolicyName")?),
            credential_policy_name: string("credentialPolicyName")?,
            namespace_name: string("namespaceName")?,
            certificate_policy_name: string("certificatePolicyName")?,
        };
        Ok(Self {
            enrollment,
            issuer,
            document,
        })
    }

    /// Returns the document that creates the enrollment.
    pub(super) fn to_document(&self) -> EnrollmentDocument {
        EnrollmentDocument {
            enrollment: self.enrollment.clone(),
            issuer: self.issuer.clone(),
        }
    }

    /// Returns the document that replaces `stored`, with its entity tag. The hub itself keeps omitted keys.
    pub(super) fn merged_with(&self, stored: EnrollmentDocument) -> EnrollmentDocument {
        EnrollmentDocument {
            enrollment: self.merge_enrollment(stored.enrollment),
            issuer: self.merge_issuer(stored.issuer),
        }
    }

    fn merge_issuer(&self, stored: EnrollmentIssuer) -> EnrollmentIssuer {
        // Only an empty string removes a field.
        let merge = |name: &str, given: Option<String>, stored: Option<String>| {
            let removal = stored.is_some().then(String::new);
            self.keep(&[name], given, stored).or(removal)
        };
        let mut issuer = self.issuer.clone();
        // Either of two fields names the CA.
        if issuer.credential_policy_name.is_none() {
            let name = if self.is_null(&["credentialPolicyName"]) {
                "credentialPolicyName"
            } else {
                "certificateAuthorityName"
            };
            issuer.certificate_authority_name = merge(
                name,
                issuer.certificate_authority_name,
                stored.certificate_authority_name,
            );
        }
        issuer.namespace_name = merge(
            "namespaceName",
            issuer.namespace_name,
            stored.namespace_name,
        );
        issuer.certificate_policy_name = merge(
            "certificatePolicyName",
            issuer.certificate_policy_name,
            stored.certificate_policy_name,
        );
        issuer
    }

    fn merge_enrollment(&self, stored: Enrollment) -> Enrollment {
        let given = self.enrollment.clone();
        let had_webhook = stored.custom_allocation_definition.is_some();
        let webhook = self.webhook(stored.custom_allocation_definition);
        let has_webhook = webhook.as_ref().is_some_and(|webhook| {
            webhook
                .webhook_url
                .as_ref()
                .is_some_and(|url| !url.is_empty())
        });
        // Without a policy, the hub chooses the one that fits a webhook that was added or removed.
        let policy = stored
            .allocation_policy
            .filter(|policy| had_webhook == has_webhook || (had_webhook && policy != "custom"));
        let mut reprovision = given.reprovision_policy.unwrap_or_default();
        let before = stored.reprovision_policy.unwrap_or_default();
        reprovision.update_hub_assignment = reprovision
            .update_hub_assignment
            .or(before.update_hub_assignment);
        reprovision.migrate_device_data = reprovision
            .migrate_device_data
            .or(before.migrate_device_data);
        let non_empty = |text: Option<String>| text.filter(|text| !text.is_empty());
        Enrollment {
            device_id: self.keep(&["deviceId"], given.device_id, stored.device_id),
            attestation: given
                .attestation
                .map(|given| self.attestation(given, stored.attestation)),
            provisioning_status: non_empty(given.provisioning_status)
                .or(stored.provisioning_status),
            initial_twin: Some(self.twin(stored.initial_twin.unwrap_or_default())),
            capabilities: given
                .capabilities
                .filter(|given| given.iot_edge.is_some())
                .or(stored.capabilities),
            allocation_policy: non_empty(given.allocation_policy).or(policy),
            iot_hubs: self.keep(&["iotHubs"], given.iot_hubs, stored.iot_hubs),
            iot_hub_host_name: self.keep(
                &["iotHubHostName"],
                given.iot_hub_host_name,
                stored.iot_hub_host_name,
            ),
            custom_allocation_definition: webhook,
            reprovision_policy: Some(reprovision),
            optional_device_information: self.keep(
                &["optionalDeviceInformation"],
                given.optional_device_information,
                stored.optional_device_information,
            ),
            etag: stored.etag,
            ..given
        }
    }

    fn twin(&self, stored: InitialTwin) -> InitialTwin {
        let given = self.enrollment.initial_twin.clone().unwrap_or_default();
        let desired = |properties: Option<InitialProperties>| properties?.desired;
        InitialTwin {
            tags: self.keep(&["initialTwin", "tags"], given.tags, stored.tags),
            properties: Some(InitialProperties {
                desired: self.keep(
                    &["initialTwin", "properties", "desired"],
                    desired(given.properties),
                    desired(stored.properties),
                ),
            }),
        }
    }

    /// The stored URL is masked. The hub recognizes it, and keeps the whole one.
    fn webhook(&self, stored: Option<CustomAllocation>) -> Option<CustomAllocation> {
        const FIELD: &str = "customAllocationDefinition";
        let given = self.enrollment.custom_allocation_definition.clone();
        let (given, stored) = (given.unwrap_or_default(), stored.unwrap_or_default());
        let url = self.keep(
            &[FIELD, "webhookUrl"],
            given.webhook_url,
            stored.webhook_url,
        )?;
        Some(CustomAllocation {
            webhook_url: Some(url),
            api_version: self.keep(
                &[FIELD, "apiVersion"],
                given.api_version,
                stored.api_version,
            ),
        })
    }

    /// Keeps the other certificate or CA of a pair of which the file gives one.
    fn attestation(&self, mut given: Attestation, stored: Option<Attestation>) -> Attestation {
        let (Some(new), Some(old)) = (&mut given.x509, stored.and_then(|stored| stored.x509))
        else {
            return given;
        };
        let path = |pair, side| ["attestation", "x509", pair, side];
        let keep_pair = |name, new: &mut Option<CertificatePair>, old: Option<CertificatePair>| {
            if let (Some(new), Some(old)) = (new, old) {
                new.primary = self.keep(&path(name, "primary"), new.primary.take(), old.primary);
                new.secondary = self.keep(
                    &path(name, "secondary"),
                    new.secondary.take(),
                    old.secondary,
                );
            }
        };
        keep_pair(
            "clientCertificates",
            &mut new.client_certificates,
            old.client_certificates,
        );
        keep_pair(
            "signingCertificates",
            &mut new.signing_certificates,
            old.signing_certificates,
        );
        if let (Some(new), Some(old)) = (&mut new.ca_references, old.ca_references) {
            let name = "caReferences";
            new.primary = self.keep(&path(name, "primary"), new.primary.take(), old.primary);
            new.secondary = self.keep(
                &path(name, "secondary"),
                new.secondary.take(),
                old.secondary,
            );
        }
        given
    }

    /// Returns the value of a field that an enrollment may lack.
    fn keep<T>(&self, path: &[&str], given: Option<T>, stored: Option<T>) -> Option<T> {
        // An export omits the fields that the enrollment does not have.
        let is_exported = self.enrollment.created_date_time_utc.is_some();
        given.or(stored.filter(|_| !is_exported && !self.is_null(path)))
    }

    /// Returns whether the field at `path`, or an object that contains it, is null.
    fn is_null(&self, path: &[&str]) -> bool {
        let mut value = &self.document;
        for name in path {
            match field(value, name) {
                Some(Value::Null) => return true,
                Some(inner) => value = inner,
                None => break,
            }
        }
        false
    }
}

/// Looks a field up in any letter case.
fn field<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let mut fields = object.as_object()?.iter();
    fields.find_map(|(key, value)| key.eq_ignore_ascii_case(name).then_some(value))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn stored() -> Value {
        let certificate = |name| json!({"info": {"sha256Thumbprint": name}});
        let pair = json!({"primary": certificate("A"), "secondary": certificate("B")});
        json!({
            "registrationId": "a", "deviceId": "pump", "provisioningStatus": "disabled", "etag": "1",
            "attestation": {"type": "x509", "x509": {"clientCertificates": pair}},
            "initialTwin": {"tags": {"t": 1}, "properties": {"desired": {"d": 1}}},
            "capabilities": {"iotEdge": true}, "allocationPolicy": "custom", "iotHubs": ["hub"],
            "customAllocationDefinition": {"webhookUrl": "https://example.com/?****", "apiVersion": "1"},
            "reprovisionPolicy": {"updateHubAssignment": false, "migrateDeviceData": false},
            "optionalDeviceInformation": {"o": 1}, "certificateAuthorityName": "fleet",
        })
    }

    fn merge(mut line: Value) -> Value {
        line["registrationId"] = "a".into();
        let text = line.to_string();
        let given = Given::new(roost_http::read_enrollment(&text).unwrap(), &text).unwrap();
        json!(given.merged_with(serde_json::from_value(stored()).unwrap()))
    }

    #[test]
    fn omitted_fields_keep_their_stored_values() {
        let mut expected = stored();
        expected.as_object_mut().unwrap().remove("attestation");
        assert_eq!(merge(json!({})), expected);
        let empty =
            json!({"provisioningStatus": "", "capabilities": {}, "reprovisionPolicy": null});
        assert_eq!(merge(empty), expected);

        let pair = json!({"secondary": {"info": {"sha256Thumbprint": "C"}}});
        let merged = merge(json!({
            "initialTwin": {"tags": {"u": 2}}, "attestation": {"x509": {"clientCertificates": pair}},
        }));
        let twin = json!({"tags": {"u": 2}, "properties": {"desired": {"d": 1}}});
        assert_eq!(merged["initialTwin"], twin);
        let pair = &merged["attestation"]["x509"]["clientCertificates"];
        assert_eq!(pair["primary"]["info"]["sha256Thumbprint"], "A");
        assert_eq!(pair["secondary"]["info"]["sha256Thumbprint"], "C");
    }

    #[test]
    fn the_issuing_ca_is_replaced_or_removed_under_either_name() {
        for name in ["certificateAuthorityName", "credentialPolicyName"] {
            let replaced = merge(json!({name: "next"}));
            assert_eq!(replaced[name], "next");
            assert_ne!(replaced["certificateAuthorityName"], "fleet");
            assert_eq!(merge(json!({name: null}))["certificateAuthorityName"], "");
        }
    }

    #[test]
    fn null_and_an_export_remove_optional_fields() {
        for line in [
            json!({"DeviceID": null, "initialTwin": null, "customAllocationDefinition": null}),
            json!({"createdDateTimeUtc": "2026-01-01T00:00:00Z"}),
        ] {
            let merged = merge(line);
            for field in ["deviceId", "customAllocationDefinition", "allocationPolicy"] {
                assert_eq!(merged[field], Value::Null, "{field}");
            }
            assert_eq!(merged["initialTwin"], json!({"properties": {}}));
            assert_eq!(merged["provisioningStatus"], "disabled");
        }
    }
}
