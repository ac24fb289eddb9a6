//! InfluxDB's line protocol over HTTP: one point for each message, with the values of its body as fields, or one for
//! each reading.

pub(crate) mod line;

use futures::future::BoxFuture;
use reqwest::{Client, StatusCode};
use roost_actors::sink::{Report, Sink, SinkError, Step, Verdict};
use roost_model::Timestamp;
use roost_model::routing::{Endpoint, RoutedMessage};
use url::Url;

use crate::batching::BatchBisector;
use crate::dial::Dialer;
use crate::http::{self, Credentials};
use crate::invalid::{InvalidSetting, first_url, invalid, parameter};
use crate::tls::Tls;
use crate::transport::Transport;

/// Maximum number of lines per batch, as recommended by InfluxDB's manual.
const BATCH_LINES: usize = 5000;
/// A batch is closed once it reaches this size.
const BATCH_BYTES: usize = 1 << 20;

pub(crate) struct Settings {
    url: Url,
    tls: Tls,
    credentials: Credentials,
    measurement: String,
}

struct Influx {
    settings: Settings,
    client: Client,
    bisector: BatchBisector,
}

impl Settings {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        let url = first_url(endpoint)?;
        if url.path() == "/" {
            return Err(invalid(
                "url",
                "expected the full write URL, such as https://host:8086/write?db=iot or \
                 https://host:8086/api/v2/write?org=acme&bucket=iot",
            ));
        }
        if parameter(&url, "precision").is_some_and(|unit| !unit.starts_with('n')) {
            return Err(invalid(
                "url",
                "times are written in nanoseconds, so omit the precision parameter",
            ));
        }
        let measurement = endpoint.measurement.as_deref().unwrap_or("telemetry");
        if measurement.is_empty() || measurement.starts_with('#') {
            return Err(invalid("measurement", "must not be empty or begin with #"));
        }
        Ok(Self {
            url,
            tls: Tls::parse(endpoint)?,
            credentials: Credentials::parse(endpoint)?,
            measurement: measurement.to_owned(),
        })
    }

    pub(crate) fn connect(self, dialer: &Dialer) -> Result<Box<dyn Sink>, SinkError> {
        Ok(Box::new(Influx {
            client: http::client(&self.url, &self.tls, dialer)?,
            bisector: BatchBisector::new(BATCH_LINES),
            settings: self,
        }))
    }

    pub(crate) fn transport(&self) -> Transport {
        Transport::http(&self.url, &self.tls)
    }

    /// Writes no points, which makes the server check the credentials, the database and the right to write.
    pub(crate) async fn probe(self, dialer: &Dialer, report: &mut Report) -> Result<(), SinkError> {
        let client = http::client(&self.url, &self.tls, dialer)?;
        match self.write(&client, String::new(), Timestamp(0)).await {
            Verdict::Failed(failure) => return Err(failure),
            // Later versions of InfluxDB refuse an empty write.
            Verdict::Refused(reason, _)
                if reason.contains("points") || reason.contains("empty") =>
            {
                let reason = format!("the server refuses a write without points: {reason}");
                report.skip(Step::Right, reason);
            }
            Verdict::Refused(reason, _) => report.fail(Step::Target, reason, &["url"]),
            _ => report.pass(Step::Right, "the server accepted a write without points"),
        }
        Ok(())
    }

    async fn write(&self, client: &Client, lines: String, now: Timestamp) -> Verdict {
        let request = client.post(self.url.clone()).body(lines);
        let request = self.credentials.authorize(request, "Token");
        // InfluxDB 2 returns 200 for other paths, so require 204.
        http::post(request, |status| status == StatusCode::NO_CONTENT, now).await
    }
}

impl Sink for Influx {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>> {
        Box::pin(async move {
            let mut body = String::new();
            let mut count = 0;
            for message in self.bisector.batch(messages) {
                match line::of(&self.settings.measurement, message) {
                    Ok(line) if body.len() < BATCH_BYTES => body += &line,
                    Err(reason) if count == 0 => {
                        return Ok(vec![Verdict::Unfit(reason.to_string())]);
                    }
                    _ => break,
                }
                count += 1;
            }
            // After a partial write, resent lines overwrite the points already stored.
            let verdict = self.settings.write(&self.client, body, now).await;
            Ok(self.bisector.record_verdict(count, verdict))
        })
    }
}
