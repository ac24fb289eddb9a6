//! The error body whose `Message` is itself a JSON document.

use super::provisioning::ProvisioningErrorBody;
use super::{ApiError, BodyFormat, ErrorBody};

impl ApiError {
    /// Returns the same refusal with its code, tracking id and text as JSON in `Message`.
    pub(crate) fn with_nested_message(mut self) -> ApiError {
        self.format = BodyFormat::Nested;
        self
    }

    pub(super) fn nested_body(&self) -> ErrorBody {
        ErrorBody {
            // IoT Hub's inner document has the same fields as an error of the provisioning service.
            message: serde_json::to_string(&ProvisioningErrorBody::of(self)).unwrap_or_default(),
            // The Java SDK appends this to `Message` before it parses the result.
            exception_message: String::new(),
            error_code: self.code.number,
        }
    }
}
