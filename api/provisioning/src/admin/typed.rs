//! Typed variants of the enrollment requests. Their results lack a certificate's `info.version`.

use roost_admin::provisioning as api;
use roost_model::{ErrorCode, Precondition};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Administration, Page};
use crate::enrollment::EnrollmentKind;
use crate::error::Error;

impl Administration {
    /// Returns an enrollment without its keys.
    ///
    /// # Errors
    /// As [`Administration::enrollment_json`].
    pub async fn enrollment(
        &self,
        kind: EnrollmentKind,
        id: &str,
    ) -> Result<api::Enrollment, Error> {
        typed(self.enrollment_json(kind, id).await?)
    }

    /// Returns an enrollment's keys or certificates.
    ///
    /// # Errors
    /// As [`Administration::attestation_json`].
    pub async fn attestation(
        &self,
        kind: EnrollmentKind,
        id: &str,
    ) -> Result<api::Attestation, Error> {
        typed(self.attestation_json(kind, id).await?)
    }

    /// Creates or replaces an enrollment, and returns it with its keys.
    ///
    /// # Errors
    /// As [`Administration::put_enrollment_json`].
    pub async fn put_enrollment(
        &self,
        kind: EnrollmentKind,
        id: &str,
        document: api::Enrollment,
        precondition: Precondition,
    ) -> Result<api::Enrollment, Error> {
        typed(
            self.put_enrollment_json(kind, id, document, precondition)
                .await?,
        )
    }

    /// Returns a page of enrollments. Set `with_secrets` for an export.
    ///
    /// # Errors
    /// As [`Administration::enrollments_json`].
    pub async fn enrollments(
        &self,
        kind: EnrollmentKind,
        query: &str,
        continuation: Option<&str>,
        max: usize,
        with_secrets: bool,
    ) -> Result<Page<api::Enrollment>, Error> {
        let page = self
            .enrollments_json(kind, query, continuation, max, with_secrets)
            .await?;
        Ok(Page {
            items: typed(Value::Array(page.items))?,
            continuation: page.continuation,
        })
    }
}

fn typed<T: DeserializeOwned>(document: Value) -> Result<T, Error> {
    serde_json::from_value(document)
        .map_err(|error| Error::new(ErrorCode::ServerError, error.to_string()))
}
