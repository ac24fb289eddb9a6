//! The result of testing a routing endpoint.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What one node has found by connecting to an endpoint.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct EndpointTestResult {
    /// Whether no check has failed. Skipped checks may still hide a mistake.
    pub passed: bool,
    /// The node that ran the test.
    pub node: u64,
    /// In the order in which they ran. A failure ends the test.
    pub checks: Vec<EndpointCheck>,
}

/// One check of an endpoint's test.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct EndpointCheck {
    /// `settings`, `address`, `tls`, `login`, `target`, `right` or `message`.
    pub step: String,
    pub outcome: CheckOutcome,
    /// What was found, and what to do about it.
    pub detail: String,
    /// The endpoint's fields that may be wrong. Empty if there is nothing to change, or the change is on the server.
    pub settings: Vec<String>,
}

/// The outcome of a check. It is `skipped` if the check needs a test message.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum CheckOutcome {
    Passed,
    Warning,
    Failed,
    #[default]
    #[serde(other)]
    Skipped,
}
