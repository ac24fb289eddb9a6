//! Certificate authorities of devices.

use roost_cluster::{AccessCommand, blocking};
use roost_model::x509::{certificate_from, certificates_from, crl_from};
use roost_model::{CertificateAuthority, ErrorCode, Precondition, RevocationList, Timestamp};

use super::HubClient;
use crate::node::random;
use crate::wire::error::HubError;

impl HubClient {
    /// All authorities, by name.
    pub fn authorities(&self) -> Vec<CertificateAuthority> {
        let settings = self.context.settings().into_iter();
        settings
            .flat_map(|settings| settings.authorities.values().cloned().collect::<Vec<_>>())
            .collect()
    }

    /// One authority.
    ///
    /// # Errors
    /// 404008 when there is none of this name.
    pub fn authority(&self, name: &str) -> Result<CertificateAuthority, HubError> {
        let settings = self.context.settings();
        let found = settings.and_then(|settings| settings.authorities.get(name).cloned());
        found.ok_or_else(|| {
            let name: String = name.chars().take(64).collect();
            let text = format!("there is no certificate authority named {name}");
            HubError::new(ErrorCode::CertificateNotFound, text)
        })
    }

    /// Registers an authority with the certificate in `upload`, PEM or DER. It is not trusted until
    /// possession of its key is proven. Replacing the certificate ends the sessions that rely on
    /// the old one.
    ///
    /// # Errors
    /// 400004 for what is not the certificate of an authority, one out of date, the cluster's own, a name that is
    /// none, or more authorities than there may be; 412001 when the precondition fails.
    pub async fn put_authority(
        &self,
        name: &str,
        upload: &[u8],
        precondition: Precondition,
    ) -> Result<CertificateAuthority, HubError> {
        let certificate = certificate_from(upload).map_err(invalid)?;
        self.check_not_for_nodes(&certificate)?;
        let authority =
            CertificateAuthority::new(name, certificate, self.now()).map_err(invalid)?;
        let change = AccessCommand::PutAuthority {
            authority: Box::new(authority),
            precondition,
        };
        self.change_access(change).await?;
        self.authority(name)
    }

    /// Deletes an authority. Sessions of devices with certificates below it are cut when this returns.
    ///
    /// # Errors
    /// 404008 when there is none, 412001 when the precondition fails.
    pub async fn delete_authority(
        &self,
        name: &str,
        precondition: Precondition,
    ) -> Result<(), HubError> {
        let change = AccessCommand::DeleteAuthority {
            name: name.to_owned(),
            precondition,
        };
        self.change_access(change).await
    }

    /// Draws a verification code. An authority that was verified is so no more, and the sessions of its
    /// devices are cut when this returns.
    ///
    /// # Errors
    /// As [`HubClient::delete_authority`].
    pub async fn ask_for_proof(
        &self,
        name: &str,
        precondition: Precondition,
    ) -> Result<CertificateAuthority, HubError> {
        let change = AccessCommand::AskForProof {
            name: name.to_owned(),
            code: random::verification_code()?,
            precondition,
            at: self.now(),
        };
        self.change_access(change).await?;
        self.authority(name)
    }

    /// Takes the proof of possession: a certificate, PEM or DER, signed by the authority for the
    /// verification code as its common name. Others may come with it.
    ///
    /// # Errors
    /// 400004 when it proves nothing; as [`HubClient::delete_authority`].
    pub async fn verify_authority(
        &self,
        name: &str,
        upload: &[u8],
        precondition: Precondition,
    ) -> Result<CertificateAuthority, HubError> {
        let authority = self.authority(name)?;
        // Earlier releases have registered any.
        self.check_not_for_nodes(&authority.certificate)?;
        let (upload, now) = (upload.to_vec(), self.now());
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
        self.change_access(change).await?;
        self.authority(name)
    }

    /// Puts a revocation list in force, PEM or DER. Sessions of certificates in it are cut when this
    /// returns.
    ///
    /// # Errors
    /// 400004 for a list that is not the authority's, out of date or older than the one in force; as
    /// [`HubClient::delete_authority`].
    pub async fn put_revocation_list(
        &self,
        name: &str,
        upload: &[u8],
        precondition: Precondition,
    ) -> Result<CertificateAuthority, HubError> {
        let authority = self.authority(name)?;
        let certificate = authority.certificate.clone();
        let (upload, at) = (upload.to_vec(), self.now());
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
        self.change_access(change).await?;
        self.authority(name)
    }

    fn check_not_for_nodes(&self, certificate: &[u8]) -> Result<(), HubError> {
        if !self.context.cluster.trusts_authority(certificate) {
            return Ok(());
        }
        Err(invalid(
            "this is the cluster's own authority, or one below it: whoever signs for devices must not be able to sign \
             for nodes, so make another one, for example with `roost pki device-ca`",
        ))
    }

    fn now(&self) -> Timestamp {
        self.context.cluster.clock().now()
    }
}

/// Reads an upload of many certificates or serial numbers on a thread of its own.
async fn read_upload<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, HubError> + Send + 'static,
) -> Result<T, HubError> {
    let done = blocking::run(read).await;
    done.map_err(|error| HubError::new(ErrorCode::ServerError, error.to_string()))?
}

fn invalid(error: impl std::fmt::Display) -> HubError {
    HubError::new(ErrorCode::ArgumentInvalid, error.to_string())
}
