//! What is known about a backup or an archive before it is read in full.

use std::path::Path;

use roost::archive::RestorePlan;
use roost::backup::{InputArgs, first_record};
use roost::files;
use roost::output::Bar;
use roost_cluster::HubRecord;

use super::space::Space;

#[derive(Debug, Default)]
pub(super) struct Preview {
    /// The hub's first record. `None` for a pipe, which can be read only once, and for a damaged base.
    pub(super) hub: Option<HubRecord>,
    pub(super) space: Space,
}

impl Preview {
    /// Reads the beginning of a backup, which also checks its key.
    pub(super) fn of_backup(input: &InputArgs) -> anyhow::Result<Self> {
        let is_pipe = |path: &Path| files::is_standard(path) || (path.exists() && !path.is_file());
        if is_pipe(&input.file) || input.key.as_deref().is_some_and(is_pipe) {
            return Ok(Self::default());
        }
        Ok(Self {
            hub: Some(first_record(|visit| input.read(visit))?),
            // A backup may be less compressed than a database, so the file's size is no minimum.
            space: Space {
                min_bytes: 0,
                estimated_bytes: input.file.metadata()?.len(),
            },
        })
    }

    /// Reads the beginning of the plan's base, which also checks its key.
    pub(super) async fn of_archive(plan: &RestorePlan, key: Option<&Path>) -> anyhow::Result<Self> {
        let space = Space {
            min_bytes: plan.base_bytes(),
            estimated_bytes: plan.bytes,
        };
        let (plan, key) = (plan.clone(), key.map(Path::to_owned));
        let hub = tokio::task::spawn_blocking(move || plan.first_record(key.as_deref())).await??;
        Ok(Self { hub, space })
    }
}

/// Returns the hub's record at the plan's time, if it has changed since the base.
pub(super) async fn changed_record(
    plan: &RestorePlan,
    key: Option<&Path>,
) -> anyhow::Result<Option<HubRecord>> {
    let (plan, key) = (plan.clone(), key.map(Path::to_owned));
    let reading = tokio::task::spawn_blocking(move || {
        let bar = Bar::bytes(Some(plan.bytes));
        bar.say("looking for later settings");
        plan.changed_record(key.as_deref(), |at| bar.set_position(at))
    });
    reading.await?
}
