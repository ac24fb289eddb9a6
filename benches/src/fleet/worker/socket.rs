//! Devices with an MQTT connection of their own.

use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use roost_model::{Identity, encode_resource, sign};
use roost_mqtt::azure;
use roost_mqtt::client::{Client, ConnectOptions, QoS, Tls};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::connection::Connection;
use super::shared::{Offer, Shared, SlotState};
use crate::cluster::device_name;
use crate::fleet::protocol::Temporary;
use crate::sensor::Sensor;

/// The maximum number of unacknowledged messages per device.
const WINDOW: usize = 16;
/// The keep-alive interval, which is the same as in Azure's C SDK.
const KEEP_ALIVE_SECONDS: u16 = 240;
/// How long a device waits for CONNACK, and for its twin.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a visitor (a device that only connects and disconnects) waits for CONNACK.
const VISIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Connects, and sends a message for each [`Offer`] until the connection ends.
pub(super) async fn serve(
    connection: &mut Connection<'_>,
    offers: &mut mpsc::Receiver<Offer>,
) -> anyhow::Result<Infallible> {
    let shared = connection.shared;
    let (client, identity) = Box::pin(connect(connection, RESPONSE_TIMEOUT)).await?;
    if shared.assignment.reads_twins {
        timeout(RESPONSE_TIMEOUT, read_twin(&client))
            .await
            .context("the twin read timed out")??;
    }
    connection.device_attached();
    let topic = azure::telemetry_topic(&identity, &[]);
    let mut sensor = Sensor::new(connection.slot, shared.assignment.message_size);
    let mut pending = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some(offer) = offers.recv(), if pending.len() < WINDOW => {
                let ack = client.publish(&topic, &sensor.next_body(), QoS::AtLeastOnce).await?;
                pending.push(async move { ack.await.map(|()| offer) });
            }
            Some(offer) = pending.next() => connection.record_response(&offer?, true),
            ended = client.closed() => bail!("the connection has ended: {ended}"),
        }
    }
}

/// Connects and disconnects once for each [`Offer`].
pub(super) async fn visit(shared: Rc<Shared>, slot: usize, mut offers: mpsc::Receiver<Offer>) {
    while let Some(offer) = offers.recv().await {
        let connection = Connection::new(&shared, slot, 0, None);
        let set_busy = |is_busy| shared.states[slot].update(|state| SlotState { is_busy, ..state });
        set_busy(true);
        let connected = Box::pin(connect(&connection, VISIT_TIMEOUT)).await;
        connection.record_response(&offer, connected.is_ok());
        drop(offer);
        match connected {
            Ok((client, _)) => client.disconnect().await,
            Err(error) => shared.counts().record_reason(&error.to_string()),
        }
        set_busy(false);
    }
}

async fn connect(
    connection: &Connection<'_>,
    timeout: Duration,
) -> anyhow::Result<(Client, Identity)> {
    let shared = connection.shared;
    let name = device_name(shared.number(connection.slot));
    let host = &shared.policy.host;
    let identity = Identity::device(name.parse()?);
    let resource = encode_resource(host, &["devices", &name]);
    let expiry = connection.token_expiry();
    let token = match connection.temporary() {
        Some(Temporary::Policy(_)) => {
            let policy = connection.policy()?;
            sign(&resource, &policy.key, expiry, Some(&policy.name))
        }
        _ => sign(&resource, &shared.device_key, expiry, None),
    };
    let address = shared.nodes[connection.node()].mqtt_address();
    let options = ConnectOptions {
        tls: Some(Tls {
            config: shared.tls.clone(),
            server_name: address.ip().into(),
        }),
        username: Some(azure::username(host.as_str(), &identity)),
        password: Some(token),
        clean_session: false,
        keep_alive: KEEP_ALIVE_SECONDS,
        window: WINDOW,
        timeout,
        ..ConnectOptions::new(address.to_string(), name)
    };
    Ok((Client::connect(options).await?, identity))
}

async fn read_twin(client: &Client) -> anyhow::Result<()> {
    client
        .subscribe(&[("$iothub/twin/res/#", QoS::AtMostOnce)])
        .await?;
    client
        .publish("$iothub/twin/GET/?$rid=1", &[], QoS::AtMostOnce)
        .await?
        .await?;
    let response = client
        .next_message()
        .await
        .context("the connection closed before the twin response")?;
    ensure!(
        response.topic.starts_with("$iothub/twin/res/200/"),
        "the twin read is refused"
    );
    Ok(())
}
