//! Proposes operations, and returns their typed outputs. A proposal fails if the leader's term has ended.

use roost_partition::operation::{OperationError, OperationResult, TypedOperation};

use super::Leadership;
use crate::wire::error::Refused;

/// The output of a committed operation, or the rule by which `apply` rejected it.
pub(super) type Applied<O> = Result<<O as TypedOperation>::Output, OperationError>;

impl Leadership {
    /// Proposes an operation and returns its output once a majority has stored it. A rejection by `apply` is returned as
    /// an error.
    pub(super) async fn propose<O: TypedOperation>(
        &self,
        operation: O,
    ) -> Result<O::Output, Refused> {
        Ok(self.try_propose(operation).await??)
    }

    /// Like [`Leadership::propose`], but returns a rejection as the inner error.
    pub(super) async fn try_propose<O: TypedOperation>(
        &self,
        operation: O,
    ) -> Result<Applied<O>, Refused> {
        typed_result::<O>(
            self.handle
                .propose_operation(self.term, operation.into())
                .await?,
        )
    }

    /// Proposes at least one operation, all in one entry. Each is applied or rejected by itself.
    pub(super) async fn propose_many<O: TypedOperation>(
        &self,
        operations: impl IntoIterator<Item = O>,
    ) -> Result<Vec<Applied<O>>, Refused> {
        let operations = operations.into_iter().map(Into::into).collect();
        let results = self
            .handle
            .propose_operations(self.term, operations)
            .await?;
        results.into_iter().map(typed_result::<O>).collect()
    }

    /// Queues an operation in the order of calls, and returns the future of its output.
    pub(super) async fn submit<O: TypedOperation>(
        &self,
        operation: O,
    ) -> Result<impl Future<Output = Result<O::Output, Refused>> + Send + use<O>, Refused> {
        let pending = self
            .handle
            .submit_operation(self.term, operation.into())
            .await?;
        Ok(async move {
            let result = pending.await.map_err(|_| Refused::Unknown)??;
            Ok(typed_result::<O>(result)??)
        })
    }
}

/// Converts a result to the operation's type. A skipped operation may have been applied before, so its result is unknown.
fn typed_result<O: TypedOperation>(result: OperationResult) -> Result<Applied<O>, Refused> {
    match result {
        Ok(output) => O::extract_output(output).map(Ok).ok_or(Refused::Unknown),
        Err(OperationError::Skipped) => Err(Refused::Unknown),
        Err(error) => Ok(Err(error)),
    }
}
