//! Counts the devices that an alarm rule would watch.

use roost_model::job::JobTargets;
use roost_model::query::Source;

use super::HubClient;
use crate::wire::error::HubError;

impl HubClient {
    /// Counts the devices that meet a rule's stored target condition, including disabled ones. Scans the registry.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    #[doc(hidden)]
    pub async fn count_alarm_targets(&self, condition: &str) -> Result<u64, HubError> {
        let is_empty = condition.trim().is_empty();
        let targets = JobTargets::Condition(if is_empty { "*" } else { condition }.to_owned());
        let preview = self.preview(&targets, Source::Devices, [None, None]);
        Ok(preview.await?.devices)
    }
}
