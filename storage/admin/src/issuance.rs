//! The documents of issuing CAs, and of the certificates that they sign.

use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

/// The first version of the provisioning API whose enrollments can name a CA.
const FIRST_API_VERSION: &str = "2025-07-01";

/// Creates or changes an issuing CA. An omitted field keeps its value.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IssuanceChange {
    /// The lifetime of a device's certificate, from 1 minute to 10 years; `90d` by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lifetime: Option<String>,
    /// The other CAs whose certificates this one renews.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renews: Option<Vec<String>>,
    /// Whether an external CA signs this one, which is self-signed otherwise. It cannot be changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub external: Option<bool>,
}

/// A CA whose key the hub holds.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct Issuance {
    pub name: String,
    pub lifetime: String,
    pub renews: Vec<String>,
    pub external: bool,
    pub state: IssuanceState,
    /// The request for the external CA to sign, in PEM.
    pub csr: Option<String>,
    /// The CA's certificate and then its issuers, in PEM.
    pub chain: Option<String>,
    /// The expiry of the CA's certificate.
    pub expiry: Option<String>,
    pub etag: String,
    /// Problems that do not keep the CA from signing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A `pending` CA has no registered certificate, and signs nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum IssuanceState {
    Pending,
    Active,
}

/// A certificate that the hub has issued.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct IssuedCertificate {
    pub device_id: String,
    pub ca: String,
    /// In hexadecimal.
    pub serial_number: String,
    pub issued: String,
    pub expiry: String,
    /// `registration`, `mqtt` or `est`.
    pub protocol: String,
    pub revoked: bool,
}

/// A page of certificates. It may be empty even if more follow.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct IssuedCertificatePage {
    pub certificates: Vec<IssuedCertificate>,
    /// The value of `after` for the next page, if there may be one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The fields of an enrollment that name its issuing CA.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EnrollmentIssuer {
    /// The CA that signs the requests of the enrollment's devices, in the hub that they are assigned to.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(default, deserialize_with = "null_as_empty")]
    pub certificate_authority_name: Option<String>,
    /// The same name, for API version `2025-07-01-preview`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credential_policy_name: Option<String>,
    /// Stored and returned, without any effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace_name: Option<String>,
    /// Stored and returned, without any effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_policy_name: Option<String>,
}

impl EnrollmentIssuer {
    /// Returns whether a request with these fields replaces the stored ones. An older client does not know them, so it
    /// does not clear them by omission.
    pub fn replaces_stored(&self, api_version: &str) -> bool {
        let is_date = api_version.starts_with(|first: char| first.is_ascii_digit());
        (is_date && api_version >= FIRST_API_VERSION) || *self != Self::default()
    }
}

/// Reads null as an empty name, which clears the CA even if the request repeats it in the other field.
fn null_as_empty<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let name = Option::<String>::deserialize(deserializer)?;
    Ok(Some(name.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_null_ca_differs_from_an_omitted_one() {
        for (text, expected) in [
            (r#"{"certificateAuthorityName": null}"#, Some("")),
            (r#"{"credentialPolicyName": "a"}"#, None),
        ] {
            let fields: EnrollmentIssuer = serde_json::from_str(text).unwrap();
            assert_eq!(fields.certificate_authority_name.as_deref(), expected);
        }
    }

    #[test]
    fn only_a_client_that_knows_the_fields_clears_them_by_omission() {
        let versions = ["", "2021-10-01", "2025-07-01-preview", "2026-11-01"];
        let clears = versions.map(|version| EnrollmentIssuer::default().replaces_stored(version));
        assert_eq!(clears, [false, false, true, true]);
    }
}
