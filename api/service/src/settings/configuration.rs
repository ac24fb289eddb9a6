//! The hub's configuration, and its ceilings: the upper bounds that the cluster's operator puts on its settings.

use std::future::ready;

use easy_ext::ext;
use roost_actors::{HubClient, HubError, check_precondition};
use roost_cluster::{MetaCommand, MetaState};
use roost_model::document::Ceilings;
use roost_model::{ETag, ErrorCode, HubConfiguration, Precondition};
use serde_json::{Map, Value};

use super::lower_sections;

/// Changes of the configuration and its ceilings.
#[ext(ConfigurationExt)]
pub impl HubClient {
    /// Changes the settings in `changes` (see [`HubConfiguration::changed`]) and returns the new
    /// configuration. It is in force at every reachable node when this returns.
    ///
    /// # Errors
    /// 400004 for an unknown setting or an invalid value, 412001 if the precondition fails. 503001 if the change may be
    /// stored but a partition's leader has not confirmed it; repeat the call to retry the confirmation.
    async fn configure(
        &self,
        changes: &Map<String, Value>,
        precondition: Precondition,
    ) -> Result<(HubConfiguration, ETag), HubError> {
        let hub_id = self.context.hub.id();
        let version = |meta: &MetaState| meta.hubs.get(&hub_id).map(|hub| hub.settings.etag);
        let prepare = || {
            let (before, read) = self.configuration()?;
            check_precondition(precondition, Some(read), "the configuration")?;
            let configuration = before
                .changed(changes)
                .map_err(|error| HubError::new(ErrorCode::ArgumentInvalid, error.to_string()))?;
            let configuration = Box::new(configuration);
            Ok((
                MetaCommand::Configure {
                    hub: hub_id,
                    configuration,
                    read,
                },
                (),
            ))
        };
        self.compare_and_set(version, || ready(prepare())).await?;
        self.configuration()
    }

    /// The highest retention and limits that the cluster's operator allows.
    ///
    /// # Errors
    /// 500001 when the stored document cannot be read.
    fn ceilings(&self) -> Result<Ceilings, HubError> {
        Ok(self
            .document("")?
            .map(|(ceilings, _)| ceilings)
            .unwrap_or_default())
    }

    /// Changes ceilings (see [`Ceilings::changed`]), and lowers the settings that are above them.
    ///
    /// # Errors
    /// 400004 for an unknown setting or an invalid value; as [`ConfigurationExt::configure`].
    async fn set_ceilings(&self, changes: &Map<String, Value>) -> Result<Ceilings, HubError> {
        let change = |before: Option<Ceilings>| {
            let changed = before.unwrap_or_default().changed(changes);
            let changed = changed
                .map_err(|error| HubError::new(ErrorCode::ArgumentInvalid, error.to_string()))?;
            Ok(Some(changed).filter(|ceilings| *ceilings != Ceilings::default()))
        };
        let ceilings = self
            .update_document("", Precondition::None, change)
            .await?
            .unwrap_or_default();
        let lowering = ceilings.lowering(&self.configuration()?.0);
        if !lowering.is_empty() {
            self.configure(&lowering, Precondition::None).await?;
        }
        lower_sections(self).await?;
        Ok(ceilings)
    }
}
