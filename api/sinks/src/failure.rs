//! Makes failures of libraries' errors and of silence.

use std::error::Error;
use std::time::Duration;

use roost_model::routing::{Failure, FailureKind};
use tokio::time::{Instant, timeout_at};

/// Below the lane's own timeout, which would forget what the endpoint has taken by then.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// The error with all its causes, each once.
pub(crate) fn describe(error: &(dyn Error + 'static)) -> String {
    let causes = std::iter::successors(error.source(), |cause| (*cause).source());
    causes
        .map(ToString::to_string)
        .fold(error.to_string(), |text, cause| {
            if text.contains(&cause) {
                text
            } else {
                format!("{text}: {cause}")
            }
        })
}

pub(crate) fn transient(error: impl Error + 'static) -> Failure {
    Failure::new(FailureKind::Transient, describe(&error))
}

/// The time within which an endpoint's server has to answer what a sink has sent at once.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadline(Instant);

impl Deadline {
    pub(crate) fn start() -> Self {
        Self(Instant::now() + ANSWER_TIMEOUT)
    }

    /// Work that is done already counts, also when the time is over.
    pub(crate) async fn limit<T>(
        self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let silent = |_| {
            Failure::new(
                FailureKind::Timeout,
                format!("no answer within {ANSWER_TIMEOUT:?}"),
            )
        };
        timeout_at(self.0, work).await.map_err(silent)?
    }
}
