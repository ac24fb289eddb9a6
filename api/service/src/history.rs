//! A device's stored telemetry: pages of events, latest values and series.

use std::ops::Range;
use std::time::Duration;

use easy_ext::ext;
use roost_actors::node::events::ReplicaError;
use roost_actors::wire::error::Refused;
use roost_actors::wire::history::{Collector, ScanEvents, Scanned};
use roost_actors::wire::registry::ReadIdentity;
use roost_actors::{HubClient, HubError, REQUEST_TIMEOUT, StoredEvent, ask, try_replicas};
use roost_model::codec::Extension;
use roost_model::document::HistorySettings;
use roost_model::telemetry::{EventQuery, LatestValues, ReadingHistory, ScanSummary, Series};
use roost_model::{ByteSize, ErrorCode, Identity, MessageSource, Timestamp};
use tokio::time::Instant;

/// The timeout for one replica, which may have to read as many bytes from disk as a query is allowed.
const SCAN_TIMEOUT: Duration = Duration::from_secs(20);

/// The part of a device's history that a caller has asked for.
#[derive(Debug, Clone)]
pub struct HistoryRange {
    pub times: Range<Timestamp>,
    /// The time from which the caller may see the history.
    pub handover: Timestamp,
}

impl HistoryRange {
    /// Returns the times that the caller may see.
    pub fn visible(&self) -> Range<Timestamp> {
        let start = self.times.start.max(self.handover);
        start..self.times.end.max(start)
    }
}

/// Queries over stored telemetry.
#[ext(HistoryExt)]
pub impl HubClient {
    /// Returns queries for an identity's telemetry within `times`, as of the call, newest first: one for its
    /// partition, and one for each former partition that retains events from before a restore moved the identity.
    ///
    /// # Errors
    /// 404001 or 404010 if it is not registered.
    async fn history_queries(
        &self,
        identity: &Identity,
        times: HistoryRange,
    ) -> Result<Vec<EventQuery>, HubError> {
        let partition = self.try_partition_of(identity)?;
        let read = ReadIdentity {
            identity: identity.clone(),
        };
        let generation = self.ask(partition, read).await?.record.generation;
        let ranges = self
            .former_partitions()
            .ranges_of(&identity.device, self.partition_count().max(1));
        let mut queries = Vec::new();
        for (partition, range) in ranges {
            let info = self.partition_info(partition).await?;
            if range.end <= info.begin_sequence {
                continue;
            }
            let end = range.end.min(info.next_sequence);
            let mut query = EventQuery::of_identity(partition, identity, generation, end);
            query.sequences.start = range.start;
            query.times = times.visible();
            query.handover = Some(times.handover).filter(|it| !it.is_never()).into();
            query.sources = vec![MessageSource::Telemetry.name().to_owned()];
            queries.push(query);
        }
        Ok(queries)
    }

    /// Returns up to `limit` events. The page ends early at 1 MiB, or at the hub's per-query read limit. `max_read`
    /// lowers that limit.
    ///
    /// # Errors
    /// 503001 if no replica responds.
    async fn history_page(
        &self,
        query: &EventQuery,
        limit: usize,
        max_read: Option<ByteSize>,
    ) -> Result<(Vec<StoredEvent>, ScanSummary), HubError> {
        let mut budget: HistorySettings = self.section()?;
        if let Some(max_read) = max_read {
            budget.max_bytes_per_query = budget.max_bytes_per_query.min(max_read);
        }
        let scanned = scan_history(
            self,
            query,
            budget,
            Collector::Events {
                limit,
                events: Vec::new(),
            },
        )
        .await?;
        let Collector::Events { events, .. } = scanned.collector else {
            return Err(wrong_response());
        };
        let events = events
            .into_iter()
            .map(|(sequence, enqueued_at, record)| StoredEvent {
                sequence,
                enqueued_at,
                record,
            });
        Ok((events.collect(), scanned.summary))
    }

    /// Returns the newest value of each field, within `times`.
    ///
    /// # Errors
    /// As [`HistoryExt::history_queries`] and [`HistoryExt::history_page`].
    async fn history_latest(
        &self,
        identity: &Identity,
        times: HistoryRange,
    ) -> Result<LatestValues, HubError> {
        let queries = self.history_queries(identity, times).await?;
        let budget = self.section()?;
        let scanned = scan_all(
            self,
            &queries,
            budget,
            Collector::Latest(LatestValues::default()),
        )
        .await?;
        let Collector::Latest(mut latest) = scanned.collector else {
            return Err(wrong_response());
        };
        latest.is_truncated |= scanned.summary.within_budget.is_some();
        Ok(latest)
    }

    /// Fills an empty series from all messages that were enqueued within `times`.
    ///
    /// # Errors
    /// As [`HistoryExt::history_latest`], and 400004 if the series exceeds the per-query read limit or has too many
    /// points.
    async fn history_series(
        &self,
        identity: &Identity,
        times: HistoryRange,
        series: Series,
    ) -> Result<(Series, ScanSummary), HubError> {
        let queries = self.history_queries(identity, times).await?;
        let budget = self.section()?;
        let collector = Collector::ExactSeries(series.into());
        let scanned = scan_all(self, &queries, budget, collector).await?;
        let series = into_series(scanned.collector)?;
        if let Some(allowed_range) = &scanned.summary.within_budget {
            return Err(over_budget(&budget, allowed_range));
        }
        if series.has_too_many_points() {
            let reason = format!(
                "step gives more than {} points: use a longer step, a shorter range or fewer fields",
                Series::MAX_POINTS
            );
            return Err(HubError::new(ErrorCode::ArgumentInvalid, reason));
        }
        Ok((series, scanned.summary))
    }

