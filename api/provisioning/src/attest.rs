//! Finds the enrollment that a device's credential belongs to.
//!
//! An individual enrollment takes precedence over all groups. Without one, a token is tried against the groups with
//! keys, and a certificate belongs to the group whose CA is nearest to the leaf in the certificate's chain.

use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_edge::Credential;
use roost_model::x509::thumbprints;
use roost_model::{
    Authentication, CertificateAuthority, CertificateChain, CertificateError, CertificateFacts,
    DeviceId, KeyFingerprint, SasToken, SymmetricKey, SymmetricKeys, Thumbprints, Timestamp,
    TrustStore, codec,
};

use crate::catalog::Catalog;
use crate::enrollment::{Attestation, Certificate, Enrollment};
use crate::error::Error;
use crate::id::{Id, excerpt};

/// A device whose credential matches an enrollment.
#[derive(Debug)]
pub(crate) struct Attested {
    pub(crate) enrollment: Arc<Enrollment>,
    pub(crate) proof: Proof,
    /// The device's id in the registry.
    pub(crate) device: DeviceId,
}

/// A device's verified credential, from which its identity's authentication is derived.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Proof {
    Key {
        keys: SymmetricKeys,
        used: KeyFingerprint,
    },
    Certificate {
        chain: CertificateChain,
        /// The thumbprints of an individual enrollment's certificates; `None` for a group.
        enrolled: Option<Thumbprints>,
    },
}

/// Returns the key of a device in a group. The case of the id matters here.
///
/// Source: DPS documentation, "Symmetric key attestation", group enrollments.
pub fn derive_key(group_key: &SymmetricKey, registration_id: &str) -> SymmetricKey {
    group_key.sign(registration_id.as_bytes()).into()
}

/// The context for verifying one credential.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attester<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) scope: &'a str,
    pub(crate) id: &'a Id,
    pub(crate) now: Timestamp,
    /// How long a token is still accepted after its expiry.
    pub(crate) clock_skew: Duration,
}

