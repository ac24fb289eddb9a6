//! `roost restore --cluster`: decrypts a backup and streams it to a node, which restores it.

use std::io::Write as _;

use anyhow::Context as _;
use roost::backup::{InputArgs, adjust};
use roost::output::{Paint, one_line, outln};
use roost_http::{RestoreOptions, RestoredHub};

use super::running_cluster::RunningCluster;
use crate::service::body_pipe;

pub(super) async fn restore(
    cluster: &RunningCluster,
    input: InputArgs,
    options: RestoreOptions,
) -> anyhow::Result<()> {
    let client = &cluster.client;
    // A streamed body cannot be sent again, so first find a node that is still reachable after the replay.
    client.get(&["admin", "addresses"], &[]).await?;
    let (mut copy, body) = body_pipe();
    let reader = tokio::task::spawn_blocking(move || {
        let read = input.copy_to(&mut copy);
        let read = read.and_then(|backup| Ok(copy.flush().map(|()| backup)?));
        // Prefer a local read error to the node's error, since the node only sees a truncated backup.
        let is_local_error = read.is_err() && !copy.get_ref().is_closed();
        (read, is_local_error)
    });
    let query = query(&options);
    let query = Vec::from_iter(query.iter().map(|(name, value)| (*name, value.as_str())));
    let response = client.upload(&["admin", "restore"], &query, body).await;
    let (read, is_local_error) = reader.await?;
    let failed = "the hub was not restored";
    let (mut backup, response) = match (read, response) {
        (Err(error), _) if is_local_error => return Err(error.context(failed)),
        (read, response) => {
            let response = response.context(
                "the restore was not confirmed; `roost hub list` shows whether the hub exists",
            )?;
            (read?, response)
        }
    };
    let restored: RestoredHub = response
        .json()
        .await
        .context("the hub was restored, but the response was truncated")?;
    adjust(&mut backup.hub, &options);
    outln!(
        "{} into the cluster\n{backup}",
        Paint::stdout().good("restored")
    );
    super::warn_of_origin(&backup);
    for warning in &restored.warnings {
        outln!("{}", Paint::stdout().bad(one_line(warning)));
    }
    outln!(
        "`roost cluster status --wait` ends when all nodes have their replicas. Keys are those of the backup:\n\
         repeat any key rotation made since."
    );
    Ok(())
}

fn query(options: &RestoreOptions) -> Vec<(&'static str, String)> {
    let flags = [
        ("homes", options.homes),
        ("addresses", options.addresses),
        ("pauseRoutes", options.pause_routes),
    ];
    let mut query = Vec::from(flags.map(|(name, is_set)| (name, is_set.to_string())));
    query.extend(options.name.iter().map(|name| ("name", name.to_string())));
    if !options.nodes.is_empty() {
        let ids = Vec::from_iter(options.nodes.iter().map(ToString::to_string));
        query.push(("nodes", ids.join(",")));
    }
    query
}
