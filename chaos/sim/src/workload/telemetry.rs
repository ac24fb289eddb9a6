//! A client that connects devices and sends telemetry, while other clients may connect the same devices elsewhere.

use std::time::Duration;

use bytes::Bytes;
use roost_edge::{ConnectRequest, Credential, Departure, Protocol, Session};
use roost_model::{Event, Identity, Timestamp};
use tokio::task::JoinSet;

use super::{Client, Device, host_of};
use crate::history::{Call, Outcome, Value};

/// The maximum number of events per session.
const LONGEST_SESSION: u64 = 60;
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// Bounds of the time until or since a token's expiry, in milliseconds.
const SHORTEST_TOKEN: u64 = 4_000;
const LONGEST_TOKEN: u64 = 24 * 60 * 60 * 1000;
/// The maximum number of unacknowledged events per session.
const WINDOW: usize = 8;
/// The padding of a large event, in bytes.
const PADDING: usize = 6_000;
/// How long a session waits for the acknowledgements of its last events.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Repeatedly connects a random device and sends events for a while.
pub(super) async fn run(mut client: Client) {
    while !client.is_stopping() {
        let device = client.pick_any();
        match attach_with_random_expiry(&mut client, &device).await {
            Some(session) => send(&mut client, &device, session).await,
            None => client.idle(200).await,
        }
        client.idle(300).await;
    }
}

/// Connects with a token that is good for a day.
pub(super) async fn attach(client: &Client, device: &Device) -> Option<Session> {
    let expires_at = client.now().saturating_add(DAY);
    attach_until(client, device, expires_at).await
}

/// Connects with a token that is valid for a random time, or has expired.
pub(super) async fn attach_with_random_expiry(
    client: &mut Client,
    device: &Device,
) -> Option<Session> {
    let now = client.now();
    let by = Duration::from_millis(client.random.magnitude(SHORTEST_TOKEN, LONGEST_TOKEN));
    let expires_at = if client.random.chance(95) {
        now.saturating_add(by)
    } else {
        now.saturating_sub(by)
    };
    attach_until(client, device, expires_at).await
}

async fn attach_until(client: &Client, device: &Device, expires_at: Timestamp) -> Option<Session> {
    // A token's expiry has a resolution of one second.
    let expires_at = Timestamp::from_secs(expires_at.as_secs());
    let credential = Credential::Sas(device.token(expires_at));
    connect(client, &device.identity, credential, expires_at).await
}

/// Connects with a credential that expires at `expires_at`, and records the attempt in the history.
pub(super) async fn connect(
    client: &Client,
    identity: &Identity,
    credential: Credential,
    expires_at: Timestamp,
) -> Option<Session> {
    let request = connect_request(client, identity, credential);
    let call = Call::Attach {
        device: identity.device.as_str().to_owned(),
        expires_at,
    };
    let open = client.begin(call);
    match client.services.edge.connect(request).await {
        Ok(session) => {
            open.end(Outcome::Done(Value::Session(session.epoch())));
            Some(session)
        }
        Err(refusal) => {
            open.end(refusal.into());
            None
        }
    }
}

/// A request to connect to the client's hub.
pub(super) fn connect_request(
    client: &Client,
    identity: &Identity,
    credential: Credential,
) -> ConnectRequest {
    ConnectRequest {
        identity: identity.clone(),
        host: host_of(client.shared.hub).to_owned(),
        credential,
        protocol: Protocol::Mqtt,
        peer: "sim".to_owned(),
        model_id: None,
        clean_session: client.services.node.get().is_multiple_of(2),
        will: None,
        auth_chain: None,
        is_multiplexed: false,
    }
}

/// Returns an event containing `number`. A large one exceeds the disk's atomic write size.
fn event(number: u64, is_large: bool) -> Event {
    let mut event = Event {
        body: Bytes::from(number.to_string()),
        ..Event::default()
    };
    if is_large {
        let padding = Some("x".repeat(PADDING));
        event.properties.push(("padding".to_owned(), padding));
    }
    event
}

async fn send(client: &mut Client, device: &Device, session: Session) {
    let mut in_flight = JoinSet::new();
    for _ in 0..client.random.between(1, LONGEST_SESSION) {
        if client.is_stopping() {
            break;
        }
        let number = client.next_value();
        let event = event(number, client.random.chance(5));
        let call = Call::Send {
            device: device.name.clone(),
            epoch: session.epoch(),
            number,
        };
        let open = client.begin(call);
        match session.send(event).await {
            Ok(receipt) => {
                in_flight.spawn(async move {
                    let stored = receipt.await.map(|()| Value::Nothing);
                    // Events in flight when a session ends have an unknown outcome.
                    open.end(stored.map_or(Outcome::Unknown, Outcome::Done));
                });
            }
            Err(refusal) => {
                open.end(refusal.into());
                break;
            }
        }
        while in_flight.len() >= WINDOW {
            in_flight.join_next().await;
        }
        // Send in bursts, so that one log entry holds several events and some events are always in flight.
        if client.random.chance(20) {
            client.idle(300).await;
        }
    }
    let all = async { while in_flight.join_next().await.is_some() {} };
    // Events that are not acknowledged by then have an unknown outcome.
    let _ = tokio::time::timeout(WAIT_TIMEOUT, all).await;
    let how = *client.random.pick(&[Departure::Clean, Departure::Lost]);
    session.detach(how).await;
}
