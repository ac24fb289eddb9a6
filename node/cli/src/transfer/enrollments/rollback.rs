//! Finds the changes by which an imported enrollment could undo a revocation.

use roost_admin::provisioning::{Attestation, Enrollment};

/// Returns how `given` could undo a revocation of `stored`, whose keys or certificates are `credentials`.
pub(super) fn rollback(
    given: &Enrollment,
    stored: &Enrollment,
    credentials: &Attestation,
) -> Option<&'static str> {
    let has_status = |enrollment: &Enrollment, expected: &str| {
        let status = enrollment.provisioning_status.as_deref();
        status.is_some_and(|status| status.trim().eq_ignore_ascii_case(expected))
    };
    if has_status(given, "enabled") && has_status(stored, "disabled") {
        return Some("it is disabled, and the line would enable it");
    }
    let known = normalized(credentials);
    let mut new = given.attestation.iter().flat_map(normalized);
    new.any(|credential| !known.contains(&credential))
        .then_some("it has other credentials, and those of the line may have been revoked")
}

/// Returns the keys, the names of CAs, and the certificates in base64.
fn normalized(attestation: &Attestation) -> Vec<String> {
    let mut texts = Vec::new();
    if let Some(keys) = &attestation.symmetric_key {
        texts.extend(keys.primary_key.iter().chain(&keys.secondary_key));
    }
    if let Some(x509) = &attestation.x509 {
        for pair in x509
            .client_certificates
            .iter()
            .chain(&x509.signing_certificates)
        {
            let enrolled = pair.primary.iter().chain(&pair.secondary);
            texts.extend(enrolled.filter_map(|enrolled| enrolled.certificate.as_ref()));
        }
        if let Some(names) = &x509.ca_references {
            texts.extend(names.primary.iter().chain(&names.secondary));
        }
    }
    // The third part of PEM is its first certificate.
    let normalize = |text: &String| {
        String::from_iter(
            text.split("-----")
                .nth(2)
                .unwrap_or(text)
                .split_whitespace(),
        )
    };
    texts
        .into_iter()
        .map(normalize)
        .filter(|text| !text.is_empty())
        .collect()
}
