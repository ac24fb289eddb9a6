//! Checks the chain of an issuing CA that an external CA has signed.
//!
//! The hub trusts the issuing CA itself, so a fault in its issuers matters only to other programs that verify devices'
//! certificates. Such faults are warnings.

use roost_model::{CertificateFacts, Timestamp};
use x509_parser::certificate::X509Certificate;
use x509_parser::error::X509Error;
use x509_parser::objects::{oid_registry, oid2abbrev};
use x509_parser::parse_x509_certificate;

use super::MAX_SENT_CERTIFICATES;

/// Checks that each certificate is signed by the next one. If the hub lacks the algorithm, such as ECDSA on P-521,
/// only their names are compared.
pub(crate) fn check_chain_order(chain: &[Vec<u8>]) -> Result<(), String> {
    let mut previous: Option<X509Certificate<'_>> = None;
    for (index, der) in chain.iter().enumerate() {
        let issuer =
            parse(der).ok_or_else(|| format!("certificate {} cannot be read", index + 1))?;
        if let Some(signed) = previous.filter(|it| it.public_key().raw != issuer.public_key().raw) {
            let has_name = signed.issuer().as_raw() == issuer.subject().as_raw();
            match signed.verify_signature(Some(issuer.public_key())) {
                Ok(()) => {}
                Err(X509Error::SignatureUnsupportedAlgorithm) if has_name => {}
                Err(_) if has_name => {
                    return Err(format!(
                        "certificate {index} names the one after it as its issuer, but is signed with another key, \
                         or with RSA below 2048 bits"
                    ));
                }
                Err(_) => {
                    return Err(format!(
                        "certificate {index} is not signed by the one after it, but by {}: list each issuer after \
                         what it has signed, and put the root last",
                        signed.issuer()
                    ));
                }
            }
        }
        previous = Some(issuer);
    }
    Ok(())
}

/// Returns the reasons why other programs would reject the certificates that are issued below `chain`.
pub(crate) fn chain_warnings(chain: &[Vec<u8>], now: Timestamp) -> Vec<String> {
    let mut warnings = Vec::new();
    for (below, der) in chain.iter().enumerate().skip(1) {
        let (Some(issuer), Ok(facts)) = (parse(der), CertificateFacts::read(der)) else {
            continue;
        };
        let constraints = issuer.basic_constraints().ok().flatten();
        let path_length = constraints.and_then(|it| it.value.path_len_constraint);
        let problems = [
            facts.check_validity(now).err().map(|it| it.to_string()),
            (!facts.is_authority).then(|| "it may not sign certificates".to_owned()),
            path_length
                .filter(|length| (*length as usize) < below)
                .map(|length| format!("its path length is {length}, and must be at least {below}")),
        ];
        warnings.extend(problems.into_iter().flatten().map(|problem| {
            format!(
                "programs that verify devices' certificates will reject the issuer {}: {problem}",
                facts.subject
            )
        }));
    }
    if chain.len() > MAX_SENT_CERTIFICATES {
        let text = "registrations and renewals over MQTT return only the first two certificates of this chain; \
                    EST's cacerts has all";
        warnings.push(text.to_owned());
    }
    warnings
}

/// Returns an attribute that a certificate's subject has twice. rcgen would keep only one in the issuer's name.
pub(super) fn repeated_attribute(der: &[u8]) -> Option<String> {
    let certificate = parse(der)?;
    let types = Vec::from_iter(
        certificate
            .subject()
            .iter_attributes()
            .map(|it| it.attr_type()),
    );
    let mut all = types.iter().enumerate();
    let (_, oid) = all.find(|(index, oid)| types[..*index].contains(oid))?;
    Some(oid2abbrev(oid, oid_registry()).map_or_else(|_| oid.to_id_string(), str::to_owned))
}

fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    parse_x509_certificate(der).ok().map(|(_, parsed)| parsed)
}
