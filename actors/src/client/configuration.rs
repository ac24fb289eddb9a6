//! The hub's configuration.

use roost_cluster::{MetaCommand, MetaState};
use roost_model::{ETag, ErrorCode, HubConfiguration, Precondition};
use serde_json::{Map, Value};

use super::HubClient;
use crate::node::revocation::CATCH_UP;
use crate::wire::error::HubError;

impl HubClient {
    /// The configuration and its version.
    ///
    /// # Errors
    /// 503001 before the cluster is formed.
    pub fn configuration(&self) -> Result<(HubConfiguration, ETag), HubError> {
        let settings = self
            .context
            .settings()
            .ok_or_else(|| self.context.absent())?;
        Ok((settings.configuration.clone(), settings.etag))
    }

    /// Changes the settings in `changes` (see [`HubConfiguration::changed`]) and returns the new
    /// configuration. It is in force at every reachable node when this returns.
    ///
    /// # Errors
    /// 400004 for what is no setting or cannot be so, 412001 when the precondition fails. 503001 when the
    /// change was made, or may have been, and a partition has no leader that confirms; making the change once
    /// more asks again.
    pub async fn configure(
        &self,
        changes: &Map<String, Value>,
        precondition: Precondition,
    ) -> Result<(HubConfiguration, ETag), HubError> {
        loop {
            let (before, read) = self.configuration()?;
            if !precondition.allows(Some(read)) {
                let reason = "the configuration has changed since it was read";
                return Err(HubError::new(ErrorCode::PreconditionFailed, reason));
            }
            let configuration = before
                .changed(changes)
                .map_err(|error| HubError::new(ErrorCode::ArgumentInvalid, error.to_string()))?;
            let command = MetaCommand::Configure {
                unit: self.context.hub.id(),
                configuration: Box::new(configuration),
                read,
            };
            match self.revise(command).await {
                Ok(()) => return self.configuration(),
                // A concurrent change came first: retry on top of it.
                Err(error) if error.code() == ErrorCode::PreconditionFailed => {
                    let unit = self.context.hub.id();
                    self.await_meta(|meta| {
                        meta.units
                            .get(&unit)
                            .is_some_and(|hub| hub.settings.etag != read)
                    })
                    .await?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits until this node's meta state has a change that another node has made.
    pub(super) async fn await_meta(
        &self,
        has_change: impl Fn(&MetaState) -> bool,
    ) -> Result<(), HubError> {
        let mut meta = self.context.meta.clone();
        let changed = meta.wait_for(|meta| has_change(meta));
        match tokio::time::timeout(CATCH_UP, changed).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(HubError::unavailable(
                "this node does not hear from the others",
            )),
        }
    }
}
