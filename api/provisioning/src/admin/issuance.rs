//! Creates, changes and activates issuing CAs.
//!
//! A CA's document is written before its certificate is registered. If a request ends between the two, the CA is
//! pending, and repeating the request completes it.

use std::collections::BTreeSet;

use roost_admin::issuance as api;
use roost_model::document::{Document as _, Issuance};
use roost_model::limits::{MAX_AUTHORITIES, MAX_CHAIN_BYTES, MAX_CHAIN_CERTIFICATES};
use roost_model::x509::{certificate_to_pem, certificates_from, check_authority_name};
use roost_model::{CertificateAuthority, ETag, ErrorCode, Precondition, duration};
use roost_service::prelude::*;

use super::Administration;
use crate::error::Error;
use crate::id::excerpt;
use crate::issuance::{
    Signer, chain_warnings, check_chain_order, generate_authority, is_registered,
};

const RESOURCE: &str = "issuing CA";

impl Administration {
    /// Returns all issuing CAs, including pending ones, sorted by name.
    pub fn issuances(&self) -> Result<Vec<api::Issuance>, Error> {
        let all = self.edge.client().document_versions::<Issuance>();
        all.iter().map(|(name, _)| self.issuance(name)).collect()
    }

    /// Returns an issuing CA without its key. Fails with 404008 if there is none.
    pub fn issuance(&self, name: &str) -> Result<api::Issuance, Error> {
        let (issuance, etag) = self.stored_issuance(name)?;
        let chain = String::from_iter(issuance.chain.iter().map(|der| certificate_to_pem(der)));
        Ok(api::Issuance {
            name: name.to_owned(),
            lifetime: issuance.lifetime_text(),
            warnings: self.issuance_warnings(&issuance)?,
            state: if self.is_active(name, &issuance) {
                api::IssuanceState::Active
            } else {
                api::IssuanceState::Pending
            },
            expiry: issuance.expiry().map(|expiry| expiry.to_iso()),
            external: issuance.csr.is_some(),
            renews: issuance.renews,
            csr: issuance.csr,
            chain: (!chain.is_empty()).then_some(chain),
            etag: etag.to_string(),
        })
    }

    /// Creates an issuing CA, or changes its settings. It never replaces a key.
    ///
    /// # Errors
    /// 400004 for an invalid field or too many CAs, 409000 for the name of another CA, 412001 when the precondition
    /// fails.
    pub async fn put_issuance(
        &self,
        name: &str,
        change: &api::IssuanceChange,
        precondition: Precondition,
    ) -> Result<api::Issuance, Error> {
        loop {
            let (before, etag) = self.edge.client().document::<Issuance>(name)?.unzip();
            if !precondition.allows(etag) {
                return Err(Error::changed(RESOURCE, &excerpt(name)));
            }
            let mut issuance = match before {
                Some(before) => before,
                None => self.new_issuance(name, change.external == Some(true))?,
            };
            if change
                .external
                .is_some_and(|external| external != issuance.csr.is_some())
            {
                return Err(Error::field(
                    "external",
                    "cannot be changed: create another CA",
                ));
            }
            if let Some(text) = &change.lifetime {
                issuance.lifetime =
                    duration::parse(text).map_err(|error| Error::field("lifetime", error))?;
            }
            if let Some(renews) = &change.renews {
                issuance.renews = self.checked_renews(name, renews, &issuance.renews)?;
            }
            issuance
                .validate()
                .map_err(|error| Error::invalid(error.to_string()))?;
            if Box::pin(self.store_issuance(name, etag, &issuance)).await? {
                return self.issuance(name);
            }
        }
    }

    /// Installs the certificate that an external CA has signed, followed by its issuers, in PEM. It can also replace an
    /// earlier certificate with the same subject. Checks up to ten signatures on the caller's thread.
    ///
    /// # Errors
    /// 400004 for an invalid chain, 404008 for an unknown CA, 412001 when the precondition fails.
    pub async fn activate_issuance(
        &self,
        name: &str,
        upload: &[u8],
        precondition: Precondition,
    ) -> Result<api::Issuance, Error> {
        loop {
            let (mut issuance, etag) = self.stored_issuance(name)?;
            if !precondition.allows(Some(etag)) {
                return Err(Error::changed(RESOURCE, name));
            }
            if issuance.csr.is_none() {
                return Err(Error::invalid(format!(
                    "the CA {name} is self-signed: only an external one takes a chain"
                )));
            }
            issuance.chain = self.checked_chain(upload)?;
            let signer = Signer {
                authority: self.authority_of(name, &issuance)?,
                issuance,
            };
            signer.check_usable(self.edge.now())?;
            match self.edge.client().authority(name) {
                Ok(before) if signer.authority.renews(&before) => {}
                Ok(before) => {
                    let problem = format!(
                        "the subject must remain {}, which the issued certificates name",
                        before.facts.subject
                    );
                    return Err(Error::field("chain", problem));
                }
                Err(_) => check_count(self.edge.client().authorities().len())?,
            }
            if Box::pin(self.store_issuance(name, Some(etag), &signer.issuance)).await? {
                return self.issuance(name);
            }
        }
    }

