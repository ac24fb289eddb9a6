//! Dispositions: the client's outcomes for deliveries to it.

use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use roost_edge::Refusal;
use roost_model::{ErrorCode, Settlement};
use roost_service::prelude::*;

use super::{Connection, Done};
use crate::address::DeviceNode;
use crate::codec::delivery_state::DeliveryState;
use crate::engine::{DeliveryId, LinkId};
use crate::link::Kind;
use crate::link::device::settlement;
use crate::link::service_queue::ServiceQueue;

impl Connection {
    /// Handles the client's outcome for the delivery with `token`. `unsettled` is set if the client waits for the
    /// server to settle first. In that case the hub settles with `accepted` once it has applied the outcome, whichever
    /// that was: the C# SDKs throw for every other state (azure-iot-sdk-csharp, `AmqpIotOutcome.ThrowIfError` and
    /// `AmqpClientHelper.DisposeMessageAsync`).
    pub(super) fn on_disposition(
        &mut self,
        link: LinkId,
        token: u64,
        state: Option<DeliveryState>,
        unsettled: Option<DeliveryId>,
    ) {
        // A settlement without an outcome counts as released.
        let state = match unsettled {
            None => state.unwrap_or(DeliveryState::Released),
            Some(_) => match state {
                Some(state) => state,
                None => return,
            },
        };
        let Some(outcome) = settlement(&state) else {
            return;
        };
        let settling = self.settle(link, token, outcome);
        let Some(delivery) = unsettled else {
            return;
        };
        self.start_work(async move {
            let result = match settling {
                Some(settling) => settling.await,
                None => Ok(()),
            };
            Done::Outcome {
                link,
                delivery,
                result,
            }
        });
    }

    /// Starts settling a message at the hub. This continues if the returned future is dropped, because a client may
    /// close the connection right after its disposition.
    fn settle(
        &mut self,
        link: LinkId,
        token: u64,
        outcome: Settlement,
    ) -> Option<BoxFuture<'static, Result<(), Refusal>>> {
        match &mut self.links.get_mut(&link)?.kind {
            Kind::Device(identity, DeviceNode::DeviceBound, _) => {
                let device = self.devices.get_mut(identity)?;
                let lock = device.settle_delivery(token)?;
                Some(device.session.as_ref()?.settling(lock, outcome).boxed())
            }
            Kind::ServiceQueue(state) => {
                let queue = state.queue;
                let lock = state.locks.remove(&token)?;
                let hub = self.edge.client().clone();
                let settling = tokio::spawn(async move {
                    let settled = match queue {
                        ServiceQueue::Feedback => hub.settle_feedback(lock, outcome).await,
                        ServiceQueue::FileNotifications => {
                            hub.settle_file_notification(lock, outcome).await
                        }
                    };
                    settled.inspect_err(|error| {
                        tracing::debug!(%error, ?queue, "a message to a back end was not settled");
                    })
                });
                let settling = settling.map_err(|join_error| {
                    Refusal::new(ErrorCode::ServiceUnavailable, join_error.to_string())
                });
                Some(async move { Ok(settling.await??) }.boxed())
            }
            _ => None,
        }
    }
}
