//! Webhooks: CloudEvents 1.0 in the structured or batched mode of its HTTP binding, signed as Standard Webhooks 1.0.

mod requests;

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use futures::future::BoxFuture;
use reqwest::Client;
use reqwest::header::{CONTENT_TYPE, HeaderMap};
use ring::{digest, hmac};
use roost_actors::sink::{Destination, Sink, SinkError, Verdict};
use roost_model::headers::global_id;
use roost_model::routing::{Endpoint, RoutedMessage};
use roost_model::{HubName, MessageSource, SequenceNumber, Timestamp};
use serde::{Serialize, Serializer};
use url::Url;

use self::requests::Requests;
use crate::dial::Dialer;
use crate::forms::{Body, Properties, write_json};
use crate::http::{self, Credentials};
use crate::invalid::{InvalidSetting, first_url, invalid};
use crate::tls::Tls;
use crate::transport::Transport;

const MAX_BATCH_SIZE: u32 = 5000;
/// The default and the highest limit of a route worker's concurrent requests.
const MAX_CONCURRENCY: u32 = 128;
/// Maps routing property names to their Event Grid names. Source: IoT Hub developer guide, "Create and read IoT Hub
/// messages", system property names by endpoint.
const EVENT_GRID_NAMES: [(&str, &str); 10] = [
    ("connectionDeviceId", "iothub-connection-device-id"),
    ("connectionModuleId", "iothub-connection-module-id"),
    ("connectionAuthMethod", "iothub-connection-auth-method"),
    (
        "connectionDeviceGenerationId",
        "iothub-connection-auth-generation-id",
    ),
    ("enqueuedTime", "iothub-enqueuedtime"),
    ("contentType", "iothub-content-type"),
    ("contentEncoding", "iothub-content-encoding"),
    ("messageId", "message-id"),
    ("correlationId", "correlation-id"),
    ("userId", "user-id"),
];

pub(crate) struct Settings {
    url: Url,
    tls: Tls,
    credentials: Credentials,
    headers: HeaderMap,
    key: Option<Box<hmac::Key>>,
    /// Maximum number of events per request. `None` disables batching.
    batch_size: Option<u32>,
    concurrency: u32,
}

struct Webhook {
    settings: Settings,
    hub: HubName,
    client: Client,
}

struct WebhookSink {
    webhook: Webhook,
    requests: Requests,
}

/// Serializes system properties under both their routing names and their Event Grid names.
struct SystemProperties<'m>(&'m RoutedMessage);

/// A CloudEvent. Telemetry has the same type and data as in Event Grid.
#[derive(Serialize)]
struct CloudEvent<'m> {
    specversion: &'static str,
    id: String,
    source: String,
    r#type: String,
    subject: String,
    time: String,
    datacontenttype: &'static str,
    data: Data<'m>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Data<'m> {
    properties: Properties<'m>,
    system_properties: SystemProperties<'m>,
    body: Body<'m>,
}

impl Serialize for SystemProperties<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let both = self.0.system_properties().flat_map(|(name, value)| {
            let alias = EVENT_GRID_NAMES
                .iter()
                .find(|(routing_name, _)| *routing_name == name);
            let alias = alias.map(|(_, alias)| (*alias, value.clone()));
            std::iter::once((name, value)).chain(alias)
        });
        to.collect_map(both.chain([("iothub-message-source", Cow::from(self.0.kind().name()))]))
    }
}

impl Settings {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        for (name, value, max) in [
            ("maxBatchSize", endpoint.max_batch_size, MAX_BATCH_SIZE),
            ("maxConcurrency", endpoint.max_concurrency, MAX_CONCURRENCY),
        ] {
            if value.is_some_and(|it| !(1..=max).contains(&it)) {
                return Err(invalid(name, format!("must be 1 to {max}")));
            }
        }
        Ok(Self {
            url: first_url(endpoint)?,
            tls: Tls::parse(endpoint)?,
            credentials: Credentials::parse(endpoint)?,
            headers: http::headers(endpoint)?,
            key: signing_key(endpoint)?.map(Box::new),
            batch_size: endpoint.max_batch_size.filter(|size| *size > 1),
            concurrency: endpoint.max_concurrency.unwrap_or(MAX_CONCURRENCY),
        })
    }

    pub(crate) fn transport(&self) -> Transport {
        Transport::http(&self.url, &self.tls)
    }

    pub(crate) fn connect(
        self,
        to: &Destination,
        dialer: &Dialer,
    ) -> Result<Box<dyn Sink>, SinkError> {
        Ok(Box::new(WebhookSink {
            requests: Requests::new(
                self.batch_size.unwrap_or(1) as usize,
                self.concurrency as usize,
            ),
            webhook: Webhook {
                hub: to.hub.clone(),
                client: http::client(&self.url, &self.tls, dialer)?,
                settings: self,
            },
        }))
    }
}

