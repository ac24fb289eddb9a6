//! Asks a hub for its identity.

use roost_admin::WhoAmI;

use super::client::ServiceClient;
use super::error::ServiceError;

impl ServiceClient {
    /// Returns the hub's name and lineage. Returns `None` if the hub refuses to tell, as earlier releases do; the next
    /// request reports a refusal that has another cause.
    ///
    /// # Errors
    /// The hub is unavailable.
    pub(crate) async fn identify_hub(&self) -> Result<Option<WhoAmI>, ServiceError> {
        match self.get(&["admin", "whoami"], &[]).await {
            Ok(response) => response.json().await.map(Some),
            Err(error) if error.is_transient() => Err(error),
            Err(_) => Ok(None),
        }
    }
}
