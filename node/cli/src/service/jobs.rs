//! Jobs and configurations.

use reqwest::Method;
use serde::Serialize;
use serde_json::Value;

use super::client::REQUEST_TIMEOUT;
use super::{ServiceClient, ServiceError};

/// The timeout is long because a dry run reads every twin.
const DRY_RUN_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(600);
const CONTINUATION: &str = "x-ms-continuation";

impl ServiceClient {
    /// Creates a job or a configuration, or only counts its targets.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn create_or_preview(
        &self,
        path: &[&str],
        body: &(impl Serialize + Sync),
        is_dry_run: bool,
    ) -> Result<Value, ServiceError> {
        let request = if is_dry_run {
            self.request(Method::PUT, path, &[("dryRun", "true")])
                .timeout(DRY_RUN_TIMEOUT)
        } else {
            self.request(Method::PUT, path, &[])
                .timeout(REQUEST_TIMEOUT)
        };
        self.send(request.json(body)).await?.json().await
    }

    /// Lists the jobs with this status, newest first. An empty `status` matches all jobs.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn list_jobs(&self, status: &str) -> Result<Vec<Value>, ServiceError> {
        let mut jobs = Vec::new();
        let mut token = String::new();
        loop {
            let request = self.request(
                Method::GET,
                &["jobs", "v2", "query"],
                &[("jobStatus", status)],
            );
            let response = self
                .send(
                    request
                        .header(CONTINUATION, &token)
                        .timeout(REQUEST_TIMEOUT),
                )
                .await?;
            token = response.header(CONTINUATION).unwrap_or_default().to_owned();
            jobs.extend(response.json::<Vec<Value>>().await?);
            if token.is_empty() {
                return Ok(jobs);
            }
        }
    }

    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn delete_configuration(
        &self,
        id: &str,
        removes_settings: bool,
    ) -> Result<(), ServiceError> {
        let query = [(
            "removeSettings",
            if removes_settings { "true" } else { "false" },
        )];
        let request = self.request(Method::DELETE, &["configurations", id], &query);
        self.send(request.timeout(REQUEST_TIMEOUT)).await.map(drop)
    }
}
