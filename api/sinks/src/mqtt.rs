//! Another MQTT broker, by MQTT 3.1.1 with QoS 1, which keeps the order of one connection [MQTT-4.6.0-6].

use std::borrow::Cow;

use futures::future::BoxFuture;
use roost_actors::sink::{Destination, Sink, Verdict};
use roost_model::routing::{Encoding, Endpoint, Failure, FailureKind, RoutedMessage};
use roost_model::{HubName, Timestamp};
use roost_mqtt::client::{Client, ConnectError, ConnectOptions};

use crate::dial::{Dialer, Server, first_url};
use crate::failure::{describe, misconfigured, transient};
use crate::forms::{JsonRecord, Template, global_id, write_json};
use crate::tls;

/// Messages without an acknowledgement; mosquitto's own default for the other direction.
const WINDOW: usize = 20;
const BATCH: usize = 500;

struct Broker {
    client: Client,
    hub: HubName,
    topic: Template,
    /// Whether a message is a JSON record, or just its body.
    sends_records: bool,
}

pub(crate) fn check(endpoint: &Endpoint) -> Result<(), String> {
    if endpoint
        .encoding
        .is_some_and(|encoding| encoding != Encoding::Json)
    {
        return Err(
            "encoding is JSON for records with properties, or absent for bodies as they are".into(),
        );
    }
    topic(endpoint).map(drop)
}

fn topic(endpoint: &Endpoint) -> Result<Template, String> {
    Template::parse("topic", endpoint.topic.as_deref(), "/+#")
}

pub(crate) async fn connect(to: &Destination, dialer: &Dialer) -> Result<Box<dyn Sink>, Failure> {
    let endpoint = &to.endpoint;
    let url = first_url(endpoint).map_err(misconfigured)?;
    let is_secure = url.scheme() == "mqtts";
    let server = Server::of(&url, if is_secure { 8883 } else { 1883 });
    let options = ConnectOptions {
        username: endpoint.username.clone(),
        password: endpoint
            .password
            .as_ref()
            .map(|password| password.expose().to_owned()),
        window: WINDOW,
        // The same at every leader, so that the broker cuts off a deposed one.
        ..ConnectOptions::new(
            server.to_string(),
            format!("{}-{}-{}", to.hub, endpoint.name, to.partition),
        )
    };
    let stream = tls::open(dialer, &server, is_secure, endpoint).await?;
    let client = Client::connect_over(stream, options)
        .await
        .map_err(|error| match error {
            ConnectError::Refused(4 | 5) => {
                Failure::new(FailureKind::Unauthorized, describe(&error))
            }
            error => transient(error),
        })?;
    Ok(Box::new(Broker {
        client,
        hub: to.hub.clone(),
        topic: topic(endpoint).map_err(misconfigured)?,
        sends_records: endpoint.encoding.is_some(),
    }))
}

impl Broker {
    fn payload<'m>(&self, message: &'m RoutedMessage) -> Cow<'m, [u8]> {
        if !self.sends_records {
            return Cow::Borrowed(&message.event.body);
        }
        let (mut record, mut bytes) = (JsonRecord::of(message), Vec::new());
        record.event_id = Some(global_id(&self.hub, message));
        write_json(&mut bytes, &record);
        bytes.into()
    }
}

impl Sink for Broker {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        let batch = messages.iter().take(BATCH);
        let batch: Vec<_> = batch
            .map(|one| (self.topic.fill(one), self.payload(one)))
            .collect();
        Box::pin(async move {
            let verdicts = vec![Verdict::Accepted; batch.len()];
            let largest = batch
                .iter()
                .map(|(_, payload)| payload.len())
                .max()
                .unwrap_or(0);
            let published = async { self.client.publish_many(batch.into_iter()).await?.await };
            // MQTT 3.1.1 has no way to refuse a message but to close the connection.
            published.await.map(|_| verdicts).map_err(|error| {
                let hint = "if the broker takes less, set maxMessageSizeInBytes";
                Failure::new(
                    FailureKind::Transient,
                    format!("{error}; the largest message had {largest} bytes, and {hint}"),
                )
            })
        })
    }
}
