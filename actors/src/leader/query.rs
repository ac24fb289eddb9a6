//! Queries at a partition's leader.

pub(super) mod indexing;

use std::time::Duration;

use roost_cluster::blocking;
use roost_model::ErrorCode;
use roost_model::query::{Program, Query};
use roost_partition::{QueryFailure, QueryRun};
use tokio::time::Instant;

use super::{Leadership, ServeAtLeader};
use crate::node::metrics;
use crate::node::query::inline;
use crate::node::query::inline::InlineBudget;
use crate::wire::error::{Refused, storage_error};
use crate::wire::query::{QueryAnswer, RunQuerySlice};
use crate::wire::request::Answer;

/// The longest wait for a permit; by then the caller has given up.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(8);

/// Runs one slice (a time-limited step) of a query linearizably.
///
/// A short index lookup runs on this thread. Other work runs on a blocking thread, at most one per CPU. It stops when
/// the request's time budget is spent, or when a caller on this node cancels.
impl ServeAtLeader for RunQuerySlice {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let query = Query::parse_stored(&self.text)
            .map_err(|error| Refused::rejected(ErrorCode::ArgumentInvalid, error.to_string()))?;
        // Confirm leadership before taking a permit, so that a node's partitions can all confirm it concurrently.
        leadership.barrier().await?;
        let program = Program::compile(&query);
        let (run, elapsed) = match run_inline(leadership, &program, &self)? {
            Some(found) => found,
            None => run_blocking(leadership, program, self).await?,
        };
        metrics::query_slice(&leadership.context.hub, &run.plan, run.looked_at, elapsed);
        leadership.state.indexing.record_use(leadership, &run);
        let QueryRun {
            part,
            next,
            plan,
            looked_at,
            ..
        } = run;
        Ok(QueryAnswer {
            part,
            next,
            plan,
            looked_at,
        })
    }
}

/// Runs a small query on this thread; `None` if it does not finish within the inline budget.
fn run_inline(
    leadership: &Leadership,
    program: &Program,
    request: &RunQuerySlice,
) -> Result<Option<(QueryRun, Duration)>, Refused> {
    if !inline::is_eligible(&request.text, program) {
        return Ok(None);
    }
    let result = InlineBudget::default().query(leadership.reader(), program, &request.slice);
    let result = result.map_err(refusal)?;
    Ok(result.filter(|(run, _)| inline::is_complete(program, run, &request.slice)))
}

async fn run_blocking(
    leadership: &Leadership,
    program: Program,
    request: RunQuerySlice,
) -> Result<(QueryRun, Duration), Refused> {
    let permit = tokio::time::timeout(
        PERMIT_TIMEOUT,
        leadership
            .context
            .node
            .query_permits
            .acquire(leadership.context.hub.id()),
    )
    .await;
    let (Ok(_permit), true) = (permit, request.wanted.is_wanted()) else {
        return Err(Refused::NotLeader(None));
    };
    let reader = leadership.reader().clone();
    let time_budget = Duration::from_millis(u64::from(request.work_ms));
    let task = blocking::run(move || {
        let started = Instant::now();
        let should_continue = || started.elapsed() < time_budget && request.wanted.is_wanted();
        let run = reader.query(&program, &request.slice, &should_continue);
        (run, started.elapsed())
    });
    let (run, elapsed) = task.await.map_err(|error| {
        tracing::error!(%error, "a query task failed");
        Refused::rejected(ErrorCode::ServerError, "the query task failed")
    })?;
    Ok((run.map_err(refusal)?, elapsed))
}

fn refusal(failure: QueryFailure) -> Refused {
    match failure {
        QueryFailure::Partition(error) => storage_error(error),
        too_large => Refused::rejected(ErrorCode::ArgumentInvalid, too_large.to_string()),
    }
}
