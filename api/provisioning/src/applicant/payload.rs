//! Parses the body of a registration request.

use roost_admin::provisioning::RegistrationRequest;
use roost_model::exact::check_integers;
use roost_model::issued::IssuanceProtocol;
use serde_json::Value;

use super::{Claim, MAX_REQUEST_BYTES, Submission};
use crate::error::Error;
use crate::id::excerpt;
use crate::issuance::decode_csr;

impl Claim {
    /// Parses the body of a registration request, which may be empty.
    pub(super) fn parse_body(&self, body: &[u8]) -> Result<Submission, Error> {
        if body.len() > MAX_REQUEST_BYTES {
            return Err(Error::field(
                "body",
                format!("must have at most {MAX_REQUEST_BYTES} bytes"),
            ));
        }
        // C clients may include the terminating NUL.
        let body = body.strip_suffix(&[0]).unwrap_or(body);
        let text = roost_model::text::decode(body).map_err(|error| Error::field("body", error))?;
        if text.trim().is_empty() {
            return Ok(Submission::default());
        }
        check_integers(text.as_bytes()).map_err(|error| Error::field("body", error))?;
        let request: RegistrationRequest =
            serde_json::from_str(&text).map_err(|error| Error::field("body", error))?;
        if request.tpm.is_some() {
            return Err(Error::field(
                "tpm",
                "TPM attestation is not supported: use a key or a certificate",
            ));
        }
        let csr = match &request.csr {
            None => None,
            Some(Value::String(text)) => {
                Some((decode_csr(text.as_bytes())?, IssuanceProtocol::Registration))
            }
            Some(_) => return Err(Error::field("csr", "must be a string")),
        };
        match request.registration_id {
            Some(id) if !self.id.matches(&id) => Err(Error::field(
                "registrationId",
                format!(
                    "the body has {:?}; it must be {:?}, as in the request address",
                    excerpt(&id),
                    self.id.as_str()
                ),
            )),
            _ => Ok(Submission {
                payload: request.payload,
                csr,
                required_ca: None,
            }),
        }
    }
}
