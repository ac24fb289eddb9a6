//! A device's stored telemetry: pages of events, latest values and series.

use std::ops::Range;
use std::time::Duration;

use roost_model::document::{FormerPartitions, HistorySettings};
use roost_model::telemetry::{EventQuery, LatestValues, ReadingHistory, ScanSummary, Series};
use roost_model::{ByteSize, ErrorCode, Identity, Level, MessageSource, Timestamp};
use tokio::time::Instant;

use super::events::{StoredEvent, try_replicas};
use super::{HubClient, REQUEST_TIMEOUT};
use crate::ask;
use crate::node::events::ReplicaError;
use crate::wire::error::{HubError, Refused};
use crate::wire::history::{Collector, ScanEvents, Scanned};
use crate::wire::registry::ReadIdentity;

/// The timeout for one replica, which may have to read as many bytes from disk as a query is allowed.
const SCAN_TIMEOUT: Duration = Duration::from_secs(20);

impl HubClient {
    /// Returns whether all nodes index events by device, and serve queries over them.
    pub fn has_history_index(&self) -> bool {
        self.context.meta_state().level >= Level::V0_4
    }

    /// Returns how the hub was partitioned before it was restored from a backup with a higher partition count.
    pub fn former_partitions(&self) -> FormerPartitions {
        self.context.stored()
    }

    /// Returns queries for all telemetry of an identity that was acknowledged before the call, newest first: one for its
    /// partition, and one for each former partition that retains events from before a restore moved the identity.
    ///
    /// # Errors
    /// 404001 or 404010 if it is not registered.
    pub async fn history_queries(&self, identity: &Identity) -> Result<Vec<EventQuery>, HubError> {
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
    pub async fn history_page(
        &self,
        query: &EventQuery,
        limit: usize,
        max_read: Option<ByteSize>,
    ) -> Result<(Vec<StoredEvent>, ScanSummary), HubError> {
        let mut budget: HistorySettings = self.context.section()?;
        if let Some(max_read) = max_read {
            budget.max_bytes_per_query = budget.max_bytes_per_query.min(max_read);
        }
        let scanned = self
            .scan_history(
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

    /// Returns the newest value of each field.
    ///
    /// # Errors
    /// As [`HubClient::history_queries`] and [`HubClient::history_page`].
    pub async fn history_latest(&self, identity: &Identity) -> Result<LatestValues, HubError> {
        let queries = self.history_queries(identity).await?;
        let budget = self.context.section()?;
        let scanned = self
            .scan_all(&queries, budget, Collector::Latest(LatestValues::default()))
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
    /// As [`HubClient::history_latest`], and 400004 if the series exceeds the per-query read limit or has too many
    /// points.
    pub async fn history_series(
        &self,
        identity: &Identity,
        times: Range<Timestamp>,
        series: Series,
    ) -> Result<(Series, ScanSummary), HubError> {
        let mut queries = self.history_queries(identity).await?;
        for query in &mut queries {
            query.times = times.clone();
        }
        let budget = self.context.section()?;
        let collector = self.series_collector(series);
        let scanned = self.scan_all(&queries, budget, collector).await?;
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
    /// As [`HubClient::history_page`].
    pub async fn history_series_page(
        &self,
        query: &EventQuery,
        series: Series,
        limits: HistorySettings,
    ) -> Result<(Series, ScanSummary), HubError> {
        let mut budget: HistorySettings = self.context.section()?;
        budget.max_events_per_query = budget.max_events_per_query.min(limits.max_events_per_query);
        budget.max_bytes_per_query = budget.max_bytes_per_query.min(limits.max_bytes_per_query);
        let collector = self.series_collector(series);
        let scanned = self.scan_history(query, budget, collector).await?;
        Ok((into_series(scanned.collector)?, scanned.summary))
    }

    /// Adds the readings in the newest messages of `query` to a page, within its limit and the hub's budget.
    ///
    /// # Errors
    /// As [`HubClient::history_page`].
    pub async fn history_readings(
        &self,
        query: &EventQuery,
        readings: ReadingHistory,
    ) -> Result<(ReadingHistory, ScanSummary), HubError> {
        let collector = Collector::Readings(readings);
        let scanned = self
            .scan_history(query, self.context.section()?, collector)
            .await?;
        match scanned.collector {
            Collector::Readings(readings) => Ok((readings, scanned.summary)),
            _ => Err(wrong_response()),
        }
    }

    fn series_collector(&self, series: Series) -> Collector {
        if self.level() >= Level::V0_5 {
            Collector::ExactSeries(series.into())
        } else {
            Collector::Series(series)
        }
    }

    /// Fills one collector from each query in turn, until it is full or a query exceeds `budget`. A scan that has only
    /// searched too much of the index is continued.
    async fn scan_all(
        &self,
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
                scanned = self.scan_history(&query, budget, scanned.collector).await?;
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
                budget.max_bytes_per_query =
                    ByteSize::new(bytes.saturating_sub(summary.bytes).max(1));
            }
        }
        Ok(scanned)
    }

    async fn scan_history(
        &self,
        query: &EventQuery,
        budget: HistorySettings,
        collector: Collector,
    ) -> Result<Scanned, HubError> {
        let context = &self.context;
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let scanning = try_replicas(context, query.partition, deadline, |node, lenient| {
            let request = ScanEvents {
                query: Box::new(query.clone()),
                budget,
                collector: Box::new(collector.clone()),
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
}

fn needs_more(collector: &Collector) -> bool {
    match collector {
        Collector::Events { limit, events } => events.len() < *limit,
        Collector::Latest(latest) => latest.needs_more(),
        Collector::Readings(_) => true,
        Collector::Series(series) => !series.has_too_many_points(),
        Collector::ExactSeries(series) => !series.has_too_many_points(),
    }
}

fn into_series(collector: Collector) -> Result<Series, HubError> {
    match collector {
        Collector::Series(series) => Ok(series),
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
