//! Runs a query over the whole hub: sends it to the partitions' leaders and merges their results.
//!
//! ```text
//!  text ─► Program ─► slices to the leaders ─► Rows     in the order of partitions and keys; small results
//!                                                       are read from this node's own replicas
//!            ▲                                 Ordered  merged by sort key
//!  continuation: a position, not a cursor      Groups   parts of aggregates merged
//! ```

mod continuation;
mod groups;
mod local;
mod ordered;
mod rows;
mod slices;

use std::collections::BTreeMap;
use std::time::Duration;

use roost_model::customer::Customers;
use roost_model::query::{Output, Program, Query, Source};
use roost_model::{ErrorCode, Identity, PartitionId};
use tokio::sync::Semaphore;

use super::HubClient;
use crate::wire::error::HubError;
use crate::wire::query::wanted::CancelOnDrop;
use continuation::{Continuation, Position};

/// Timeout for one page over all partitions. The Java SDK waits 24 seconds for a response.
const PAGE_TIMEOUT: Duration = Duration::from_secs(20);
/// A page is full once it holds this many bytes of JSON.
const PAGE_BYTES: u32 = 4 << 20;

/// The rows or groups of one page.
#[derive(Debug)]
struct ResultPage {
    rows: Vec<Vec<u8>>,
    /// The position after the last row, or `None` on the last page.
    next: Option<Position>,
}

/// One page of a query's result.
#[derive(Debug, Clone)]
pub struct QueryPage {
    /// Whether rows are whole twins.
    pub twins: bool,
    /// One JSON object per row.
    pub rows: Vec<Vec<u8>>,
    /// The token for the next page; none on the last page.
    pub continuation: Option<String>,
    /// How rows were found.
    pub plan: QueryExplanation,
}

/// The plans by which the leaders found the rows.
#[derive(Debug, Clone, Default)]
pub struct QueryExplanation {
    /// The number of slices that used each plan. A slice is one time-limited step of a query in one partition.
    pub plans: BTreeMap<String, u32>,
    /// The number of rows scanned.
    pub looked_at: u64,
}

/// A query in progress.
struct RunningQuery<'a> {
    client: &'a HubClient,
    text: &'a str,
    program: Program,
    partitions: Vec<PartitionId>,
    /// The maximum number of rows in this page.
    limit: usize,
    /// Whether the caller must not learn the ids of devices that do not match.
    is_limited: bool,
    /// Dropped when the caller stops waiting, which cancels local work.
    cancel_guard: CancelOnDrop,
    /// Limits concurrent slices, other than the first of each partition.
    follow_up_permits: Semaphore,
    explanation: parking_lot::Mutex<QueryExplanation>,
}

impl HubClient {
    /// Runs a query over all partitions and returns a page of up to `limit` rows. A `limit` of zero counts as one.
    ///
    /// Linearizable partition by partition: every write acknowledged before the call is seen.
    ///
    /// # Errors
    /// 400004 for an invalid query, another query's continuation or too many groups; 400024 if an ordered or grouped
    /// query times out; 503001 if a partition has no leader.
    pub async fn query(
        &self,
        text: &str,
        limit: u32,
        continuation: Option<&str>,
    ) -> Result<QueryPage, HubError> {
        self.query_for(None, text, limit, continuation).await
    }

