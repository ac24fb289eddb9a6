//! Devices that receive pushed messages, twin changes and methods, as over MQTT.

use std::time::Duration;

use roost_edge::{Delivery, Departure, Session};
use roost_model::{Channel, Settlement};

use super::messages::number;
use super::telemetry::attach_with_random_expiry;
use super::{Client, Device};
use crate::history::{Call, Outcome, Value};

/// The maximum duration of a session, in milliseconds.
const LONGEST_SESSION: u64 = 4_000;

/// Connects a random device and processes its deliveries.
pub(super) async fn run(mut client: Client) {
    while !client.is_stopping() {
        let device = client.pick_any();
        if let Some(session) = attach_with_random_expiry(&mut client, &device).await {
            let subscribed = session.subscribe(|channels| {
                let wanted = [
                    Channel::DeviceBound,
                    Channel::DesiredProperties,
                    Channel::Methods,
                ];
                wanted.into_iter().fold(channels, |all, one| all.with(one))
            });
            if subscribed.await.is_ok() {
                let length = Duration::from_millis(client.random.between(100, LONGEST_SESSION));
                let stopped = client.stopped();
                // An interrupted session leaves its locked messages to the next one.
                tokio::select! {
                    () = handle_deliveries(&mut client, &device, &session) => {}
                    () = tokio::time::sleep(length) => {}
                    () = stopped => {}
                }
            }
            session.detach(Departure::Lost).await;
        }
        client.idle(500).await;
    }
}

async fn handle_deliveries(client: &mut Client, device: &Device, session: &Session) {
    let name = || device.name.clone();
    let epoch = session.epoch();
    loop {
        let delivery = tokio::select! {
            biased;
            _ = session.closed() => return,
            delivery = session.next_delivery() => delivery,
        };
        match delivery {
            Delivery::Desired { version, .. } => {
                let device = name();
                let notice = Call::Notice {
                    device,
                    epoch,
                    version,
                };
                client.begin(notice).end(Outcome::Done(Value::Nothing));
            }
            Delivery::Stream(offer) => offer.reply.reject(),
            Delivery::Method(request) => {
                let number = request.name.parse().unwrap_or(0);
                let perform = Call::Perform {
                    device: name(),
                    number,
                };
                client.begin(perform).end(Outcome::Done(Value::Nothing));
                client.idle(100).await;
                request.reply.send(number as i32, Vec::new());
            }
            Delivery::Message(message) => {
                let deliver = Call::Deliver {
                    device: name(),
                    epoch,
                    message: number(&message.content),
                };
                client.begin(deliver).end(Outcome::Done(Value::Nothing));
                client.idle(50).await;
                // Settling has no response, so the operation stays open.
                drop(client.begin(Call::Complete {
                    device: name(),
                    message: number(&message.content),
                }));
                session.settle(message.lock, Settlement::Complete);
            }
        }
    }
}
