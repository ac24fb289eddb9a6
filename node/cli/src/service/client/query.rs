//! Runs twin queries, one page at a time.

use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{REQUEST_TIMEOUT, ServiceClient};
use crate::service::ServiceError;

/// One page of rows.
#[derive(Debug)]
pub(crate) struct QueryPage<R> {
    pub(crate) rows: Vec<R>,
    /// The continuation token of the next page.
    pub(crate) continuation: Option<String>,
    /// The query plan that the hub reports.
    pub(crate) plan: Option<String>,
}

impl ServiceClient {
    /// Fetches a page of at most `limit` rows.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn query(
        &self,
        query: &str,
        limit: usize,
        continuation: Option<&str>,
    ) -> Result<QueryPage<Value>, ServiceError> {
        self.query_as(query, limit, continuation).await
    }

    /// Like [`Self::query`], with rows of another type.
    pub(crate) async fn query_as<R: DeserializeOwned>(
        &self,
        query: &str,
        limit: usize,
        continuation: Option<&str>,
    ) -> Result<QueryPage<R>, ServiceError> {
        let mut request = self
            .request(Method::POST, &["devices", "query"], &[])
            .header("x-ms-max-item-count", limit)
            .json(&json!({ "query": query }))
            .timeout(REQUEST_TIMEOUT);
        if let Some(token) = continuation {
            request = request.header("x-ms-continuation", token);
        }
        let response = self.send(request).await?;
        let header = |name| {
            let value = response.response.headers().get(name)?;
            value.to_str().ok().map(str::to_owned)
        };
        let continuation = header("x-ms-continuation");
        let plan = header("roost-query-plan");
        Ok(QueryPage {
            rows: response.json().await?,
            continuation,
            plan,
        })
    }
}
