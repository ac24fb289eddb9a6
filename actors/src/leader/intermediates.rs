//! Completes a device's certificate chain with the intermediates of its last registration.
//!
//! IoT Hub knows a provisioned device by its thumbprint, so clients may send only their leaf after registering. The
//! completed chain is validated like any other, including expiry and revocation.

use roost_model::kv::Key;
use roost_model::{Authentication, IdentityRecord};

use super::Leadership;
use crate::wire::credential::Credential;
use crate::wire::error::{Refused, storage_error};

/// Returns the credential with the completed chain, or `None` if there is nothing to add.
pub(super) fn complete_chain(
    leadership: &Leadership,
    record: &IdentityRecord,
    credential: &Credential,
) -> Result<Option<Credential>, Refused> {
    let (Authentication::CertificateAuthority, Credential::Certificate(chain)) =
        (&record.authentication, credential)
    else {
        return Ok(None);
    };
    let key = Key::of_intermediates(&record.identity.device);
    let stored = leadership.reader().entry(&key).map_err(storage_error)?;
    let completed = stored.and_then(|entry| chain.with_intermediates(&entry.value));
    Ok(completed.map(Credential::Certificate))
}
