//! Twins, for devices.

pub(super) mod desired;
mod reports;

use std::time::Duration;

use roost_model::{PartitionId, Twin};

use super::{DeviceClient, close_if_superseded};
use crate::ask;
use crate::node::session::EdgeSession;
use crate::wire::error::HubError;
use crate::wire::request::Request;
use crate::wire::twin::{FetchOwnTwin, decode_twin};

const TWIN_DEADLINE: Duration = Duration::from_secs(8);

impl DeviceClient {
    /// The session's own twin, linearizably.
    ///
    /// # Errors
    /// 400027 when the session is over; a transient code when the partition has no leader.
    pub async fn twin(&self, session: &EdgeSession) -> Result<Twin, HubError> {
        let request = FetchOwnTwin {
            identity: session.identity.clone(),
            epoch: session.epoch,
        };
        decode_twin(self.ask_for_session(session, request).await?)
    }

    async fn ask_for_session<R: Request<Address = PartitionId>>(
        &self,
        session: &EdgeSession,
        request: R,
    ) -> Result<R::Answer, HubError> {
        let answer = ask::leader(&self.context, session.partition, request, TWIN_DEADLINE).await;
        answer.inspect_err(|error| close_if_superseded(session, error))
    }
}
