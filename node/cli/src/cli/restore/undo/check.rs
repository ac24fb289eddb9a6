//! Checks the options and the rights of a partial restore before its input is read.

use anyhow::ensure;
use roost_model::Action;

use super::condition::Condition;
use super::{Listing, UndoArgs};
use crate::cli::input;
use crate::service::{ServiceClient, TargetArgs};

impl UndoArgs {
    pub(in crate::cli::restore) async fn check(&self, target: &TargetArgs) -> anyhow::Result<()> {
        if let Some(text) = &self.condition {
            Condition::warn(text);
            Condition::parse(text)?;
        }
        match self.list {
            Some(Listing::Devices) => {}
            Some(Listing::Files) => ensure!(
                self.condition.is_none() && self.device.is_empty(),
                "--where and --device select devices, not files"
            ),
            None => {
                self.check_rights(&ServiceClient::new(&target.resolve()?)?)
                    .await?
            }
        }
        Ok(())
    }

    async fn check_rights(&self, client: &ServiceClient) -> anyhow::Result<()> {
        let caller = client.whoami().await?;
        let lacks = |action: &Action| !caller.actions.iter().any(|name| name == action.name());
        let needed = self.needed_actions();
        let missing = Vec::from_iter(needed.iter().copied().filter(lacks).map(Action::name));
        ensure!(
            missing.is_empty(),
            "this restore needs {}, which `roost whoami --json` does not list: use the connection string of the \
             hub's owner",
            missing.join(" and ")
        );
        if needed.contains(&Action::WriteDevices) && lacks(&Action::WriteTwins) {
            input::warn(
                "without write-twins, devices that have tags or properties cannot be restored",
            );
        }
        Ok(())
    }

    /// Returns the actions that the restore needs, whatever the backup holds.
    fn needed_actions(&self) -> Vec<Action> {
        let has_files = !self.files.is_empty();
        let writes = !self.dry_run;
        let overwrites = writes && !self.device.is_empty() && !self.missing && self.only.is_none();
        let actions = [
            (Action::ReadFiles, has_files),
            (Action::WriteFiles, has_files && writes),
            (Action::ExportDevices, !has_files && !overwrites),
            (Action::ReadTwins, !has_files && !overwrites),
            (Action::ReadKeys, !has_files && !overwrites),
            (Action::WriteDevices, !has_files && writes),
            (Action::WriteTwins, self.only.is_some() && writes),
        ];
        let needed = actions.into_iter().filter(|(_, is_needed)| *is_needed);
        Vec::from_iter(needed.map(|(action, _)| action))
    }
}
