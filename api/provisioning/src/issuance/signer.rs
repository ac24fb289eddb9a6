//! Generates issuing CAs, and signs with their keys.

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData as _, SerialNumber,
    SubjectPublicKeyInfo,
};
use roost_edge::Edge;
use roost_model::document::Issuance;
use roost_model::issued::serial_number;
use roost_model::x509::is_within_authority;
use roost_model::{
    CertificateAuthority, CertificateChain, CertificateFacts, Timestamp, TrustStore,
};
use roost_service::prelude::*;
use time::OffsetDateTime;

use super::chain::repeated_attribute;
use super::error::IssueError;
use super::request::has_key;
use crate::error::Error;
use crate::id::excerpt;
use crate::random;

const DEFAULT_LIFETIME: Duration = Duration::from_secs(90 * 86_400);
/// The lifetime of a self-signed CA: 20 years.
const AUTHORITY_LIFETIME: Duration = Duration::from_secs(7305 * 86_400);
/// Certificates start this long ago, for peers with slow clocks.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(300);

/// An issuing CA with its certificate.
#[derive(Debug)]
pub(crate) struct Signer {
    pub(crate) authority: CertificateAuthority,
    pub(crate) issuance: Issuance,
}

impl Signer {
    /// Returns the hub's CA of this name, if it can sign now.
    pub(crate) fn open(hub: &Edge, name: &str) -> Result<Self, IssueError> {
        let Some((issuance, _)) = hub.client().document::<Issuance>(name)? else {
            let cause = format!(
                "the hub {} has no issuing CA named {:?}",
                hub.hub(),
                excerpt(name)
            );
            return Err(IssueError::Forbidden(cause));
        };
        let authority = hub.client().authority(name).ok();
        let Some(authority) = authority.filter(|authority| is_registered(&issuance, authority))
        else {
            return Err(IssueError::Forbidden(format!(
                "the CA {name} is pending: it has not been activated"
            )));
        };
        if let Err(error) = authority.facts.check_validity(hub.now()) {
            return Err(IssueError::Forbidden(format!(
                "the CA {name} is out of date: {error}"
            )));
        }
        Ok(Self {
            authority,
            issuance,
        })
    }

    /// Returns the CA that renews the certificates of the CA `name`: its successor if that can sign, or else itself.
    pub(crate) fn for_renewal(hub: &Edge, name: &str) -> Result<Self, IssueError> {
        match hub.client().successor_of(name)? {
            Some(successor) => Self::open(hub, &successor)
                .or_else(|error| Self::open(hub, name).map_err(|_| error)),
            None if !hub.client().is_foreign_authority(name) => Self::open(hub, name),
            None => Err(IssueError::Forbidden(format!(
                "no issuing CA renews the certificates of the CA {name}"
            ))),
        }
    }

    /// Returns the expiry of a certificate that is signed at `now`.
    pub(super) fn leaf_expiry(&self, now: Timestamp) -> Timestamp {
        let expiry = Timestamp::from_secs(now.saturating_add(self.issuance.lifetime).as_secs());
        expiry.min(self.authority.facts.not_after)
    }

    /// Signs a client certificate for `key`, a SubjectPublicKeyInfo. `issued_at` goes into the serial number.
    pub(super) fn sign(
        &self,
        name: &str,
        key: &[u8],
        issued_at: Timestamp,
        now: Timestamp,
    ) -> Result<Vec<u8>, rcgen::Error> {
        let mut params = parameters(name);
        set_validity(&mut params, now, self.leaf_expiry(now));
        params.serial_number = Some(SerialNumber::from(serial_number(issued_at, rand::random())));
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        let certificate = self.authority.certificate.as_slice();
        let issuer = Issuer::from_ca_cert_der(&certificate.into(), self.key()?)?;
        let signed = params.signed_by(&SubjectPublicKeyInfo::from_der(key)?, &issuer)?;
        Ok(signed.der().to_vec())
    }

    pub(super) fn has_signed(&self, certificate: &[u8]) -> bool {
        is_within_authority(certificate, &self.authority.certificate)
    }

    /// Checks that the hub would accept what this CA signs. An external CA may have added constraints that prevent it.
    pub(crate) fn check_usable(&self, now: Timestamp) -> Result<(), Error> {
        const NAME: &str = "device";
        let key = self
            .key()
            .map_err(Error::internal)?
            .subject_public_key_info();
        if !has_key(&self.authority.certificate, &key) {
            return Err(Error::field(
                "chain",
                "the first certificate has another key than the CA's signing request",
            ));
        }
        let unusable = |cause: String| {
            Error::field(
                "chain",
                format!("the hub cannot sign with this subject or these constraints: {cause}"),
            )
        };
        if let Some(attribute) = repeated_attribute(&self.authority.certificate) {
            return Err(unusable(format!(
                "the subject repeats the attribute {attribute}: have it signed with the subject of its request"
            )));
        }
        let leaf = self
            .sign(NAME, &key, now, now)
            .map_err(|error| unusable(error.to_string()))?;
        let chain = CertificateChain::from_der(vec![leaf]).map_err(Error::internal)?;
        let mut anchor = self.authority.clone();
        anchor.verified = true;
        let verified = TrustStore::new([&anchor]).verify(&chain, NAME, now);
        verified
            .map(drop)
            .map_err(|error| unusable(error.to_string()))
    }

    fn key(&self) -> Result<KeyPair, rcgen::Error> {
        KeyPair::try_from(self.issuance.key.as_slice())
    }
}

/// Returns whether `authority` is the trusted certificate of this key.
pub(crate) fn is_registered(issuance: &Issuance, authority: &CertificateAuthority) -> bool {
    authority.verified && issuance.chain.first() == Some(&authority.certificate)
}

/// Generates a CA's key, and either its signing request or a self-signed certificate.
pub(crate) fn generate_authority(
    name: &str,
    is_external: bool,
    now: Timestamp,
) -> Result<Issuance, rcgen::Error> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let mut params = parameters(name);
    // Revocations identify a CA by its subject, and a name may be used again.
    params
        .distinguished_name
        .push(DnType::OrganizationalUnitName, random::tracking_id());
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let (csr, chain) = if is_external {
        (Some(params.serialize_request(&key)?.pem()?), Vec::new())
    } else {
        set_validity(&mut params, now, now.saturating_add(AUTHORITY_LIFETIME));
        (None, vec![params.self_signed(&key)?.der().to_vec()])
    };
    Ok(Issuance {
        key: key.serialize_der(),
        csr,
        chain,
        lifetime: DEFAULT_LIFETIME,
        renews: Vec::new(),
    })
}

pub(super) fn parameters(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params
}

/// Returns when the hub signed a certificate. Its time of issue may be later, because that never goes back with the
/// clock.
pub(super) fn signed_at(certificate: &CertificateFacts) -> Timestamp {
    certificate.not_before.saturating_add(CLOCK_TOLERANCE)
}

fn set_validity(params: &mut CertificateParams, now: Timestamp, expiry: Timestamp) {
    let date = |at: Timestamp| OffsetDateTime::UNIX_EPOCH + Duration::from_secs(at.as_secs());
    params.not_before = date(now.saturating_sub(CLOCK_TOLERANCE));
    params.not_after = date(expiry);
}
