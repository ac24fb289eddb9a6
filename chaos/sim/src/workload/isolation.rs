//! Clients that would notice if hubs shared keys or sessions.

use roost_cluster::FIRST_HUB;
use roost_edge::{Credential, Departure};
use roost_model::HubId;

use super::{Client, Device, FAR_FUTURE, register, telemetry};
use crate::history::{Call, Outcome, Value};

/// A device that all hubs register, and that never connects to the first one.
const RESIDENT: &str = "resident";

/// Connects devices with the keys of the same device ids in other hubs, deleted ones included.
pub(super) async fn try_foreign_keys(mut client: Client) {
    while !client.is_stopping() {
        let device = client.pick_device();
        // Skip the key of a later hub, which becomes valid once that hub takes over the name.
        let key_of = match client.shared.hub {
            FIRST_HUB => u64::from(FIRST_HUB.0) + client.random.between(1, 2),
            HubId(own) => client
                .random
                .between(FIRST_HUB.0.into(), u64::from(own) - 1),
        };
        let key_of = HubId(key_of as u16);
        let Ok(mut namesake) = Device::new(key_of, &device.name) else {
            return;
        };
        // The token names this hub or the other one.
        if client.random.chance(50) {
            namesake.host = device.host;
        }
        let credential = Credential::Sas(namesake.token(FAR_FUTURE));
        let request = telemetry::connect_request(&client, &device.identity, credential);
        let open = client.begin(Call::AttachWithForeignKey {
            device: device.name,
            key_of,
        });
        let session = client.services.edge.connect(request).await;
        open.end(Outcome::of(
            session.map(|session| Value::Session(session.epoch())),
        ));
        client.idle(800).await;
    }
}

/// In the first hub, checks that [`RESIDENT`] never appears connected. In any other hub, keeps that device connected.
pub(super) async fn hold_or_watch_session(mut client: Client) {
    let Some(device) = register(&client, RESIDENT).await else {
        return;
    };
    while !client.is_stopping() {
        if client.shared.hub == FIRST_HUB {
            watch_session(&client, &device).await;
        } else {
            hold_session(&client, &device).await;
        }
        client.idle(800).await;
    }
}

async fn watch_session(client: &Client, device: &Device) {
    let view = client
        .services
        .system
        .hub()
        .identity(&device.identity)
        .await;
    if view.is_ok_and(|view| view.connected) {
        let device = device.name.clone();
        client
            .begin(Call::SeeForeignSession { device })
            .end(Outcome::Done(Value::Nothing));
    }
}

/// Holds a session until it closes or the client is stopped. The clients of a deleted hub are never stopped, so this
/// client is reported as stuck if its session outlives the hub.
async fn hold_session(client: &Client, device: &Device) {
    if let Some(session) = telemetry::attach(client, device).await {
        tokio::select! {
            _ = session.closed() => {}
            () = client.stopped() => {}
        }
        session.detach(Departure::Clean).await;
    }
}
