//! Sends this node's feed of operations to an OpenTelemetry collector, as OTLP/HTTP with JSON.
//!
//! The feed in the node's memory is the only queue: while the collector is unreachable the position does not advance,
//! and records that the feed drops are counted as lost. Each node sends its own records for every hub.
//!
//! Source: OpenTelemetry Protocol Specification, "OTLP/HTTP".

mod config;
mod logs;

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Client;
use reqwest::header::HeaderMap;
use roost_actors::sink::{SinkError, Verdict};
use roost_edge::Edge;
use roost_model::HubId;
use roost_model::feed::{FeedPosition, Operation, Severity};
use roost_model::routing::{Endpoint, FailureKind};
use roost_monitor::count_exported;
use tokio_util::sync::CancellationToken;
use url::Url;

use crate::config::RoutingConfig;
use crate::dial::Dialer;
use crate::http;
use crate::tls::Tls;
pub use config::{InvalidOtlpConfig, OtlpConfig};

/// The interval between export rounds.
const EXPORT_INTERVAL: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// Maximum number of pages per hub and round, so that a busy hub does not hold up the others.
const MAX_PAGES: usize = 20;

/// The exporter of one node.
#[derive(Debug)]
pub struct OtlpExporter {
    url: Url,
    headers: HeaderMap,
    tls: Tls,
    level: Severity,
    /// How far each hub's feed has been sent.
    positions: BTreeMap<HubId, FeedPosition>,
    /// The error of the last request, kept so that a repeated error is logged only once.
    last_error: Option<String>,
}

impl OtlpExporter {
    /// Creates the exporter, or returns `None` if no collector is configured.
    ///
    /// # Errors
    /// The endpoint or a header is invalid, or the CA's file is unusable.
    pub fn new(config: &OtlpConfig) -> Result<Option<Self>, InvalidOtlpConfig> {
        let Some(url) = config.url()? else {
            return Ok(None);
        };
        let mut endpoint = Endpoint::default();
        endpoint.ca_certificate = config.read_ca()?;
        let tls = Tls::parse(&endpoint)
            .map_err(|_| InvalidOtlpConfig::new("ca", "must be a file of certificates in PEM"))?;
        Ok(Some(OtlpExporter {
            url,
            headers: config.header_map()?,
            tls,
            level: config.level.into(),
            positions: BTreeMap::new(),
            last_error: None,
        }))
    }

    /// Exports until `shutdown`, then flushes once more.
    pub async fn run(mut self, edge: Edge, shutdown: CancellationToken) {
        let dialer = Dialer::new(&RoutingConfig::default(), None).await;
        let client = match http::client(&self.url, &self.tls, &dialer) {
            Ok(client) => client,
            Err(failure) => {
                return tracing::error!(reason = failure.reason, "the feed is not exported");
            }
        };
        let mut delay = EXPORT_INTERVAL;
        while !shutdown.is_cancelled() {
            shutdown
                .run_until_cancelled(tokio::time::sleep(delay))
                .await;
            delay = match self.export_all(&client, &edge).await {
                Ok(()) => EXPORT_INTERVAL,
                Err(failure) => failure
                    .retry_after
                    .unwrap_or(delay * 2)
                    .clamp(EXPORT_INTERVAL, MAX_BACKOFF),
            };
        }
    }

    async fn export_all(&mut self, client: &Client, edge: &Edge) -> Result<(), SinkError> {
        let hubs = edge.all_hubs();
        self.positions
            .retain(|id, _| hubs.iter().any(|hub| hub.cluster_hub().id() == *id));
        for hub in &hubs {
            self.export(client, hub).await?;
        }
        Ok(())
    }

    async fn export(&mut self, client: &Client, hub: &Edge) -> Result<(), SinkError> {
        let id = hub.cluster_hub().id();
        let node = hub.cluster_hub().cluster().me();
        for _ in 0..MAX_PAGES {
            let position = self.positions.get(&id).copied().unwrap_or_default();
            let Ok(mut page) = hub.client().read_feed(node, position, Duration::ZERO).await else {
                break;
            };
            if page.operations.is_empty() {
                break;
            }
            page.operations
                .retain(|operation| operation.level >= self.level);
            if !page.operations.is_empty() {
                self.send(client, hub, &page.operations).await?;
            }
            count_exported(0, page.missed);
            self.positions.insert(id, page.next);
        }
        Ok(())
    }

    /// Sends one request. Returns an error only if it should be retried.
    async fn send(
        &mut self,
        client: &Client,
        hub: &Edge,
        operations: &[Operation],
    ) -> Result<(), SinkError> {
        let body = logs::request(
            hub.hub_label(),
            hub.cluster_hub().cluster().me(),
            operations,
        );
        let request = client
            .post(self.url.clone())
            .headers(self.headers.clone())
            .json(&body);
        let count = operations.len() as u64;
        let sent = http::post_and_read(request, |status| status.is_success(), hub.now());
        let reason = match sent.await {
            Ok(response) => {
                let rejected = rejected_records(&response).min(count);
                if rejected > 0 {
                    self.warn(
                        &response,
                        "the OpenTelemetry collector rejected some records",
                    );
                } else if self.last_error.take().is_some() {
                    tracing::info!("the OpenTelemetry collector accepts the feed again");
                }
                count_exported(count - rejected, rejected);
                return Ok(());
            }
            Err(Verdict::Failed(failure))
                if !matches!(
                    failure.kind,
                    FailureKind::Unauthorized | FailureKind::NotFound
                ) =>
            {
                self.warn(
                    &failure.reason,
                    "the OpenTelemetry collector did not accept the feed; retrying",
                );
                return Err(failure);
            }
            Err(Verdict::Failed(SinkError { reason, .. }) | Verdict::Refused(reason, _)) => reason,
            Err(_) => String::new(),
        };
        // The protocol forbids sending a refused request again.
        self.warn(
            &reason,
            "the OpenTelemetry collector rejected the feed; dropping the records",
        );
        count_exported(0, count);
        Ok(())
    }

    fn warn(&mut self, reason: &str, message: &str) {
        if self.last_error.as_deref() != Some(reason) {
            tracing::warn!(reason, "{message}");
            self.last_error = Some(reason.to_owned());
        }
    }
}

/// Returns the number of records that a successful response reports as rejected. It may be a number or a string.
fn rejected_records(response: &str) -> u64 {
    let response: serde_json::Value = serde_json::from_str(response).unwrap_or_default();
    let count = &response["partialSuccess"]["rejectedLogRecords"];
    (count.as_u64().or_else(|| count.as_str()?.parse().ok())).unwrap_or(0)
}
