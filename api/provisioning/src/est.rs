//! Enrollment over Secure Transport (RFC 7030), apart from HTTP.
//!
//! Each function takes the edge of the addressed hub, with the client's address. It returns PKCS #7 as one line of
//! base64, because strongSwan fails on line breaks.

use std::fmt;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::BoxFuture;
use roost_actors::Requester;
use roost_edge::{ClientKind, Credential, Edge};
use roost_model::document::Issuance;
use roost_model::issued::IssuanceProtocol;
use roost_model::{CertificateChain, DeviceId, ErrorCode, Identity, SymmetricKey};
use tokio_util::task::AbortOnDropHandle;
use yasna::Tag;
use yasna::models::ObjectIdentifier;

use crate::applicant::Applicant;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::id::{Id, excerpt};
use crate::issuance::{IssueError, Signer, authorities_of_path, decode_csr, device_of};
use crate::renewal::{Renewal, report_refusal};

/// Content types of RFC 5652.
const DATA: &[u64] = &[1, 2, 840, 113_549, 1, 7, 1];
const SIGNED_DATA: &[u64] = &[1, 2, 840, 113_549, 1, 7, 2];
/// The lifetime of the token into which a password is converted. The token never leaves the node.
const TOKEN_LIFETIME: Duration = Duration::from_secs(300);

/// A `simpleenroll` or `simplereenroll` request. They are treated alike, because IoT Edge renews with the first.
pub struct EnrollRequest {
    /// The CA in the path.
    pub ca: Option<String>,
    /// The client certificate of the TLS connection.
    pub certificate: Option<CertificateChain>,
    /// The value of the `Authorization` header.
    pub authorization: Option<String>,
    /// PKCS #10 in base64.
    pub body: Vec<u8>,
    /// The client's address, for the log.
    pub peer: String,
}

/// Fails with 401 for an address outside `access.device_networks`, and with 503 at a standby.
pub fn check_access(hub: &Edge) -> Result<(), IssueError> {
    hub.check_peer(ClientKind::Device)
        .map_err(Error::unauthorized)?;
    Ok(hub.check_primary().map_err(Error::from)?)
}

/// Serves `cacerts`: the chains of `ca` and its successors, or of all CAs that can sign. Fails with 404 if there is none.
pub fn ca_certificates(hub: &Edge, ca: Option<&str>) -> Result<String, IssueError> {
    check_access(hub)?;
    let mut certificates: Vec<Vec<u8>> = Vec::new();
    let selected = ca.map(|ca| authorities_of_path(hub, ca)).transpose()?;
    for (name, _) in hub.client().document_versions::<Issuance>() {
        if selected.as_ref().is_none_or(|names| names.contains(&name))
            && let Ok(signer) = Signer::open(hub, &name)
        {
            // A shared root goes after the last CA that it has signed.
            certificates.retain(|certificate| !signer.issuance.chain.contains(certificate));
            certificates.extend(signer.issuance.chain);
        }
    }
    if certificates.is_empty() {
        let named = ca
            .map(|ca| format!(" named {:?}", excerpt(ca)))
            .unwrap_or_default();
        let cause = format!("the hub has no active issuing CA{named}");
        return Err(Error::new(ErrorCode::CertificateNotFound, cause).into());
    }
    Ok(certs_only(&certificates))
}

/// Renews or registers on the hub's runtime, and returns the device's certificate alone. Refusals are logged.
pub fn enroll(
    hub: &Edge,
    request: EnrollRequest,
) -> BoxFuture<'static, Result<String, IssueError>> {
    let edge = hub.clone();
    let task = AbortOnDropHandle::new(hub.runtime().spawn(async move {
        let result = request.serve(&edge).await;
        // Some clients send their password only after a 401.
        let has_credential = request.certificate.is_some() || request.authorization.is_some();
        if has_credential && let Err(error) = &result {
            let identity = request.claimed_device().map(Identity::device);
            report_refusal(
                &edge,
                identity.as_ref(),
                IssuanceProtocol::Est,
                &request.peer,
                error,
            );
        }
        result.map(|leaf| certs_only(&[leaf]))
    }));
    Box::pin(async move {
        task.await
            .map_err(|_| Error::unavailable("the node is stopping"))?
    })
}

impl EnrollRequest {
    async fn serve(&self, hub: &Edge) -> Result<Vec<u8>, IssueError> {
        check_access(hub)?;
        let refusal = match self.renew(hub).await {
            Ok(Some(leaf)) => return Ok(leaf),
            Ok(None) => None,
            Err(error)
                if matches!(error, IssueError::Forbidden(_)) || error.http_status() == 401 =>
            {
                Some(error)
            }
            Err(error) => return Err(error),
        };
        match (self.register(hub).await, refusal) {
            (Err(error), Some(refusal))
                if error.http_status() == 401 && self.authorization.is_none() =>
            {
                Err(match refusal {
                    IssueError::Forbidden(_) => refusal,
                    _ => Error::unauthorized(format!(
                        "as a renewal: {refusal}; as a registration: {error}"
                    ))
                    .into(),
                })
            }
            (result, _) => result,
        }
    }

