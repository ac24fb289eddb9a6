//! Polls a node until it is ready.

use std::time::Duration;

use roost::output::reasons;

use super::nodes::DevNode;

const POLL_INTERVAL: Duration = Duration::from_millis(25);

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A client for the nodes' readiness probes.
#[derive(Debug, Clone)]
pub(super) struct Readiness {
    client: reqwest::Client,
}

impl Readiness {
    /// # Errors
    /// The client cannot be built.
    pub(super) fn new() -> Result<Self, reqwest::Error> {
        // A proxy from the environment cannot reach this machine's loopback addresses.
        let client = reqwest::Client::builder()
            .no_proxy()
            // The probes are plain HTTP, and a container may have no CA certificates to load.
            .tls_certs_only([])
            .timeout(RESPONSE_TIMEOUT)
            .build()?;
        Ok(Self { client })
    }

    /// Waits until `GET /readyz` succeeds. Stores the latest failure in `last`, in case the caller times out.
    pub(super) async fn wait(&self, node: &DevNode, last: &mut String) {
        let mut tick = tokio::time::interval(POLL_INTERVAL);
        loop {
            tick.tick().await;
            match self.client.get(node.readiness_url()).send().await {
                Ok(response) if response.status().is_success() => return,
                Ok(response) => {
                    let status = response.status();
                    let body = response.text().await.unwrap_or_default();
                    *last = format!("{status}: {}", body.trim());
                }
                Err(error) => {
                    let error = error.without_url().into();
                    *last = format!("{}: {}", node.readiness_url(), reasons(&error));
                }
            }
        }
    }
}