impl Attester<'_> {
    /// Finds the enrollment that matches `credential`, trying `last_group` before other groups. Fails with 401002.
    pub(crate) fn attest(
        &self,
        credential: &Credential,
        individual: Option<Enrollment>,
        last_group: Option<&Id>,
    ) -> Result<Attested, Error> {
        let individual = individual.map(Arc::new);
        let found = match (credential, individual) {
            (Credential::Sas(token), individual) => self.by_token(token, individual, last_group),
            (Credential::Certificate(chain), individual) => self.by_certificate(chain, individual),
            (Credential::None, _) => Err("neither a token nor a certificate was given".to_owned()),
        };
        let (enrollment, proof, name) = found.map_err(Error::unauthorized)?;
        let device = match &enrollment.device_id {
            Some(device) => device.clone(),
            None if enrollment.group().is_some() => {
                DeviceId::parse(&name).map_err(Error::unauthorized)?
            }
            None => DeviceId::parse(enrollment.id.as_str()).map_err(Error::unauthorized)?,
        };
        Ok(Attested {
            enrollment,
            proof,
            device,
        })
    }

    fn by_token(
        &self,
        token: &str,
        individual: Option<Arc<Enrollment>>,
        last_group: Option<&Id>,
    ) -> Result<EnrollmentMatch, String> {
        let token = self.read_token(token)?;
        let name = self.id.as_str();
        let signed_by = |keys: SymmetricKeys| {
            let used = keys
                .both()
                .into_iter()
                .find(|key| token.verify(key))?
                .fingerprint();
            Some(Proof::Key { keys, used })
        };
        if let Some(enrollment) = individual {
            let Attestation::Keys(keys) = &enrollment.attestation else {
                return Err("the enrollment needs a certificate, and a token was given".to_owned());
            };
            let proof = signed_by(keys.clone())
                .ok_or("the token is signed with neither key of the enrollment")?;
            return Ok((enrollment, proof, name.to_owned()));
        }
        let groups = &self.catalog.groups;
        let last = last_group.and_then(|id| groups.get(&id.key()));
        let found = last.into_iter().chain(groups.values()).find_map(|group| {
            let Attestation::Keys(keys) = &group.attestation else {
                return None;
            };
            let proof = signed_by(SymmetricKeys {
                primary: derive_key(&keys.primary, name),
                secondary: derive_key(&keys.secondary, name),
            })?;
            Some((Arc::clone(group), proof, name.to_owned()))
        });
        found.ok_or_else(|| {
            "there is no enrollment of this id, and the token's key is derived from no group's key".to_owned()
        })
    }

    /// Parses a token and validates everything except its signature. Some clients write the whole resource in lower
    /// case.
    fn read_token(&self, text: &str) -> Result<SasToken, String> {
        let token = SasToken::parse(text).map_err(|error| error.to_string())?;
        let matches_resource = matches!(token.path(), [segment, _] if segment.eq_ignore_ascii_case("registrations"))
            && token.host().eq_ignore_ascii_case(self.scope)
            && self.id.matches(&token.id_at(1));
        if !matches_resource {
            let scope = self.scope;
            let id = self.id.as_str();
            return Err(format!(
                "the token's resource must be {scope}/registrations/{id}"
            ));
        }
        if let Some(name) = token.policy().filter(|name| *name != "registration") {
            return Err(format!(
                "the token's skn is {:?}; it must be \"registration\" or absent",
                excerpt(name)
            ));
        }
        if token.is_expired(self.now.saturating_sub(self.clock_skew)) {
            let at = token.expires_at();
            let now = self.now;
            return Err(format!(
                "the token expired at {at}; the hub's time is {now}. The setting access.token_clock_skew_seconds allows for slow clocks"
            ));
        }
        Ok(token)
    }

    fn by_certificate(
        &self,
        chain: &CertificateChain,
        individual: Option<Arc<Enrollment>>,
    ) -> Result<EnrollmentMatch, String> {
        let facts = CertificateFacts::read(chain.leaf()).map_err(|error| error.to_string())?;
        facts
            .check_validity(self.now)
            .map_err(|error| error.to_string())?;
        let name = facts.common_name.unwrap_or_default();
        if !self.id.matches(&name) {
            return Err(format!(
                "the certificate's common name is {:?}; it must be the registration id",
                excerpt(&name)
            ));
        }
        let (enrollment, enrolled) = match individual {
            Some(enrollment) => {
                let Some(list) = enrollment.attestation.client_thumbprints() else {
                    return Err(
                        "the enrollment needs a token, and a certificate was given".to_owned()
                    );
                };
                let presented = sha256(chain.leaf());
                if !list.contains(&presented) {
                    return Err(format!(
                        "the certificate {presented} is not one of the enrollment's"
                    ));
                }
                let mut all = list.into_iter();
                let enrolled = Thumbprints {
                    primary: all.next(),
                    secondary: all.next(),
                };
                (enrollment, Some(enrolled))
            }
            None => (self.nearest_group(chain, &name)?, None),
        };
        let chain = chain.clone();
        Ok((enrollment, Proof::Certificate { chain, enrolled }, name))
    }

    /// Returns the group whose CA is nearest to the leaf. The chain must reach a verified CA of the hub, and is also
    /// checked against the hub's revocation lists.
    fn nearest_group(
        &self,
        chain: &CertificateChain,
        name: &str,
    ) -> Result<Arc<Enrollment>, String> {
        let trusted = self.catalog.trust.verify(chain, name, self.now);
        trusted.map_err(|error| format!("there is no enrollment of this id, and {error}"))?;
        let all = std::iter::once(chain.leaf()).chain(chain.intermediates());
        let issuers: Vec<String> = all
            .filter_map(|der| Some(CertificateFacts::read(der).ok()?.issuer))
            .collect();
        let distance = |signer: &Certificate| {
            if !issuers.contains(&signer.facts.subject) {
                return None;
            }
            let mut anchor =
                CertificateAuthority::new("group", signer.der.clone(), self.now).ok()?;
            anchor.verified = true;
            let trusted = TrustStore::new([&anchor])
                .verify(chain, name, self.now)
                .ok()?;
            Some(trusted.grant.path.len())
        };
        let groups = self.catalog.groups.values();
        let distances = groups.filter_map(|group| {
            let nearest = self.catalog.signers(group).filter_map(distance).min()?;
            Some((nearest, group))
        });
        let nearest = distances.min_by_key(|(distance, _)| *distance);
        nearest.map(|(_, group)| Arc::clone(group)).ok_or_else(|| {
            "there is no enrollment of this id, and no group has a certificate of its chain"
                .to_owned()
        })
    }
}

