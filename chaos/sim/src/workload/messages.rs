//! Cloud-to-device messages: a back end that sends, and devices that poll.

use std::time::Duration;

use bytes::Bytes;
use roost_actors::MessageDraft;
use roost_edge::{Credential, QueueRequest, Receive, Settle};
use roost_model::{Acknowledge, Event, Settlement, SystemProperty};

use super::{Client, Device, FAR_FUTURE};
use crate::history::{Call, End, Outcome, Value};

/// The time to live of expiring messages, in milliseconds.
const SHORTEST_LIFE: u64 = 100;
const LONGEST_LIFE: u64 = 4_000;

/// Sends messages to random devices, requesting feedback.
pub(super) async fn send(mut client: Client) {
    while !client.is_stopping() {
        let device = client.pick_any();
        let message = client.next_value();
        let expires = client.random.chance(20);
        let life = client.random.between(SHORTEST_LIFE, LONGEST_LIFE);
        let expires_at = client.now().saturating_add(Duration::from_millis(life));
        let expires_at = expires.then_some(expires_at);
        let open = client.begin(Call::Enqueue {
            device: device.name.clone(),
            message,
            expires_at,
        });
        let draft = MessageDraft {
            content: Event {
                system: vec![(SystemProperty::MessageId, message.to_string())],
                body: Bytes::from(message.to_string()),
                ..Event::default()
            },
            acknowledge: Acknowledge::Full,
            expires_at,
        };
        let hub = client.services.system.hub();
        let sent = hub.enqueue(&device.identity, draft).await;
        open.end(Outcome::of(sent.map(|_| Value::Nothing)));
        client.idle(400).await;
    }
}

/// Reads feedback until the clients stop, or with `to_the_end` until the process exits.
pub(super) async fn read_feedback(mut client: Client, to_the_end: bool) {
    while to_the_end || !client.is_stopping() {
        read_feedback_once(&mut client).await;
        client.idle(600).await;
    }
}

async fn read_feedback_once(client: &mut Client) {
    let hub = client.services.system.hub();
    let open = client.begin(Call::ReceiveFeedback);
    // Feedback that is lost in transit is redelivered.
    let Ok(feedback) = hub.receive_feedback().await else {
        return open.end(Outcome::Unknown);
    };
    let Some(feedback) = feedback else {
        return open.end(Outcome::Done(Value::Feedback(Vec::new())));
    };
    let records = feedback.batch.records.into_iter();
    let ends = records.map(|record| {
        let message = record.original_message_id.and_then(|id| id.parse().ok());
        End {
            message: message.unwrap_or(0),
            status: record.status,
            at: record.at,
        }
    });
    let ends: Vec<End> = ends.collect();
    let messages = ends.iter().map(|end| end.message).collect();
    open.end(Outcome::Done(Value::Feedback(ends)));
    if client.random.chance(20) {
        // A failure is harmless: the lock expires.
        let _ = hub
            .settle_feedback(feedback.lock, Settlement::Abandon)
            .await;
        return;
    }
    let open = client.begin(Call::CompleteFeedback { messages });
    let settled = hub
        .settle_feedback(feedback.lock, Settlement::Complete)
        .await;
    open.end(Outcome::of(settled.map(|()| Value::Nothing)));
}

/// Repeatedly polls for a random device's next message, as over HTTPS, and completes or abandons it.
pub(super) async fn fetch(mut client: Client) {
    while !client.is_stopping() {
        let device = client.pick_any();
        let open = client.begin(Call::Receive {
            device: device.name.clone(),
        });
        let edge = client.services.edge.clone();
        let received = edge.receive(request(&device, Receive(None))).await;
        let message = received.as_ref().ok().cloned().flatten();
        open.end(Outcome::of(received.map(|message| {
            Value::Message(message.as_ref().map(|message| number(&message.content)))
        })));
        client.idle(300).await;
        let Some(message) = message else { continue };
        let settle = |how| {
            let lock = message.lock;
            request(&device, Settle { lock, how })
        };
        if client.random.chance(30) {
            // A failure is harmless: the lock expires.
            let _ = edge.settle(settle(Settlement::Abandon)).await;
            continue;
        }
        let open = client.begin(Call::Complete {
            device: device.name.clone(),
            message: number(&message.content),
        });
        let settled = edge.settle(settle(Settlement::Complete)).await;
        open.end(Outcome::of(settled.map(|()| Value::Nothing)));
    }
}

fn request<W>(device: &Device, what: W) -> QueueRequest<W> {
    QueueRequest {
        identity: device.identity.clone(),
        host: device.host.to_owned(),
        credential: Credential::Sas(device.token(FAR_FUTURE)),
        what,
    }
}

/// Parses the number in a message's body. Every message has one, because only this workload sends messages.
pub(crate) fn number(message: &Event) -> u64 {
    std::str::from_utf8(&message.body)
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(0)
}
