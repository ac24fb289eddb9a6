//! Cloud-to-device messages from a back end.

use roost_actors::client::{HubClient, MessageDraft};
use roost_edge::Refusal;
use roost_model::Identity;
use roost_model::throttle::OperationClass;

use super::{Connection, Done};
use crate::address::IdEncoding;
use crate::backlog::DeliveryGuard;
use crate::engine::Delivery;
use crate::message::{self, Recipient};

impl Connection {
    pub(super) fn on_command(
        &mut self,
        delivery: &Delivery,
        id_encoding: Option<IdEncoding>,
        guard: DeliveryGuard,
    ) {
        let link = delivery.link;
        let id = delivery.delivery;
        let (recipient, draft) = match message::decode_command(&delivery.payload, id_encoding) {
            Ok(read) => read,
            Err(refusal) => return self.send_outcome(link, id, Err(refusal)),
        };
        if let Err(refusal) = self.edge.throttle(OperationClass::Message) {
            return self.send_outcome(link, id, Err(refusal));
        }
        let hub = self.edge.client().clone();
        self.start_work(async move {
            let enqueued = enqueue(&hub, recipient, draft).await;
            drop(guard);
            Done::Outcome {
                link,
                delivery: id,
                result: enqueued,
            }
        });
    }
}

async fn enqueue(
    hub: &HubClient,
    recipient: Recipient,
    draft: MessageDraft,
) -> Result<(), Refusal> {
    let Recipient { to, fallback } = recipient;
    let Some(fallback) = fallback else {
        return check_and_enqueue(hub, &to, draft).await;
    };
    match check_and_enqueue(hub, &to, draft.clone()).await {
        Err(missing) if missing.code().http_status() == 404 => {
            check_and_enqueue(hub, &fallback, draft).await
        }
        enqueued => enqueued,
    }
}

async fn check_and_enqueue(
    hub: &HubClient,
    to: &Identity,
    draft: MessageDraft,
) -> Result<(), Refusal> {
    roost_broker::check_command(hub, to, &draft.content).await?;
    hub.enqueue(to, draft).await?;
    Ok(())
}
