//! Queries over the whole hub: every leader answers for its partitions, here it is put together.
//!
//! ```text
//!  text ─► Program ─► slices to the leaders ─► Rows     in the order of partitions and keys; few of them
//!                                                       are found at this node's own replicas
//!            ▲                                 Ordered  merged by place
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

use roost_model::query::{Output, Program, Query, Source};
use roost_model::{ErrorCode, Identity, PartitionId};
use tokio::sync::Semaphore;

use super::HubClient;
use crate::wire::error::HubError;
use crate::wire::query::wanted::Interest;
use continuation::{Continuation, Position};

/// How long a page may take, over all partitions: the Java SDK waits 24 seconds for an answer.
const LONGEST: Duration = Duration::from_secs(20);
/// Bytes of JSON that fill a page.
const PAGE_BYTES: u32 = 4 << 20;

/// Rows or groups of one page, and how to go on.
#[derive(Debug)]
struct Gathered {
    rows: Vec<Vec<u8>>,
    /// Behind the last row; none when there is nothing more.
    next: Option<Position>,
}

/// One page of a query's answer.
#[derive(Debug, Clone)]
pub struct QueryPage {
    /// Whether rows are whole twins.
    pub twins: bool,
    /// Each a JSON object.
    pub rows: Vec<Vec<u8>>,
    /// The token for the next page; none on the last page.
    pub continuation: Option<String>,
    /// How rows were found.
    pub plan: QueryExplanation,
}

/// The plans by which the leaders found the rows.
#[derive(Debug, Clone, Default)]
pub struct QueryExplanation {
    /// The ways, and how many slices went each.
    pub plans: BTreeMap<String, u32>,
    /// Rows that were looked at.
    pub looked_at: u64,
}

/// A query on its way.
struct Running<'a> {
    client: &'a HubClient,
    text: &'a str,
    program: Program,
    partitions: Vec<PartitionId>,
    /// Rows of this page.
    limit: usize,
    /// Dropped when the caller stops waiting, which cancels local work.
    interest: Interest,
    /// Turns for slices behind the first ones.
    further: Semaphore,
    explanation: parking_lot::Mutex<QueryExplanation>,
}

impl HubClient {
    /// Answers a page of at most `limit` rows (at least one) of a query over all partitions.
    ///
    /// Linearizable partition by partition: every write acknowledged before the call is seen.
    ///
    /// # Errors
    /// 400004 for what is no query, for a continuation of another query, and for more groups than there may
    /// be; 400024 when rows in an order or groups cannot be found in time; 503001 when a partition has no leader.
    pub async fn query(
        &self,
        text: &str,
        limit: u32,
        continuation: Option<&str>,
    ) -> Result<QueryPage, HubError> {
        // Leaders of earlier releases know names in one spelling only.
        let (query, spelled) = Query::parse_and_spell(text)
            .map_err(|error| HubError::new(ErrorCode::ArgumentInvalid, error.to_string()))?;
        let program = Program::compile(&query);
        let scope = continuation::scope(self.context.hub.id(), text);
        let from = continuation
            .map(|token| Continuation::read(token, &scope))
            .transpose()?;
        let (delivered, position) =
            from.map_or((0, None), |from| (from.delivered, Some(from.position)));
        let left = program
            .top
            .map_or(u64::MAX, |top| top.saturating_sub(delivered));
        let limit = u64::from(limit.max(1)).min(left) as usize;
        let twins = program.output == Output::Twins && program.source != Source::Jobs;
        let partitions = self.asked(&program)?;
        let running = Running {
            client: self,
            text: &spelled,
            program,
            limit,
            interest: Interest::default(),
            further: Semaphore::new(self.further_at_once(&partitions)),
            partitions,
            explanation: parking_lot::Mutex::default(),
        };
        let gathered = match (limit, &running.program.output) {
            (0, _) => Gathered {
                rows: Vec::new(),
                next: None,
            },
            (_, Output::Groups { columns, .. }) => {
                in_time(running.groups(columns, position)).await?
            }
            _ if running.program.order.is_empty() => running.rows(position).await?,
            _ => in_time(running.ordered(position)).await?,
        };
        let delivered = delivered.saturating_add(gathered.rows.len() as u64);
        let over = running.program.top.is_some_and(|top| delivered >= top);
        let next = gathered.next.filter(|_| !over);
        Ok(QueryPage {
            twins,
            rows: gathered.rows,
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

    /// The partitions that may hold rows of the answer, ascending.
    fn asked(&self, program: &Program) -> Result<Vec<PartitionId>, HubError> {
        if self.partition_count() == 0 {
            return Err(self.context.absent());
        }
        let Some(devices) = program.named_devices() else {
            return Ok(self.all_partitions().collect());
        };
        let mut homes = devices
            .into_iter()
            .map(|device| self.home(&Identity::device(device)))
            .collect::<Result<Vec<_>, _>>()?;
        homes.sort_unstable();
        homes.dedup();
        Ok(homes)
    }
}

/// Limits the time for a page that needs a scan of all rows. A retry would take as long, so the
/// error is not transient.
async fn in_time(
    page: impl Future<Output = Result<Gathered, HubError>>,
) -> Result<Gathered, HubError> {
    tokio::time::timeout(LONGEST, page)
        .await
        .unwrap_or_else(|_| {
            let seconds = LONGEST.as_secs();
            let reason = format!(
                "the query was not answered within {seconds} seconds: narrow it, best by an equality such as \
                 tags.site = 'north', for which the hub keeps an index"
            );
            Err(HubError::new(ErrorCode::RequestTimedOut, reason))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_page_that_needs_every_row_is_given_up_when_its_time_is_over() {
        let page = |seconds| async move {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            Ok(Gathered {
                rows: Vec::new(),
                next: None,
            })
        };
        assert!(in_time(page(19)).await.is_ok());
        let error = in_time(page(21)).await.unwrap_err();
        assert_eq!(error.code(), ErrorCode::RequestTimedOut);
        assert!(!error.code().is_transient());
        assert!(error.to_string().contains("narrow it"), "{error}");
    }
}
