//! Requests for backup slots, which make the nodes keep their log until a continuous backup has stored it.

use reqwest::Method;
use roost_admin::slot::{Slot, SlotRequest};

use super::client::{REQUEST_TIMEOUT, ServiceClient};
use super::error::ServiceError;

impl ServiceClient {
    pub(crate) async fn slots(&self) -> Result<Vec<Slot>, ServiceError> {
        self.get(&["admin", "backup", "slots"], &[])
            .await?
            .json()
            .await
    }

    /// Acquires or advances a slot.
    pub(crate) async fn put_slot(
        &self,
        name: &str,
        slot: &SlotRequest,
    ) -> Result<Slot, ServiceError> {
        let request = self
            .request(Method::PUT, &["admin", "backup", "slots", name], &[])
            .json(slot);
        self.send(request.timeout(REQUEST_TIMEOUT))
            .await?
            .json()
            .await
    }

    pub(crate) async fn delete_slot(&self, name: &str) -> Result<(), ServiceError> {
        self.delete(&["admin", "backup", "slots", name])
            .await
            .map(drop)
    }

    /// Stops the hub from reporting that it has no slot.
    pub(crate) async fn dismiss_missing_slot(&self) -> Result<(), ServiceError> {
        self.delete(&["admin", "backup", "warning"]).await.map(drop)
    }
}