    pub(super) fn stored_issuance(&self, name: &str) -> Result<(Issuance, ETag), Error> {
        self.edge
            .client()
            .document::<Issuance>(name)?
            .ok_or_else(|| {
                let cause = format!("there is no {RESOURCE} named {:?}", excerpt(name));
                Error::new(ErrorCode::CertificateNotFound, cause)
            })
    }

    /// Describes the faults of a CA's chain, and the restrictions of its predecessors that it lacks.
    fn issuance_warnings(&self, issuance: &Issuance) -> Result<Vec<String>, Error> {
        let mut warnings = chain_warnings(&issuance.chain, self.edge.now());
        for name in &issuance.renews {
            let Some((old, _)) = self.edge.client().document::<Issuance>(name)? else {
                continue;
            };
            if old.csr.is_some() && issuance.csr.is_none() {
                warnings.push(format!(
                    "the devices of {name} leave its root when they renew, because this CA is self-signed"
                ));
            }
            if old.lifetime < issuance.lifetime {
                warnings.push(format!(
                    "the certificates of {name} last {}, and their renewals will last {}",
                    old.lifetime_text(),
                    issuance.lifetime_text()
                ));
            }
        }
        Ok(warnings)
    }

    fn is_active(&self, name: &str, issuance: &Issuance) -> bool {
        let authority = self.edge.client().authority(name);
        authority.is_ok_and(|authority| is_registered(issuance, &authority))
    }

    fn new_issuance(&self, name: &str, is_external: bool) -> Result<Issuance, Error> {
        check_authority_name(name).map_err(|error| Error::invalid(error.to_string()))?;
        let client = self.edge.client();
        let mut names = BTreeSet::from_iter(
            client
                .authorities()
                .into_iter()
                .map(|authority| authority.name),
        );
        if names.contains(name) {
            let cause = format!(
                "the CA {name} exists, and the hub does not hold its key: choose another name"
            );
            return Err(Error::new(ErrorCode::GenericConflict, cause));
        }
        names.extend(
            client
                .document_versions::<Issuance>()
                .into_iter()
                .map(|(name, _)| name),
        );
        check_count(names.len())?;
        generate_authority(name, is_external, self.edge.now()).map_err(Error::internal)
    }

    /// Writes the document, and registers its certificate. Returns `false` if another change came first.
    async fn store_issuance(
        &self,
        name: &str,
        etag: Option<ETag>,
        issuance: &Issuance,
    ) -> Result<bool, Error> {
        if !self.swap_document(name, etag, Some(issuance)).await? {
            return Ok(false);
        }
        if !issuance.chain.is_empty() && !self.is_active(name, issuance) {
            let authority = self.authority_of(name, issuance)?;
            self.edge
                .client()
                .register_issuing_authority(authority)
                .await?;
            tracing::info!(
                hub = self.edge.hub_label(),
                ca = name,
                "an issuing CA is active"
            );
        }
        Ok(true)
    }

    fn authority_of(&self, name: &str, issuance: &Issuance) -> Result<CertificateAuthority, Error> {
        let certificate = issuance.chain.first().cloned().unwrap_or_default();
        CertificateAuthority::new(name, certificate, self.edge.now())
            .map_err(|error| Error::field("chain", error))
    }

    /// Returns the names without duplicates. A deleted CA is accepted if `stored` already has it.
    fn checked_renews(
        &self,
        name: &str,
        renews: &[String],
        stored: &[String],
    ) -> Result<Vec<String>, Error> {
        let invalid = |problem: String| Error::field("renews", problem);
        if renews.len() > MAX_AUTHORITIES {
            return Err(invalid(format!(
                "must have at most {MAX_AUTHORITIES} names"
            )));
        }
        let client = self.edge.client();
        let all = client.documents::<Issuance>()?;
        for other in renews.iter().filter(|other| !stored.contains(other)) {
            if other == name {
                return Err(invalid("must list only other CAs".to_owned()));
            }
            client
                .authority(other)
                .map_err(|error| invalid(error.to_string()))?;
            if let Some((owner, ..)) = all
                .iter()
                .find(|(_, issuance, _)| issuance.renews.contains(other))
            {
                return Err(invalid(format!(
                    "the CA {owner} already renews the certificates of {other}"
                )));
            }
        }
        Ok(Vec::from_iter(BTreeSet::from_iter(renews.iter().cloned())))
    }

    fn checked_chain(&self, upload: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
        let invalid = |problem: String| Error::field("chain", problem);
        let chain = certificates_from(upload).map_err(|error| invalid(error.to_string()))?;
        // A device presents this chain after its own certificate.
        let (max_count, max_bytes) = (MAX_CHAIN_CERTIFICATES - 1, MAX_CHAIN_BYTES / 2);
        if chain.len() > max_count || chain.iter().map(Vec::len).sum::<usize>() > max_bytes {
            return Err(invalid(format!(
                "must have at most {max_count} certificates and {max_bytes} bytes"
            )));
        }
        for certificate in &chain {
            self.edge.client().check_not_cluster_ca(certificate)?;
        }
        check_chain_order(&chain).map_err(invalid)?;
        Ok(chain)
    }
}

/// Fails unless a hub with `count` CAs may have another.
fn check_count(count: usize) -> Result<(), Error> {
    if count >= MAX_AUTHORITIES {
        return Err(Error::invalid(format!(
            "a hub may have at most {MAX_AUTHORITIES} CAs: delete one"
        )));
    }
    Ok(())
}
