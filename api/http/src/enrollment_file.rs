//! Reads the documents of an enrollment file, with the field checks of a registry import.

use roost_admin::provisioning::{Attestation, Enrollment, X509Attestation};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::json::UnknownFields;

const DOCUMENT_NAME: &str = "the enrollment";
/// The fields of `EnrollmentIssuer`, in lower case.
const ISSUER_FIELDS: [&str; 4] = [
    "certificateauthorityname",
    "credentialpolicyname",
    "namespacename",
    "certificatepolicyname",
];

/// Parses one enrollment or group of a file. Field names may have any letter case.
///
/// # Errors
/// Returns a message that names the field, if it is malformed or repeated, or if the service API would ignore its value.
pub fn read_enrollment(text: &str) -> Result<Enrollment, String> {
    let mut enrollment: Enrollment = UnknownFields::Ignore
        .read(DOCUMENT_NAME, text)
        .map_err(|error| error.text().to_owned())?;
    enrollment.registration_state = None;
    if let Some(attestation) = &enrollment.attestation {
        check_attestation(attestation)?;
    }
    check_fields::<Enrollment>(text)?;
    enrollment.registration_id.take_if(|id| id.is_empty());
    enrollment.enrollment_group_id.take_if(|id| id.is_empty());
    match (&enrollment.registration_id, &enrollment.enrollment_group_id) {
        (None, None) => Err("registrationId or enrollmentGroupId is missing".to_owned()),
        (Some(device), Some(group)) => Err(format!(
            "registrationId is {device:?} and enrollmentGroupId is {group:?}: give only one, since a group does not list its devices"
        )),
        _ => Ok(enrollment),
    }
}

/// Fails with a message about the first field of `text` that would be ignored when parsing it as a `T`.
pub(crate) fn check_fields<T: DeserializeOwned>(text: &str) -> Result<(), String> {
    let mut content: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    remove_unused_fields(&mut content);
    remove_issuer_fields(&mut content);
    let stripped = content.to_string();
    drop(content);
    let read = UnknownFields::Refuse.read::<T>(DOCUMENT_NAME, &stripped);
    read.map(drop).map_err(|error| error.text().to_owned())
}

/// Refuses credentials that the attestation's type does not use.
fn check_attestation(attestation: &Attestation) -> Result<(), String> {
    let has_keys = attestation.symmetric_key.as_ref().is_some_and(|keys| {
        [&keys.primary_key, &keys.secondary_key]
            .into_iter()
            .flatten()
            .any(|key| !key.is_empty())
    });
    let has_certificates = attestation
        .x509
        .as_ref()
        .is_some_and(|x509| *x509 != X509Attestation::default());
    let kind = attestation.kind.as_deref().unwrap_or_default();
    let problem = if kind.eq_ignore_ascii_case("tpm") {
        "invalid attestation.type: tpm is not supported: expected symmetricKey or x509"
    } else if has_keys && has_certificates {
        "attestation has both symmetricKey and x509: give only one"
    } else if has_certificates && kind.eq_ignore_ascii_case("symmetricKey") {
        "attestation.type is symmetricKey; it must be x509 for the certificates in attestation.x509"
    } else {
        return Ok(());
    };
    Err(problem.to_owned())
}

/// Removes the fields that are parsed separately from an enrollment, or from those of a bulk operation.
fn remove_issuer_fields(value: &mut Value) {
    let Some(fields) = value.as_object_mut() else {
        return;
    };
    fields.retain(|name, _| !ISSUER_FIELDS.contains(&name.to_ascii_lowercase().as_str()));
    let lists = fields.values_mut().filter_map(Value::as_array_mut);
    lists.flatten().for_each(remove_issuer_fields);
}

/// Removes the redundant fields that Azure's tools print: read-only state, and empty fields of features that are not in
/// use.
fn remove_unused_fields(value: &mut Value) {
    if let Some(items) = value.as_array_mut() {
        items.iter_mut().for_each(remove_unused_fields);
    }
    let Some(fields) = value.as_object_mut() else {
        return;
    };
    fields.retain(|name, _| !name.eq_ignore_ascii_case("registrationState"));
    fields.values_mut().for_each(remove_unused_fields);
    fields.retain(|_, value| match value {
        Value::Null => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => true,
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(fields: &str) -> Result<Enrollment, String> {
        read_enrollment(&format!(r#"{{"registrationId":"a",{fields}}}"#))
    }

    #[test]
    fn fields_are_read_in_any_letter_case() {
        let enrollment = read(r#""ProvisioningStatus":"disabled","deviceID":"b""#).unwrap();
        assert_eq!(enrollment.provisioning_status.as_deref(), Some("disabled"));
        assert_eq!(enrollment.device_id.as_deref(), Some("b"));
    }

    #[test]
    fn a_bulk_operation_is_checked_like_its_enrollments() {
        let check = check_fields::<roost_admin::provisioning::BulkEnrollmentOperation>;
        check(r#"{"enrollments":[{"trustBundleId":null,"registrationState":{"x":1}}]}"#).unwrap();
        check(r#"{"enrollments":[{"CredentialPolicyName":"ca"}]}"#).unwrap();
        let message = check(r#"{"enrollments":[{"status":"disabled"}]}"#).unwrap_err();
        assert!(message.contains("`enrollments[0].status`"), "{message}");
    }

    #[test]
    fn empty_and_read_only_fields_are_accepted() {
        for fields in [
            r#""attestation":{"type":"symmetricKey","tpm":null,"x509":null}"#,
            r#""trustBundleId":null,"additionalProperties":{},"etag":"x""#,
            r#""registrationState":{"status":"assigned","x509":{"enrollmentGroupId":"g"}}"#,
            r#""attestation":{"x509":{"clientCertificates":{"primary":{"info":{"version":3}}}}}"#,
        ] {
            read(fields).unwrap();
        }
        let twin = read(r#""initialTwin":{"tags":{"note":""}}"#)
            .unwrap()
            .initial_twin;
        assert_eq!(twin.unwrap().tags.unwrap()["note"], "");
    }

    #[test]
    fn a_field_that_would_be_ignored_is_refused_and_named() {
        for (fields, expected) in [
            (r#""status":"disabled""#, "`provisioningStatus`"),
            (r#""iotEdge":true"#, "`capabilities.iotEdge`"),
            (
                r#""initialTwin":{"desired":{"a":1}}"#,
                "`initialTwin.desired`",
            ),
            (
                r#""initialTwin":{"properties":{"reported":{"a":1}}}"#,
                "properties.reported",
            ),
            (
                r#""attestation":{"primaryKey":"a"}"#,
                "`attestation.primaryKey`",
            ),
            (r#""attestation":{"type":"tpm"}"#, "tpm is not supported"),
            (
                r#""attestation":{"symmetricKey":{"primaryKey":"a"},"x509":{"caReferences":{}}}"#,
                "both",
            ),
            (
                r#""attestation":{"type":"symmetricKey","x509":{"caReferences":{}}}"#,
                "must be x509",
            ),
            (
                r#""capabilities":{"iotEdge":"maybe"}"#,
                "`capabilities.iotEdge`",
            ),
            (r#""registrationID":"b""#, "more than once"),
            (r#""enrollmentGroupId":"g""#, "give only one"),
        ] {
            let message = read(fields).unwrap_err();
            assert!(message.contains(expected), "{fields}: {message}");
        }
    }
}
