//! The response to a device's request to register, and to its poll.

use roost_admin::provisioning::{RegistrationOperation, RegistrationState};

/// The state of an operation.
#[derive(Debug, Clone)]
pub struct Reply(RegistrationOperation);

impl Reply {
    pub(crate) fn new(number: u64, state: RegistrationState) -> Reply {
        Reply(RegistrationOperation {
            operation_id: format!("{number:016x}"),
            status: state.status.clone(),
            registration_state: state,
        })
    }

    /// Returns 202 while the device should keep polling, and 200 otherwise.
    pub fn status(&self) -> u16 {
        if self.0.status == "assigning" {
            202
        } else {
            200
        }
    }

    pub fn document(&self) -> &RegistrationOperation {
        &self.0
    }

    /// Returns the document as JSON without whitespace, because Tasmota parses it by substring search.
    pub fn body(&self) -> String {
        // Strings, numbers and JSON values always serialize.
        serde_json::to_string(&self.0).unwrap_or_default()
    }
}

/// Returns the number in an operation id.
pub(crate) fn operation_number(id: &str) -> Option<u64> {
    u64::from_str_radix(id, 16).ok()
}