/// An enrollment, the proof, and the registration id as written in the credential.
type EnrollmentMatch = (Arc<Enrollment>, Proof, String);

impl Proof {
    /// Returns the authentication of the identity. A device in a group uses CA authentication if the hub trusts its
    /// chain, so that revocation lists apply to it, unless `uses_thumbprints` is set.
    pub(crate) fn authentication(
        &self,
        device: &DeviceId,
        trust: &TrustStore,
        uses_thumbprints: bool,
        now: Timestamp,
    ) -> Authentication {
        match self {
            Proof::Key { keys, .. } => Authentication::Sas(keys.clone()),
            Proof::Certificate {
                enrolled: Some(enrolled),
                ..
            } => Authentication::SelfSigned(enrolled.clone()),
            Proof::Certificate { chain, .. } => match trust.verify(chain, device.as_str(), now) {
                Ok(_) if !uses_thumbprints => Authentication::CertificateAuthority,
                // A thumbprint would admit a certificate that the target hub has revoked.
                Err(CertificateError::Revoked(_)) => Authentication::CertificateAuthority,
                _ => Authentication::SelfSigned(Thumbprints {
                    primary: Some(sha256(chain.leaf())),
                    secondary: None,
                }),
            },
        }
    }

    /// Returns the fingerprint of the key or certificate that the device has presented.
    pub(crate) fn fingerprint(&self) -> Vec<u8> {
        match self {
            Proof::Key { used, .. } => codec::encode(1, used),
            Proof::Certificate { chain, .. } => sha256(chain.leaf()).into_bytes(),
        }
    }

    /// Like [`Proof::fingerprint`], for both the primary and the secondary credential.
    pub(crate) fn all_fingerprints(&self) -> Vec<Vec<u8>> {
        match self {
            Proof::Key { keys, .. } => keys
                .both()
                .map(|key| codec::encode(1, &key.fingerprint()))
                .to_vec(),
            Proof::Certificate {
                enrolled: Some(enrolled),
                ..
            } => {
                let both = enrolled.primary.iter().chain(&enrolled.secondary);
                both.map(|text| text.as_bytes().to_vec()).collect()
            }
            Proof::Certificate { .. } => vec![self.fingerprint()],
        }
    }

    /// Returns whether the device could already connect as an identity with this authentication.
    pub(crate) fn authenticates(
        &self,
        device: &DeviceId,
        authentication: &Authentication,
        trust: &TrustStore,
        now: Timestamp,
    ) -> bool {
        match (self, authentication) {
            (Proof::Key { used, .. }, Authentication::Sas(keys)) => keys.have(*used),
            (Proof::Certificate { chain, .. }, Authentication::SelfSigned(stored)) => {
                stored.check(chain.leaf(), now).is_ok()
            }
            (Proof::Certificate { chain, .. }, Authentication::CertificateAuthority) => {
                trust.verify(chain, device.as_str(), now).is_ok()
            }
            _ => false,
        }
    }
}

fn sha256(der: &[u8]) -> String {
    let [_, sha256] = thumbprints(der);
    sha256
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_key_is_derived_from_the_id_as_written() {
        let group = SymmetricKey::from_bytes((0..32).collect()).unwrap();
        let key = derive_key(&group, "Pump-7");
        assert_eq!(
            key.to_base64(),
            "NnBtXQ12qzhj2xeeTdWqgcgci58pcChEjJ+u34X8wzg="
        );
        assert_ne!(derive_key(&group, "pump-7"), key);
    }
}
