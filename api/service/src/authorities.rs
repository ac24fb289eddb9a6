//! The certificate authorities (CAs) that sign device certificates.

use easy_ext::ext;
use roost_actors::node::random;
use roost_actors::{HubClient, HubError};
use roost_cluster::{AccessCommand, blocking};
use roost_model::document::Issuance;
use roost_model::x509::{certificate_from, certificates_from, crl_from};
use roost_model::{CertificateAuthority, ErrorCode, Precondition, RevocationList};

use crate::error::invalid;
use crate::policies::change_access;

/// The administration of the hub's CAs.
#[ext(AuthoritiesExt)]
pub impl HubClient {
    /// Returns all CAs, sorted by name.
    fn authorities(&self) -> Vec<CertificateAuthority> {
        let settings = self.access_settings().into_iter();
        settings
            .flat_map(|settings| settings.authorities.values().cloned().collect::<Vec<_>>())
            .collect()
    }

    /// Returns the CA called `name`.
    ///
    /// # Errors
    /// 404008 if it does not exist.
    fn authority(&self, name: &str) -> Result<CertificateAuthority, HubError> {
        let settings = self.access_settings();
        let found = settings.and_then(|settings| settings.authorities.get(name).cloned());
        found.ok_or_else(|| {
            let text = format!("there is no certificate authority named {name:.64}");
            HubError::new(ErrorCode::CertificateNotFound, text)
        })
    }

    /// Registers a CA from a PEM or DER certificate. It is not trusted until possession of its key is proven. Replacing
    /// the certificate closes the sessions that rely on the old one.
    ///
    /// # Errors
    /// 400004 if the certificate is not a CA, is out of date or is the cluster's own, if the name is invalid, or if
    /// there are too many CAs; 412001 if the precondition fails.
    async fn put_authority(
        &self,
        name: &str,
        upload: &[u8],
        precondition: Precondition,
    ) -> Result<CertificateAuthority, HubError> {
        let certificate = certificate_from(upload).map_err(invalid)?;
        self.check_not_cluster_ca(&certificate)?;
        if !self
            .authority(name)
            .is_ok_and(|stored| stored.certificate == certificate)
        {
            check_not_issuing(self, name, "its certificate cannot be replaced")?;
        }
        let authority =
            CertificateAuthority::new(name, certificate, self.now()).map_err(invalid)?;
        let change = AccessCommand::PutAuthority {
            authority: Box::new(authority),
            precondition,
        };
        change_access(self, change).await?;
        self.authority(name)
    }

    /// Deletes a CA, with its key if the hub holds it. Sessions whose certificates chain to it are closed before this
    /// returns.
    ///
    /// # Errors
    /// 404008 if it does not exist, 412001 if the precondition fails.
    async fn delete_authority(
        &self,
        name: &str,
        precondition: Precondition,
    ) -> Result<(), HubError> {
        let change = AccessCommand::DeleteAuthority {
            name: name.to_owned(),
            precondition,
        };
        let Some((issuance, etag)) = self.document::<Issuance>(name)? else {
            return change_access(self, change).await;
        };
        let precondition = match change_access(self, change).await {
            Ok(()) => Precondition::Matches(etag),
            // The CA is pending, or an earlier deletion was interrupted.
            Err(error) if error.code() == ErrorCode::CertificateNotFound => precondition,
            Err(error) => return Err(error),
        };
        let deleted = self.update_document::<Issuance>(name, precondition, |_| Ok(None));
        Box::pin(deleted).await?;
        Box::pin(pass_on_predecessors(self, name, issuance.renews)).await
    }

    /// Registers a CA whose key the hub holds, and which therefore needs no proof of possession.
    async fn register_issuing_authority(
        &self,
        mut authority: CertificateAuthority,
    ) -> Result<(), HubError> {
        authority.verified = true;
        let change = AccessCommand::PutAuthority {
            authority: Box::new(authority),
            precondition: Precondition::None,
        };
        change_access(self, change).await
    }

    /// Returns the issuing CAs that have less than two lifetimes left, with their names.
    fn expiring_authorities(&self) -> Vec<(String, Issuance)> {
        let all = self.documents::<Issuance>().unwrap_or_default().into_iter();
        all.filter(|(_, issuance, _)| issuance.is_expiring(self.now()))
            .map(|(name, issuance, _)| (name, issuance))
            .collect()
    }

    /// Returns whether the hub has an issuing CA, which may be pending.
    fn has_issuing_authority(&self) -> bool {
        !self.document_versions::<Issuance>().is_empty()
    }

    /// Returns the issuing CA whose `renews` lists `name`.
    fn successor_of(&self, name: &str) -> Result<Option<String>, HubError> {
        let mut all = self.documents::<Issuance>()?.into_iter();
        let found = all.find(|(_, issuance, _)| issuance.renews.iter().any(|other| other == name));
        Ok(found.map(|(successor, ..)| successor))
    }

