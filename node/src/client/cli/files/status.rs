//! `roost files status`

use anyhow::bail;
use clap::Args;
use serde_json::Value;

use super::{number, size, text};
use crate::client::service::{ServiceClient, TargetArgs};
use crate::output::{Table, one_line, pretty_json, say, tell};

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
        let status: Value = client
            .get(&["admin", "files-status"], &[])
            .await?
            .json()
            .await?;
        if self.json {
            say!("{}", pretty_json(&status)?);
        } else {
            print(&status);
        }
        let problems = problems(&status);
        if !problems.is_empty() {
            bail!(problems.join("; "));
        }
        Ok(())
    }
}

fn replicas(status: &Value) -> &[Value] {
    status["incompleteReplicas"]
        .as_array()
        .map_or(&[], Vec::as_slice)
}

fn print(status: &Value) {
    say!("files          {}", number(status, "files"));
    say!(
        "on the nodes   {} of {}",
        size(status, "localBytes"),
        size(status, "maxLocalBytes")
    );
    say!("open uploads   {}", number(status, "openUploads"));
    say!("notifications  {}", number(status, "notifications"));
    let store = &status["objectStore"];
    if store.is_object() {
        let paused = if store["isPaused"] == true {
            " (paused)"
        } else {
            ""
        };
        let (endpoint, waiting) = (
            one_line(text(store, "endpoint")),
            number(store, "uncopiedFiles"),
        );
        say!(
            "object store   {endpoint}{paused}: {} copied, {waiting} files waiting",
            size(store, "bytes")
        );
    }
    if replicas(status).is_empty() {
        say!("replicas       complete");
        return;
    }
    let mut table = Table::new(["PARTITION", "NODE", "STATE"]);
    for replica in replicas(status) {
        let state = match (
            replica["repairableFiles"].as_u64(),
            number(replica, "unavailableFiles"),
        ) {
            (None, _) => "down or catching up".to_owned(),
            (Some(repairable), 0) => format!("fetching {repairable} files"),
            (Some(repairable), unavailable) => {
                format!("fetching {repairable} files, {unavailable} unavailable")
            }
        };
        table.row([
            number(replica, "partition").to_string(),
            number(replica, "node").to_string(),
            state,
        ]);
    }
    tell!("\n{table}");
}

fn problems(status: &Value) -> Vec<String> {
    let mut problems = Vec::new();
    if status["isDiskFull"] == true {
        problems.push("new uploads are refused because a node's disk is nearly full".to_owned());
    }
    if replicas(status)
        .iter()
        .any(|replica| number(replica, "unavailableFiles") > 0)
    {
        problems.push("some files are on no reachable node".to_owned());
    }
    let store = &status["objectStore"];
    if let Some(failure) = store["failure"].as_str() {
        problems.push(format!(
            "copies to the object store fail since {}: {failure}",
            text(store, "failingSince")
        ));
    }
    problems
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::problems;

    #[test]
    fn a_replica_that_is_away_or_being_repaired_is_no_failure() {
        let count = |status| problems(&status).len();
        let replicas =
            json!([{ "repairableFiles": null }, { "repairableFiles": 3, "unavailableFiles": 0 }]);
        assert_eq!(
            count(json!({ "incompleteReplicas": replicas, "objectStore": { "failure": null } })),
            0
        );
        assert_eq!(
            count(json!({ "incompleteReplicas": [{ "unavailableFiles": 1 }] })),
            1
        );
        assert_eq!(
            count(json!({ "isDiskFull": true, "objectStore": { "failure": "403" } })),
            2
        );
    }
}