    /// Adds the newest messages of `query` to a series, within both `limits` and the hub's budget. `limits` must keep
    /// the series within [`Series::MAX_POINTS`].
    ///
    /// # Errors
    /// As [`HistoryExt::history_page`].
    async fn history_series_page(
        &self,
        query: &EventQuery,
        series: Series,
        limits: HistorySettings,
    ) -> Result<(Series, ScanSummary), HubError> {
        let mut budget: HistorySettings = self.section()?;
        budget.max_events_per_query = budget.max_events_per_query.min(limits.max_events_per_query);
        budget.max_bytes_per_query = budget.max_bytes_per_query.min(limits.max_bytes_per_query);
        let collector = Collector::ExactSeries(series.into());
        let scanned = scan_history(self, query, budget, collector).await?;
        Ok((into_series(scanned.collector)?, scanned.summary))
    }

    /// Adds the readings in the newest messages of `query` to a page, within its limit and the hub's budget.
    ///
    /// # Errors
    /// As [`HistoryExt::history_page`].
    async fn history_readings(
        &self,
        query: &EventQuery,
        readings: ReadingHistory,
    ) -> Result<(ReadingHistory, ScanSummary), HubError> {
        let collector = Collector::Readings(readings);
        let scanned = scan_history(self, query, self.section()?, collector).await?;
        match scanned.collector {
            Collector::Readings(readings) => Ok((readings, scanned.summary)),
            _ => Err(wrong_response()),
        }
    }
}

/// Fills one collector from each query in turn, until it is full or a query exceeds `budget`. A scan that has only
/// searched too much of the index is continued.
async fn scan_all(
    hub: &HubClient,
    queries: &[EventQuery],
    budget: HistorySettings,
    collector: Collector,
) -> Result<Scanned, HubError> {
    let mut scanned = Scanned {
        collector,
        summary: ScanSummary::default(),
    };
    for query in queries {
        let mut query = query.clone();
        let mut budget = budget;
        loop {
            scanned = scan_history(hub, &query, budget, scanned.collector).await?;
            let summary = &scanned.summary;
            if summary.remaining.is_empty() {
                break;
            }
            if summary.within_budget.is_some() || !needs_more(&scanned.collector) {
                return Ok(scanned);
            }
            query.sequences = summary.remaining.clone();
            // With one byte left, the next scan still reads a batch, whose time the error needs.
            let bytes = budget.max_bytes_per_query.bytes();
            budget.max_bytes_per_query = ByteSize::new(bytes.saturating_sub(summary.bytes).max(1));
        }
    }
    Ok(scanned)
}

async fn scan_history(
    hub: &HubClient,
    query: &EventQuery,
    budget: HistorySettings,
    collector: Collector,
) -> Result<Scanned, HubError> {
    let context = &hub.context;
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let scanning = try_replicas(context, query.partition, deadline, |node, lenient| {
        let request = ScanEvents {
            query: Box::new(query.clone()),
            budget,
            collector: Box::new(collector.clone()),
            decoders: Extension(Vec::from_iter(context.definitions().decoders.version())),
            lenient,
        };
        async move {
            if Instant::now() >= deadline + SCAN_TIMEOUT {
                return Err(ReplicaError::Unavailable);
            }
            let response = ask::node(context, node, request, SCAN_TIMEOUT).await;
            response.map_err(|refused| match refused {
                Refused::Rejected { .. } => ReplicaError::Damaged(refused.into()),
                Refused::NotLeader(_) | Refused::Unknown => ReplicaError::Unavailable,
            })
        }
    });
    scanning.await
}

fn needs_more(collector: &Collector) -> bool {
    match collector {
        Collector::Events { limit, events } => events.len() < *limit,
        Collector::Latest(latest) => latest.needs_more(),
        Collector::ExactSeries(series) => !series.has_too_many_points(),
        _ => true,
    }
}

fn into_series(collector: Collector) -> Result<Series, HubError> {
    match collector {
        Collector::ExactSeries(series) => Ok(series.into_series()),
        _ => Err(wrong_response()),
    }
}

fn over_budget(budget: &HistorySettings, allowed_range: &Range<Timestamp>) -> HubError {
    let advice = if allowed_range.is_empty() {
        "raise the limit, because the newest events alone exceed it".to_owned()
    } else {
        format!(
            "a range that fits is from={}&to={}",
            allowed_range.start, allowed_range.end
        )
    };
    let reason = format!(
        "from and to span more than {} events (history.max_events_per_query) or {} (history.max_bytes_per_query): {advice}",
        budget.max_events_per_query, budget.max_bytes_per_query
    );
    HubError::new(ErrorCode::ArgumentInvalid, reason)
}

fn wrong_response() -> HubError {
    HubError::new(
        ErrorCode::ServerError,
        "a replica returned an unexpected response type",
    )
}
