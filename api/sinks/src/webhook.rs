//! Webhooks: CloudEvents 1.0 in the structured or batched mode of its HTTP binding, signed as Standard Webhooks 1.0.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::{BoxFuture, join_all};
use reqwest::Client;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use ring::hmac;
use roost_actors::sink::{Destination, Sink, Verdict};
use roost_model::routing::{Endpoint, Failure, RoutedMessage};
use roost_model::{MessageSource, Timestamp};
use serde::Serialize;
use url::Url;

use crate::batching::{Halving, of_distinct_senders};
use crate::dial::{Dialer, first_url};
use crate::failure::misconfigured;
use crate::forms::{Body, Properties, SystemProperties, global_id, write_json};
use crate::http;

const MAX_BATCH_SIZE: u32 = 5000;
/// Requests of one lane at a time, when each has one event.
const CONCURRENCY: usize = 8;
const OWN_HEADERS: [&str; 4] = [
    "host",
    "content-type",
    "content-length",
    "transfer-encoding",
];

struct Webhook {
    to: Destination,
    client: Client,
    url: Url,
    headers: HeaderMap,
    key: Option<hmac::Key>,
    /// None sends each event by itself.
    batches: Option<Halving>,
}

/// Telemetry has the type and data that Event Grid gives it.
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

pub(crate) fn check(endpoint: &Endpoint) -> Result<(), String> {
    if endpoint
        .max_batch_size
        .is_some_and(|size| !(1..=MAX_BATCH_SIZE).contains(&size))
    {
        return Err(format!("maxBatchSize is 1 to {MAX_BATCH_SIZE}"));
    }
    http::check_credentials(endpoint)?;
    headers(endpoint).and(signing_key(endpoint)).map(drop)
}

pub(crate) fn connect(to: &Destination, dialer: &Dialer) -> Result<Box<dyn Sink>, Failure> {
    let endpoint = &to.endpoint;
    let url = first_url(endpoint).map_err(misconfigured)?;
    let batch_size = endpoint.max_batch_size.filter(|size| *size > 1);
    Ok(Box::new(Webhook {
        to: to.clone(),
        client: http::client(&url, endpoint, dialer)?,
        url,
        headers: headers(endpoint).map_err(misconfigured)?,
        key: signing_key(endpoint).map_err(misconfigured)?,
        batches: batch_size.map(|size| Halving::new(size as usize)),
    }))
}

fn headers(endpoint: &Endpoint) -> Result<HeaderMap, String> {
    let given = endpoint.headers.iter().flatten();
    given
        .map(|(name, value)| {
            match (
                HeaderName::try_from(name),
                HeaderValue::try_from(value.expose()),
            ) {
                (Ok(name), _) if OWN_HEADERS.contains(&name.as_str()) => {
                    Err(format!("the hub sets the header {name} itself"))
                }
                (Ok(name), Ok(value)) => Ok((name, value)),
                _ => Err(format!(
                    "the header {name:.64} has a sign that HTTP does not allow"
                )),
            }
        })
        .collect()
}

/// `whsec_` and base64, or any other text as it is.
fn signing_key(endpoint: &Endpoint) -> Result<Option<hmac::Key>, String> {
    let Some(text) = endpoint.signing_key.as_ref().map(|key| key.expose()) else {
        return Ok(None);
    };
    let bytes = match text.strip_prefix("whsec_") {
        Some(encoded) => STANDARD
            .decode(encoded)
            .map_err(|_| "signingKey has no base64 behind whsec_")?,
        None => text.into(),
    };
    Ok(Some(hmac::Key::new(hmac::HMAC_SHA256, &bytes)))
}

impl Webhook {
    fn event<'m>(&self, message: &'m RoutedMessage) -> CloudEvent<'m> {
        let device = &message.sender.device;
        CloudEvent {
            specversion: "1.0",
            id: message.id(),
            source: format!("//{}", self.to.hub),
            r#type: match message.source {
                MessageSource::Telemetry => "Microsoft.Devices.DeviceTelemetry".to_owned(),
                other => format!("Roost.{}", other.name()),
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

    /// Posts at least one message.
    fn post(
        &self,
        messages: &[RoutedMessage],
        now: Timestamp,
    ) -> impl Future<Output = Result<Verdict, Failure>> + use<> {
        let events: Vec<_> = messages.iter().map(|message| self.event(message)).collect();
        // The specification keeps the dot for its signed content.
        let (mut body, mut id) = (
            Vec::new(),
            global_id(&self.to.hub, &messages[0]).replace('.', "_"),
        );
        let content_type = if self.batches.is_some() {
            write_json(&mut body, &events);
            id += &format!("+{}", messages.len());
            "application/cloudevents-batch+json; charset=utf-8"
        } else {
            write_json(&mut body, &events[0]);
            "application/cloudevents+json; charset=utf-8"
        };
        let request = self
            .client
            .post(self.url.clone())
            .header(CONTENT_TYPE, content_type);
        let mut request =
            http::authorize(request, &self.to.endpoint, "Bearer").headers(self.headers.clone());
        if let Some(key) = &self.key {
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
        http::post(request.body(body))
    }
}

impl Sink for Webhook {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        let batch = self.batches.as_ref().map(|batches| batches.batch(messages));
        let requests: Vec<_> = match batch {
            Some(batch) => vec![self.post(batch, now)],
            None => of_distinct_senders(messages, CONCURRENCY)
                .chunks(1)
                .map(|one| self.post(one, now))
                .collect(),
        };
        Box::pin(async move {
            let mut verdicts = join_all(requests)
                .await
                .into_iter()
                .collect::<Result<Vec<_>, _>>()?;
            Ok(match batch.zip(self.batches.as_mut()) {
                Some((batch, batches)) => batches.settle(batch.len(), verdicts.remove(0)),
                None => verdicts,
            })
        })
    }
}
