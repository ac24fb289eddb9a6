//! The configurations that match each identity, and their counts.

use roost_model::document::{AppliedConfiguration, ConfigurationCounts, ConfigurationStatus};
use roost_model::{Identity, identity_key};

use super::Context;
use crate::error::PartitionError;
use crate::table::PARTITION;
use crate::table::job::Kind;

impl Context<'_> {
    /// Replaces an identity's configurations.
    pub(crate) fn put_configurations(
        &mut self,
        identity: &Identity,
        after: &[AppliedConfiguration],
    ) -> Result<(), PartitionError> {
        let suffix = Kind::Applied.suffix(&identity_key(identity));
        let before: Vec<AppliedConfiguration> = self.job_row(&suffix)?.unwrap_or_default();
        if before == after {
            return Ok(());
        }
        for configuration in before
            .iter()
            .filter(|configuration| !after.contains(configuration))
        {
            self.count_configuration(configuration, |counter| counter.saturating_sub(1))?;
        }
        for configuration in after
            .iter()
            .filter(|configuration| !before.contains(configuration))
        {
            self.count_configuration(configuration, |counter| counter + 1)?;
        }
        match after {
            [] => self.tx.delete(PARTITION, &suffix),
            _ => self.put_job_row(&suffix, &after),
        }
        Ok(())
    }

    /// Makes the leader reapply the configurations of a twin whose desired properties were imported. For a module, that
    /// includes its device's deployments.
    pub(crate) fn invalidate_configurations(
        &mut self,
        identity: &Identity,
    ) -> Result<(), PartitionError> {
        if !self.rules.reapplies_configurations {
            return Ok(());
        }
        if identity.is_module() {
            let device = Identity::device(identity.device.clone());
            self.invalidate_matching(&device, |configuration| configuration.is_deployment)?;
        }
        self.invalidate_matching(identity, |configuration| !configuration.is_deployment)
    }

    /// Returns whether `after` marks as overwritten a configuration that an import has invalidated since the leader read
    /// it. Storing that would keep the configuration from being applied again.
    pub(crate) fn would_lose_invalidation(
        &self,
        identity: &Identity,
        after: &[AppliedConfiguration],
    ) -> Result<bool, PartitionError> {
        if !after.iter().any(AppliedConfiguration::is_overwritten) {
            return Ok(false);
        }
        let suffix = Kind::Applied.suffix(&identity_key(identity));
        let before: Vec<AppliedConfiguration> = self.job_row(&suffix)?.unwrap_or_default();
        Ok(before.iter().filter(|old| !old.was_applied()).any(|old| {
            after
                .iter()
                .any(|new| new.instance == old.instance && new.is_overwritten())
        }))
    }

    fn invalidate_matching(
        &mut self,
        identity: &Identity,
        is_affected: fn(&AppliedConfiguration) -> bool,
    ) -> Result<(), PartitionError> {
        let suffix = Kind::Applied.suffix(&identity_key(identity));
        let Some(mut applied) = self.job_row::<Vec<AppliedConfiguration>>(&suffix)? else {
            return Ok(());
        };
        for configuration in &mut applied {
            if is_affected(configuration) {
                configuration.invalidate();
            }
        }
        self.record_change(identity);
        self.put_configurations(identity, &applied)
    }

    fn count_configuration(
        &mut self,
        configuration: &AppliedConfiguration,
        change: impl Fn(u64) -> u64,
    ) -> Result<(), PartitionError> {
        let suffix = Kind::Counts.numbered(configuration.instance);
        let mut counts: ConfigurationCounts = self.job_row(&suffix)?.unwrap_or_default();
        counts.targeted = change(counts.targeted);
        match configuration.status {
            ConfigurationStatus::Targeted => {}
            ConfigurationStatus::Applied => counts.applied = change(counts.applied),
            ConfigurationStatus::Refused => counts.refused = change(counts.refused),
        }
        match counts.targeted {
            0 => self.tx.delete(PARTITION, &suffix),
            _ => self.put_job_row(&suffix, &counts),
        }
        Ok(())
    }
}
