//! Proposals of a [`Command`], which [`Operation`] has replaced.

use roost_partition::operation::Operation;
use roost_partition::{Command, Outcome};
use tokio::sync::oneshot;

use crate::replica::partition::PartitionHandle;
use crate::replica::proposer::ProposeError;
use crate::spawn::spawn_boxed;

impl PartitionHandle {
    /// Proposes a command in `term`, and returns its outcome once it is durable on a majority.
    ///
    /// # Errors
    /// [`ProposeError`], which indicates whether the command may have been written.
    pub async fn propose(&self, term: u64, command: Command) -> Result<Outcome, ProposeError> {
        Ok(self.propose_operation(term, command.into()).await?.into())
    }

    /// Queues a command in `term`, in the order of calls, waiting for capacity. The receiver gets its
    /// outcome once it is durable on a majority.
    ///
    /// # Errors
    /// [`ProposeError::Stopped`] when the replica has stopped.
    pub async fn submit(
        &self,
        term: u64,
        command: Command,
    ) -> Result<oneshot::Receiver<Result<Outcome, ProposeError>>, ProposeError> {
        let pending = self.submit_operation(term, command.into()).await?;
        let (done, outcome) = oneshot::channel();
        spawn_boxed(async move {
            if let Ok(result) = pending.await {
                let _ = done.send(result.map(Outcome::from));
            }
        });
        Ok(outcome)
    }

    /// Proposes one or more commands in a single entry in `term`. Returns their outcomes, in order, once they are
    /// durable on a majority.
    ///
    /// # Errors
    /// [`ProposeError`], which indicates whether the commands may have been written.
    pub async fn propose_many(
        &self,
        term: u64,
        commands: Vec<Command>,
    ) -> Result<Vec<Outcome>, ProposeError> {
        let operations = commands.into_iter().map(Operation::from).collect();
        let results = self.propose_operations(term, operations).await?;
        Ok(results.into_iter().map(Outcome::from).collect())
    }
}
