//! Finds the devices of customers.

use roost_model::customer::Customers;

use super::{Leadership, ServeAtLeader};
use crate::wire::error::Refused;
use crate::wire::fleet::ReadOwnDevices;
use crate::wire::request::Answer;

impl Leadership {
    /// Builds or keeps the index by which the devices of `customers` are found. Until it is built, they take a scan.
    pub(super) async fn use_customer_index(
        &self,
        customers: Option<&Customers>,
    ) -> Result<(), Refused> {
        if let Some(customers) = customers.cloned() {
            let run = self
                .read(move |reader| reader.plan_own_devices(&customers))
                .await?;
            self.state.indexing.record_use(self, &run);
        }
        Ok(())
    }
}

impl ServeAtLeader for ReadOwnDevices {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        leadership
            .read(move |reader| reader.own_devices(&self.0, &self.1))
            .await
    }
}
