//! Checks that a change of a hub has not cut its two sites off from each other.

use crate::cli::input::warn;
use crate::service::ServiceClient;

/// Call this before the change, after which the client may no longer trust the hub.
pub(super) async fn has_other_site(client: &ServiceClient) -> bool {
    let status = client.own_site(false).await;
    status.is_ok_and(|status| status.peer.is_some())
}

/// Warns unless the hub's two sites accept each other's new connections.
pub(super) async fn check_sites(client: &ServiceClient) {
    let (problems, error) = match client.own_site(true).await {
        Ok(status) => {
            let peer = status.peer.unwrap_or_default();
            (peer.connection_problems, peer.error)
        }
        Err(error) => (Vec::new(), Some(error.to_string())),
    };
    if let Some(problem) = problems.first() {
        warn(&format!(
            "the hub's sites now refuse new connections, so a failover would not work: {problem}"
        ));
    } else if let Some(error) = error {
        warn(&format!(
            "cannot check that the sites still accept each other, so run `roost standby status` later: {error}"
        ));
    }
}
