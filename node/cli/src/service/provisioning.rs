//! The provisioning service of a hub.

use reqwest::Method;
use roost_admin::issuance::EnrollmentIssuer;
use roost_admin::provisioning::{Attestation, Enrollment, ProvisioningReport};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::client::REQUEST_TIMEOUT;
use super::{ServiceClient, ServiceError};

const CONTINUATION: &str = "x-ms-continuation";

/// An enrollment with the fields that name its issuing CA. The hub keeps those if a request has none of them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct EnrollmentDocument {
    #[serde(flatten)]
    pub(crate) enrollment: Enrollment,
    #[serde(flatten)]
    pub(crate) issuer: EnrollmentIssuer,
}

/// Returns the body of a bulk operation.
pub(crate) fn bulk_operation(
    mode: &str,
    is_group: bool,
    documents: &[&EnrollmentDocument],
) -> Value {
    let mut operation = json!({"mode": mode});
    operation[enrollments_path(is_group)] = json!(documents);
    operation
}

/// Returns the first API path segment for enrollment groups, or for individual enrollments.
pub(crate) fn enrollments_path(is_group: bool) -> &'static str {
    if is_group {
        "enrollmentGroups"
    } else {
        "enrollments"
    }
}

impl ServiceClient {
    /// Returns the keys or certificates of an enrollment. `path` is its [`enrollments_path`].
    ///
    /// # Errors
    /// There is no such enrollment, or the hub returns another error.
    pub(crate) async fn attestation(
        &self,
        path: &str,
        id: &str,
    ) -> Result<Attestation, ServiceError> {
        let path = [path, id, "attestationmechanism"];
        let response = self.send_bytes(Method::POST, &path, Vec::new()).await?;
        response.json().await
    }

    /// Returns the provisioning settings and counts.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn provisioning(&self) -> Result<ProvisioningReport, ServiceError> {
        self.get(&["admin", "provisioning"], &[])
            .await?
            .json()
            .await
    }

    /// Calls `visit` with every group, or with every individual enrollment.
    ///
    /// # Errors
    /// The hub is unreachable or rejects a request, or `visit` fails.
    pub(crate) async fn for_each_enrollment(
        &self,
        is_group: bool,
        with_keys: bool,
        mut visit: impl FnMut(EnrollmentDocument) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let query = [("includeKeys", if with_keys { "true" } else { "false" })];
        let mut continuation = None::<String>;
        loop {
            let mut request = self
                .request(Method::POST, &[enrollments_path(is_group), "query"], &query)
                .header("x-ms-max-item-count", "1000")
                .json(&json!({"query": "*"}));
            if let Some(token) = continuation {
                request = request.header(CONTINUATION, token);
            }
            let response = self.send(request.timeout(REQUEST_TIMEOUT)).await?;
            continuation = response.header(CONTINUATION).map(str::to_owned);
            let page: Vec<EnrollmentDocument> = response.json().await?;
            page.into_iter().try_for_each(&mut visit)?;
            if continuation.is_none() {
                return Ok(());
            }
        }
    }
}