/// Parses the signing key: base64 after a `whsec_` prefix, and raw text otherwise.
fn signing_key(endpoint: &Endpoint) -> Result<Option<hmac::Key>, InvalidSetting> {
    let Some(text) = endpoint.signing_key.as_ref().map(|key| key.expose()) else {
        return Ok(None);
    };
    let bytes = match text.strip_prefix("whsec_") {
        Some(encoded) => STANDARD
            .decode(encoded)
            .map_err(|_| invalid("signingKey", "expected base64 after whsec_"))?,
        None => text.into(),
    };
    Ok(Some(hmac::Key::new(hmac::HMAC_SHA256, &bytes)))
}

/// Returns the suffix of a batch's `webhook-id`: its length, plus a digest if the events are not consecutive. The
/// digest distinguishes batches with the same first event and length, which two endpoints can produce.
pub(crate) fn batch_suffix(sequences: &[SequenceNumber]) -> String {
    if sequences.windows(2).all(|pair| pair[0].next() == pair[1]) {
        return format!("+{}", sequences.len());
    }
    let mut hasher = digest::Context::new(&digest::SHA256);
    for sequence in sequences {
        hasher.update(&sequence.get().to_be_bytes());
    }
    let digest = URL_SAFE_NO_PAD.encode(&hasher.finish().as_ref()[..9]);
    format!("+{}+{digest}", sequences.len())
}

impl Webhook {
    fn event<'m>(&self, message: &'m RoutedMessage) -> CloudEvent<'m> {
        let device = &message.sender.device;
        CloudEvent {
            specversion: "1.0",
            id: message.id(),
            source: format!("//{}", self.hub),
            r#type: match message.source {
                MessageSource::Telemetry => "Microsoft.Devices.DeviceTelemetry".to_owned(),
                _ => format!("Roost.{}", message.kind().name()),
            },
            subject: match &message.sender.module {
                Some(module) => format!("devices/{device}/modules/{module}"),
                None => format!("devices/{device}"),
            },
            time: message.enqueued_at.to_iso(),
            datacontenttype: "application/json",
            data: Data {
                properties: Properties(message),
                system_properties: SystemProperties(message),
                body: Body(message),
            },
        }
    }

    /// Posts `messages`, which must not be empty.
    fn post(
        &self,
        messages: &[&RoutedMessage],
        now: Timestamp,
    ) -> impl Future<Output = Verdict> + use<> {
        let events: Vec<_> = messages.iter().map(|message| self.event(message)).collect();
        // The specification reserves the dot as the separator in signed content.
        let mut body = Vec::new();
        let mut id = global_id(&self.hub, messages[0]).replace('.', "_");
        let content_type = if self.settings.batch_size.is_some() {
            write_json(&mut body, &events);
            id += &batch_suffix(&Vec::from_iter(
                messages.iter().map(|message| message.sequence),
            ));
            "application/cloudevents-batch+json; charset=utf-8"
        } else {
            write_json(&mut body, &events[0]);
            "application/cloudevents+json; charset=utf-8"
        };
        let request = self
            .client
            .post(self.settings.url.clone())
            .header(CONTENT_TYPE, content_type);
        let mut request = self
            .settings
            .credentials
            .authorize(request, "Bearer")
            .headers(self.settings.headers.clone());
        if let Some(key) = &self.settings.key {
            let mut signature = hmac::Context::with_key(key);
            signature.update(format!("{id}.{}.", now.as_secs()).as_bytes());
            signature.update(&body);
            request = request
                .header("webhook-id", id)
                .header("webhook-timestamp", now.as_secs())
                .header(
                    "webhook-signature",
                    format!("v1,{}", STANDARD.encode(signature.sign())),
                );
        }
        http::post(request.body(body), |status| status.is_success(), now)
    }
}

impl Sink for WebhookSink {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>> {
        let Self { webhook, requests } = self;
        let webhook = &*webhook;
        Box::pin(async move {
            Ok(requests
                .send(messages, |batch| webhook.post(batch, now))
                .await)
        })
    }
}
