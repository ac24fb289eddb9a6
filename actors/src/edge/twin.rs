//! Twins, for devices.

pub(super) mod desired;
mod reports;

use std::time::Duration;

use roost_model::Twin;
use roost_model::feed::{Category, Operation};
use roost_model::throttle::OperationClass;

use super::{DeviceClient, close_if_superseded};
use crate::ask;
use crate::node::session::EdgeSession;
use crate::node::throttle::Demand;
use crate::wire::error::HubError;
use crate::wire::twin::{FetchOwnTwin, decode_twin};

const TWIN_TIMEOUT: Duration = Duration::from_secs(8);

impl DeviceClient {
    /// Reads the session's own twin linearizably.
    ///
    /// # Errors
    /// 400027 when the session is over; a transient code when the partition has no leader.
    pub async fn twin(&self, session: &EdgeSession) -> Result<Twin, HubError> {
        self.throttle_twin(session)?;
        let _permit = self.context.session_permit(session.partition).await;
        let request = FetchOwnTwin {
            identity: session.identity.clone(),
            epoch: session.epoch,
        };
        let twin = ask::leader(&self.context, session.partition, request, TWIN_TIMEOUT)
            .await
            .inspect_err(|error| close_if_superseded(session, error))
            .and_then(decode_twin);
        self.record_twin_operation(session, "readTwin", twin.as_ref().err());
        twin
    }

    fn throttle_twin(&self, session: &EdgeSession) -> Result<(), HubError> {
        let identity = Some(&session.identity);
        let device = Some(&session.twin_rate);
        Ok(self.context.try_throttle(Demand {
            class: OperationClass::Twin,
            count: 1,
            identity,
            device,
        })?)
    }

    fn record_twin_operation(&self, session: &EdgeSession, name: &str, error: Option<&HubError>) {
        let operation = Operation::new(Category::D2CTwinOperations, name).of(&session.identity);
        self.context.record(match error {
            Some(error) => operation.failed(error.code(), &error.to_string()),
            None => operation,
        });
    }
}