    /// Returns whether `name` is a registered CA whose key the hub does not hold.
    fn is_foreign_authority(&self, name: &str) -> bool {
        self.authority(name).is_ok() && matches!(self.document::<Issuance>(name), Ok(None))
    }

    /// Generates a verification code. The CA becomes unverified, and its devices' sessions close before this returns.
    ///
    /// # Errors
    /// As [`AuthoritiesExt::delete_authority`].
    async fn ask_for_proof(
        &self,
        name: &str,
        precondition: Precondition,
    ) -> Result<CertificateAuthority, HubError> {
        check_not_issuing(self, name, "it needs no proof of possession")?;
        let change = AccessCommand::AskForProof {
            name: name.to_owned(),
            code: random::verification_code()?,
            precondition,
            at: self.now(),
        };
        change_access(self, change).await?;
        self.authority(name)
    }

    /// Verifies a proof of possession: a PEM or DER certificate that is signed by the CA and has the verification code
    /// as its common name. `upload` may contain other certificates too.
    ///
    /// # Errors
    /// 400004 if the proof is invalid; otherwise as [`AuthoritiesExt::delete_authority`].
    async fn verify_authority(
        &self,
        name: &str,
        upload: &[u8],
        precondition: Precondition,
    ) -> Result<CertificateAuthority, HubError> {
        let authority = self.authority(name)?;
        // Earlier releases did not check this at registration.
        self.check_not_cluster_ca(&authority.certificate)?;
        let upload = upload.to_vec();
        let now = self.now();
        let code = authority.verification_code.clone().unwrap_or_default();
        let check = move || {
            let proofs = certificates_from(&upload).map_err(invalid)?;
            authority.check_proof_among(&proofs, now).map_err(invalid)
        };
        read_upload(check).await?;
        let change = AccessCommand::VerifyAuthority {
            name: name.to_owned(),
            code,
            precondition,
            at: now,
        };
        change_access(self, change).await?;
        self.authority(name)
    }

    /// Installs a PEM or DER revocation list. Sessions of the listed certificates are closed before this returns.
    ///
    /// # Errors
    /// 400004 if the list is not from this CA, is out of date or is older than the current one; otherwise as
    /// [`AuthoritiesExt::delete_authority`].
    async fn put_revocation_list(
        &self,
        name: &str,
        upload: &[u8],
        precondition: Precondition,
    ) -> Result<CertificateAuthority, HubError> {
        let authority = self.authority(name)?;
        let certificate = authority.certificate.clone();
        let upload = upload.to_vec();
        let at = self.now();
        let accept = move || {
            let der = crl_from(&upload).map_err(invalid)?;
            RevocationList::accept(&der, &authority, at).map_err(invalid)
        };
        let list = read_upload(accept).await?;
        let change = AccessCommand::PutRevocationList {
            name: name.to_owned(),
            certificate,
            list,
            precondition,
            at,
        };
        change_access(self, change).await?;
        self.authority(name)
    }

    /// Fails with 400004 if the certificate's key could sign for nodes.
    fn check_not_cluster_ca(&self, certificate: &[u8]) -> Result<(), HubError> {
        if !self.context.cluster.trusts_authority(certificate) {
            return Ok(());
        }
        Err(invalid(
            "this is the cluster's own authority, or one below it: a device CA must not be able to sign \
             for nodes, so create a separate CA, for example with `roost pki device-ca`",
        ))
    }
}

/// Makes the successor of a deleted CA renew the issuing CAs that it had replaced, whose names may be in the EST
/// paths of devices.
async fn pass_on_predecessors(
    hub: &HubClient,
    deleted: &str,
    mut names: Vec<String>,
) -> Result<(), HubError> {
    let Some(successor) = hub.successor_of(deleted)? else {
        return Ok(());
    };
    names.retain(|name| *name != successor && !hub.is_foreign_authority(name));
    if names.is_empty() {
        return Ok(());
    }
    let add = |stored: Option<Issuance>| {
        Ok(stored.map(|mut issuance| {
            issuance.renews.extend_from_slice(&names);
            issuance.renews.sort();
            issuance.renews.dedup();
            issuance
        }))
    };
    hub.update_document(&successor, Precondition::None, add)
        .await
        .map(drop)
}

fn check_not_issuing(hub: &HubClient, name: &str, consequence: &str) -> Result<(), HubError> {
    if hub.document::<Issuance>(name)?.is_none() {
        return Ok(());
    }
    let reason = format!("the hub holds the key of the CA {name}, so {consequence}");
    Err(HubError::new(ErrorCode::GenericConflict, reason))
}

/// Runs `read` on a blocking thread, because an upload may hold many certificates or serial numbers.
async fn read_upload<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, HubError> + Send + 'static,
) -> Result<T, HubError> {
    let result = blocking::run(read).await;
    result.map_err(|error| HubError::new(ErrorCode::ServerError, error.to_string()))?
}