    /// Like [`HubClient::query`], over only the devices of `customers`, if those are given.
    ///
    /// # Errors
    /// Also 401002 if a query for customers has another source than `devices`.
    pub async fn query_for(
        &self,
        customers: Option<&Customers>,
        text: &str,
        limit: u32,
        continuation: Option<&str>,
    ) -> Result<QueryPage, HubError> {
        // Normalize names, because leaders read the text in its stored form.
        let (mut query, mut normalized) = Query::parse_and_spell(text)
            .map_err(|error| HubError::new(ErrorCode::ArgumentInvalid, error.to_string()))?;
        if let Some(customers) = customers {
            if query.source != Source::Devices {
                let reason = format!(
                    "your access is limited to the devices of {customers}, so you can only query FROM devices"
                );
                return Err(HubError::new(ErrorCode::IotHubUnauthorizedAccess, reason));
            }
            query = customers.restrict(query);
            normalized = query.to_string();
        }
        let program = Program::compile(&query);
        let scope = continuation::scope(self.context.hub.id(), text);
        let from = continuation
            .map(|token| Continuation::read(token, &scope))
            .transpose()?;
        let (delivered, position) =
            from.map_or((0, None), |from| (from.delivered, Some(from.position)));
        let remaining = program
            .top
            .map_or(u64::MAX, |top| top.saturating_sub(delivered));
        let limit = u64::from(limit.max(1)).min(remaining) as usize;
        let twins = program.output == Output::Twins && program.source != Source::Jobs;
        let partitions = self.target_partitions(&program)?;
        let running = RunningQuery {
            client: self,
            text: &normalized,
            program,
            limit,
            is_limited: customers.is_some(),
            cancel_guard: CancelOnDrop::default(),
            follow_up_permits: Semaphore::new(self.follow_up_concurrency(&partitions)),
            partitions,
            explanation: parking_lot::Mutex::default(),
        };
        let result = match (limit, &running.program.output) {
            (0, _) => ResultPage {
                rows: Vec::new(),
                next: None,
            },
            (_, Output::Groups { columns, .. }) => {
                with_page_timeout(running.groups(columns, position)).await?
            }
            _ if running.program.order.is_empty() => running.rows(position).await?,
            _ => with_page_timeout(running.ordered(position)).await?,
        };
        let delivered = delivered.saturating_add(result.rows.len() as u64);
        let is_complete = running.program.top.is_some_and(|top| delivered >= top);
        let next = result.next.filter(|_| !is_complete);
        Ok(QueryPage {
            twins,
            rows: result.rows,
            continuation: next.map(|position| {
                Continuation {
                    delivered,
                    position,
                }
                .write(&scope)
            }),
            plan: running.explanation.into_inner(),
        })
    }

    /// Returns the partitions that may hold matching rows, in ascending order.
    fn target_partitions(&self, program: &Program) -> Result<Vec<PartitionId>, HubError> {
        if self.partition_count() == 0 {
            return Err(self.context.missing_hub_error());
        }
        let Some(devices) = program.named_devices() else {
            return Ok(self.partitions().collect());
        };
        let mut partitions = devices
            .into_iter()
            .map(|device| self.try_partition_of(&Identity::device(device)))
            .collect::<Result<Vec<_>, _>>()?;
        partitions.sort_unstable();
        partitions.dedup();
        Ok(partitions)
    }
}

/// Limits the time for a page that needs a scan of all rows. A retry would take as long, so the
/// error is not transient.
async fn with_page_timeout(
    page: impl Future<Output = Result<ResultPage, HubError>>,
) -> Result<ResultPage, HubError> {
    tokio::time::timeout(PAGE_TIMEOUT, page)
        .await
        .unwrap_or_else(|_| {
            let seconds = PAGE_TIMEOUT.as_secs();
            let reason = format!(
                "the query was not answered within {seconds} seconds: narrow it, preferably with an equality such as \
                 tags.site = 'north', for which the hub keeps an index"
            );
            Err(HubError::new(ErrorCode::RequestTimedOut, reason))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_full_scan_times_out_with_a_permanent_error() {
        let page = |seconds| async move {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            Ok(ResultPage {
                rows: Vec::new(),
                next: None,
            })
        };
        assert!(with_page_timeout(page(19)).await.is_ok());
        let error = with_page_timeout(page(21)).await.unwrap_err();
        assert_eq!(error.code(), ErrorCode::RequestTimedOut);
        assert!(!error.code().is_transient());
        assert!(error.to_string().contains("narrow it"), "{error}");
    }
}