    /// Returns `None` if no client certificate names a device.
    async fn renew(&self, hub: &Edge) -> Result<Option<Vec<u8>>, IssueError> {
        let Some(chain) = &self.certificate else {
            return Ok(None);
        };
        let Some(identity) = device_of(chain).map(Identity::device) else {
            return Ok(None);
        };
        let renewal = Renewal {
            hub,
            identity: &identity,
            requester: Requester::Credential(Credential::Certificate(chain.clone())),
            csr: decode_csr(&self.body)?,
            protocol: IssuanceProtocol::Est,
            required_ca: self.ca.as_deref(),
        };
        Ok(renewal.run().await?.into_iter().next())
    }

    async fn register(&self, hub: &Edge) -> Result<Vec<u8>, IssueError> {
        self.applicant(hub)?
            .enroll(&self.body, self.ca.clone())
            .await
    }

    fn applicant(&self, hub: &Edge) -> Result<Applicant, Error> {
        let catalog = Catalog::of(hub)?;
        let settings = catalog
            .settings()
            .map_err(|_| Error::unauthorized("the hub has no enrollments"))?;
        let scope = &settings.scope;
        let (id, credential) = match (&self.authorization, &self.certificate) {
            (Some(header), _) => {
                let cause = "Authorization must be Basic, with the registration id and the device's key in base64";
                let (id, key) = parse_basic(header).ok_or_else(|| Error::unauthorized(cause))?;
                let resource = format!(
                    "{scope}%2Fregistrations%2F{}",
                    id.as_str().replace(':', "%3A")
                );
                let expiry = hub.now().saturating_add(TOKEN_LIFETIME);
                (
                    id,
                    Credential::Sas(roost_model::sign(&resource, &key, expiry, None)),
                )
            }
            (None, Some(chain)) => {
                let id =
                    device_of(chain).and_then(|name| Id::parse("common name", name.as_str()).ok());
                let cause = "the certificate's common name is not a registration id";
                (
                    id.ok_or_else(|| Error::unauthorized(cause))?,
                    Credential::Certificate(chain.clone()),
                )
            }
            (None, None) => {
                return Err(Error::unauthorized(
                    "neither a password nor a certificate was given",
                ));
            }
        };
        Ok(Applicant::at_hub(hub, scope, id, credential))
    }

    fn claimed_device(&self) -> Option<DeviceId> {
        match self.authorization.as_deref().and_then(parse_basic) {
            Some((id, _)) => DeviceId::parse(id.as_str()).ok(),
            None => device_of(self.certificate.as_ref()?),
        }
    }
}

/// Omits the password.
impl fmt::Debug for EnrollRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EnrollRequest").finish_non_exhaustive()
    }
}

/// Parses Basic credentials. A registration id may contain colons, and a key cannot.
fn parse_basic(header: &str) -> Option<(Id, SymmetricKey)> {
    let (_, encoded) = header
        .split_once(' ')
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("Basic"))?;
    let text = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (id, key) = text.rsplit_once(':')?;
    Some((
        Id::parse("user name", id).ok()?,
        SymmetricKey::from_base64(key).ok()?,
    ))
}

/// Encodes certificates as a SignedData without content or signers (RFC 5652, section 5).
fn certs_only(certificates: &[Vec<u8>]) -> String {
    let signed_data = yasna::construct_der(|writer| {
        writer.write_sequence(|fields| {
            fields.next().write_u8(1);
            fields.next().write_set(|_| ());
            fields.next().write_sequence(|content| {
                content
                    .next()
                    .write_oid(&ObjectIdentifier::from_slice(DATA))
            });
            // The set is not sorted, because clients use it as a chain.
            fields
                .next()
                .write_tagged(Tag::context(0), |set| set.write_der(&certificates.concat()));
            fields.next().write_set(|_| ());
        });
    });
    STANDARD.encode(yasna::construct_der(|writer| {
        writer.write_sequence(|fields| {
            fields
                .next()
                .write_oid(&ObjectIdentifier::from_slice(SIGNED_DATA));
            fields
                .next()
                .write_tagged(Tag::context(0), |content| content.write_der(&signed_data));
        });
    }))
}

#[cfg(test)]
mod tests {
    use roost_model::x509::certificates_from;

    use super::*;

    #[test]
    fn a_bundle_has_the_bytes_that_openssl_writes() {
        let certificates = certificates_from(include_bytes!("est/certificate.pem")).unwrap();
        // The output of `openssl crl2pkcs7 -nocrl`.
        let expected = include_str!("est/bundle.b64").replace('\n', "");
        assert_eq!(certs_only(&certificates), expected);
    }

    #[test]
    fn basic_credentials_may_have_colons_in_the_id() {
        let key = SymmetricKey::from([7; 32]);
        let encoded = STANDARD.encode(format!("aa:bb:{}", key.to_base64()));
        let (id, parsed) = parse_basic(&format!("basic {encoded}")).unwrap();
        assert_eq!((id.as_str(), parsed), ("aa:bb", key));
        assert!(parse_basic(&format!("Bearer {encoded}")).is_none());
    }
}
