//! The response to a device's request to register, and to its poll.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use roost_admin::provisioning::{RegistrationOperation, RegistrationState};
use serde_json::{Value, json};

/// The state of an operation, and the certificate chain that it has issued, if any.
#[derive(Debug, Clone)]
pub struct Reply(RegistrationOperation, Vec<Vec<u8>>);

impl Reply {
    pub(crate) fn new(number: u64, state: RegistrationState, chain: Vec<Vec<u8>>) -> Reply {
        let operation = RegistrationOperation {
            operation_id: format!("{number:016x}"),
            status: state.status.clone(),
            registration_state: state,
        };
        Reply(operation, chain)
    }

    /// Returns 202 while the device should keep polling, and 200 otherwise.
    pub fn status(&self) -> u16 {
        if self.0.status == "assigning" {
            202
        } else {
            200
        }
    }

    /// Returns the document without `issuedCertificateChain`, which only [`Reply::body`] has.
    pub fn document(&self) -> &RegistrationOperation {
        &self.0
    }

    /// Returns the document as JSON without whitespace, because Tasmota parses it by substring search.
    pub fn body(&self) -> String {
        if !self.1.is_empty() {
            let mut document = json!(self.0);
            document["registrationState"]["issuedCertificateChain"] = chain_json(&self.1);
            return document.to_string();
        }
        // Strings, numbers and JSON values always serialize.
        serde_json::to_string(&self.0).unwrap_or_default()
    }
}

/// Returns certificates as an array of DER in base64.
pub(crate) fn chain_json(chain: &[Vec<u8>]) -> Value {
    chain.iter().map(|der| STANDARD.encode(der)).collect()
}

/// Returns the number in an operation id.
pub(crate) fn operation_number(id: &str) -> Option<u64> {
    u64::from_str_radix(id, 16).ok()
}
