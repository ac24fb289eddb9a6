//! InfluxDB's line protocol over HTTP: one point for each message, with the values of its JSON body as fields.

use std::fmt::Write as _;

use futures::future::BoxFuture;
use reqwest::Client;
use roost_actors::sink::{Destination, Sink, Verdict};
use roost_model::Timestamp;
use roost_model::routing::{Endpoint, Failure, RoutedMessage};
use serde_json::Value as Json;
use url::Url;

use crate::batching::Halving;
use crate::dial::{Dialer, first_url};
use crate::failure::misconfigured;
use crate::http;

/// The size that InfluxDB's manual recommends.
const BATCH_LINES: usize = 5000;
/// A body with long names around many values would grow without bound, since each field repeats its path.
const MAX_LINE_BYTES: usize = 1 << 20;
const NANOS_PER_MILLI: u64 = 1_000_000;

struct Influx {
    endpoint: Endpoint,
    client: Client,
    url: Url,
    batches: Halving,
}

pub(crate) fn check(endpoint: &Endpoint) -> Result<(), String> {
    let url = first_url(endpoint)?;
    if url.path() == "/" {
        return Err(
            "url is the whole address for writing, such as https://host:8086/write?db=iot or \
                    https://host:8086/api/v2/write?org=acme&bucket=iot"
                .into(),
        );
    }
    if url
        .query_pairs()
        .any(|(name, value)| name == "precision" && !value.starts_with('n'))
    {
        return Err("times are written in nanoseconds: leave precision out of url".into());
    }
    if endpoint
        .measurement
        .as_ref()
        .is_some_and(|name| name.is_empty() || name.starts_with('#'))
    {
        return Err("measurement is empty or begins with #".into());
    }
    http::check_credentials(endpoint)
}

pub(crate) fn connect(to: &Destination, dialer: &Dialer) -> Result<Box<dyn Sink>, Failure> {
    let url = first_url(&to.endpoint).map_err(misconfigured)?;
    Ok(Box::new(Influx {
        endpoint: to.endpoint.clone(),
        client: http::client(&url, &to.endpoint, dialer)?,
        url,
        batches: Halving::new(BATCH_LINES),
    }))
}

impl Sink for Influx {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        Box::pin(async move {
            let measurement = self.endpoint.measurement.as_deref().unwrap_or("telemetry");
            let (mut body, mut count) = (String::new(), 0);
            for message in self.batches.batch(messages) {
                match line(measurement, message) {
                    Ok(line) if body.len() < MAX_LINE_BYTES => body += &line,
                    Err(reason) if count == 0 => {
                        return Ok(vec![Verdict::Refused(reason.to_owned())]);
                    }
                    _ => break,
                }
                count += 1;
            }
            let request =
                http::authorize(self.client.post(self.url.clone()), &self.endpoint, "Token");
            // After a partial write the good lines come again, and are written over.
            Ok(self
                .batches
                .settle(count, http::post(request.body(body)).await?))
        })
    }
}

/// The sender and the enrichments are its tags. The nanoseconds of its time come from the sequence number, so that a
/// repeat replaces the point and no two events share one.
pub(crate) fn line(measurement: &str, message: &RoutedMessage) -> Result<String, &'static str> {
    let body = message
        .text()
        .and_then(|text| serde_json::from_str::<Json>(&text).ok());
    let mut line = escape(measurement, ", ");
    let module = message
        .sender
        .module
        .as_ref()
        .map_or("", |module| module.as_str());
    let sender = [
        ("deviceId", message.sender.device.as_str()),
        ("moduleId", module),
    ];
    let enrichments = message
        .enrichments
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()));
    for (key, value) in sender
        .into_iter()
        .chain(enrichments)
        .filter(|(_, value)| !value.is_empty())
    {
        let _ = write!(line, ",{}={}", escape(key, ",= "), escape(value, ",= "));
    }
    let mut fields = String::new();
    write_fields(&mut fields, "", &body.ok_or("its body is not JSON")?)?;
    let fields = fields
        .strip_prefix(',')
        .ok_or("its body has no number, text or truth value")?;
    let millis = message
        .enqueued_at
        .as_millis()
        .saturating_mul(NANOS_PER_MILLI);
    let _ = writeln!(
        line,
        " {fields} {}",
        millis.saturating_add(message.sequence.get() % NANOS_PER_MILLI)
    );
    Ok(line)
}

/// All numbers are floats: a field has one type, and devices write 20 for 20.0.
fn write_fields(out: &mut String, path: &str, value: &Json) -> Result<(), &'static str> {
    let below = |name: &str| {
        if path.is_empty() {
            name.to_owned()
        } else {
            format!("{path}.{name}")
        }
    };
    let text = match value {
        Json::Object(members) => {
            return members
                .iter()
                .try_for_each(|(name, value)| write_fields(out, &below(name), value));
        }
        Json::Array(items) => {
            let mut items = items.iter().enumerate();
            return items.try_for_each(|(index, value)| {
                write_fields(out, &below(&index.to_string()), value)
            });
        }
        Json::Null => return Ok(()),
        Json::Bool(_) | Json::Number(_) => value.to_string(),
        Json::String(text) => format!(
            "\"{}\"",
            text.replace('\\', r"\\")
                .replace('"', "\\\"")
                .replace('\n', r"\n")
        ),
    };
    let key = match path {
        "" => "value",
        // InfluxDB keeps this name for itself.
        "time" => "time_",
        path => path,
    };
    let _ = write!(out, ",{}={text}", escape(key, ",= "));
    if out.len() > MAX_LINE_BYTES {
        Err("its fields take more than 1 MiB")
    } else {
        Ok(())
    }
}

/// The protocol cannot write a line break or a final backslash in a name, so both kinds become `_`.
fn escape(name: &str, special: &str) -> String {
    name.chars().fold(String::new(), |mut text, sign| {
        if special.contains(sign) {
            text.push('\\');
        }
        text.push(if sign == '\\' || sign.is_control() {
            '_'
        } else {
            sign
        });
        text
    })
}
