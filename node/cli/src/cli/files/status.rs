//! `roost files status`

use anyhow::bail;
use clap::Args;
use indicatif::HumanBytes;
use roost::output::{one_line, out, outln, pretty_json};
use roost_admin::{FileReport, FileStatus};

use crate::service::{Received, ServiceClient, TargetArgs};
use crate::style;

/// Show the files' totals and health; fails if a disk is full, files are unavailable, or the object store fails
#[derive(Debug, Args)]
pub(super) struct StatusArgs {
    /// Print the status as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl StatusArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let report: Received<FileReport> = client
            .get(&["admin", "files-status"], &[])
            .await?
            .json()
            .await?;
        if self.json {
            outln!("{}", pretty_json(&report)?);
        } else {
            print(&report.status);
            for name in &report.lost_files {
                outln!("lost           {}", one_line(name));
            }
        }
        let problems = problems(&report.status);
        if !problems.is_empty() {
            bail!(problems.join("; "));
        }
        Ok(())
    }
}

fn print(status: &FileStatus) {
    outln!("files          {}", status.files);
    let used = HumanBytes(status.local_bytes);
    let limit = HumanBytes(status.max_local_bytes);
    outln!("on the nodes   {used} of {limit}");
    outln!("open uploads   {}", status.open_uploads);
    outln!("notifications  {}", status.notifications);
    if let Some(store) = &status.object_store {
        let paused = if store.is_paused { " (paused)" } else { "" };
        outln!(
            "object store   {}{paused}: {} copied, {} waiting",
            one_line(&store.endpoint),
            HumanBytes(store.bytes),
            style::count(store.uncopied_files, "file", "files")
        );
    }
    if status.incomplete_replicas.is_empty() {
        outln!("replicas       complete");
        return;
    }
    let mut table = style::table(["PARTITION", "NODE", "STATE"]);
    for replica in &status.incomplete_replicas {
        let state = match (replica.repairable_files, replica.unavailable_files) {
            (None, _) => "down or catching up".to_owned(),
            (Some(repairable), None | Some(0)) => {
                format!("fetching {}", style::count(repairable, "file", "files"))
            }
            (Some(repairable), Some(unavailable)) => {
                format!(
                    "fetching {}, {unavailable} unavailable",
                    style::count(repairable, "file", "files")
                )
            }
        };
        table.row([
            replica.partition.to_string(),
            replica.node.to_string(),
            state,
        ]);
    }
    out!("\n{table}");
}

fn problems(status: &FileStatus) -> Vec<String> {
    let mut problems = Vec::new();
    if status.is_disk_full {
        problems.push("new uploads are refused because a node's disk is nearly full".to_owned());
    }
    let mut replicas = status.incomplete_replicas.iter();
    if replicas.any(|replica| replica.unavailable_files > Some(0)) {
        problems.push("some files are on no reachable node".to_owned());
    }
    if let Some(store) = &status.object_store
        && let (Some(since), Some(failure)) = (&store.failing_since, &store.failure)
    {
        problems.push(format!(
            "copies to the object store have been failing since {}: {failure}",
            style::time(since)
        ));
    }
    problems
}

#[cfg(test)]
mod tests {
    use roost_admin::{FileObjectStoreStatus, FileReplicaStatus};

    use super::*;

    #[test]
    fn a_replica_that_is_down_or_under_repair_is_not_a_failure() {
        let replica = |repairable_files, unavailable_files| FileReplicaStatus {
            repairable_files,
            unavailable_files,
            ..FileReplicaStatus::default()
        };
        let mut status = FileStatus {
            incomplete_replicas: vec![replica(None, None), replica(Some(3), Some(0))],
            object_store: Some(FileObjectStoreStatus::default()),
            ..FileStatus::default()
        };
        assert_eq!(problems(&status).len(), 0);
        status.incomplete_replicas.push(replica(Some(0), Some(1)));
        assert_eq!(problems(&status).len(), 1);
        status.is_disk_full = true;
        let store = status.object_store.as_mut().unwrap();
        store.failing_since = Some("noon".into());
        store.failure = Some("403".into());
        assert_eq!(problems(&status).len(), 3);
    }
}
