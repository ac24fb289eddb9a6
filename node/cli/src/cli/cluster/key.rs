//! `roost cluster key`

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use reqwest::Method;
use roost::files::{self, Access, FileError, PartFile, Target};
use roost::output::{Paint, one_line};
use roost_admin::ClusterKey;
use roost_cluster::CLUSTER_KEY_NAME;
use serde_json::json;

use crate::service::{ServiceClient, TargetArgs};

/// Create the cluster key, which replaces the hub owner's key for managing nodes and hubs
///
/// From then on `roost cluster …` and `roost hub create|list|delete` need its connection string. It grants no access to
/// a hub's data. A cluster needs it before it gets a second hub. It can be replaced, but not removed.
#[derive(Debug, Args)]
pub(super) struct KeyArgs {
    /// Write its connection string to this file, readable only by its owner; `-` is standard output
    #[arg(long, value_name = "FILE", default_value = "-")]
    out: PathBuf,

    /// Replace the key that the cluster has, which stops working at once
    #[arg(long)]
    replace: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl KeyArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let target = self.target.resolve_cluster()?;
        let exists = target.policy()? == CLUSTER_KEY_NAME;
        ensure!(
            self.replace || !exists,
            "the cluster already has a key: --replace generates a new one, and `roost policy recover --cluster` prints it"
        );
        let is_key = |path: &Path| {
            files::read(path).is_ok_and(|text| {
                text.contains(&format!("SharedAccessKeyName={CLUSTER_KEY_NAME};"))
            })
        };
        files::check_replaceable(&self.out, "a cluster key", is_key)?;
        self.check_writable()
            .map_err(|error| FileError::new("write", &self.out, error))?;
        let client = ServiceClient::new(&target)?;
        let response = client
            .send_json(Method::POST, &["admin", "cluster", "key"], &json!({}))
            .await?;
        let key: ClusterKey = response.json().await?;
        let line = format!("{}\n", one_line(&key.connection_string));
        files::write(&self.out, &line, Access::Owner).context(
            "the new key is active, and `roost policy recover --cluster` on a node prints it",
        )?;
        let outcome = Paint::stderr().good(if exists { "replaced" } else { "made" });
        let usage = if target.is_development {
            "find it in the development cluster"
        } else {
            "need it as their --connection-string"
        };
        eprintln!(
            "{outcome} the cluster key; `roost cluster` and `roost hub create|list|delete` {usage}"
        );
        if exists {
            eprintln!("the previous key was removed, and its connection strings no longer work");
        }
        Ok(())
    }

    /// Checks that the output file can be written, before the new key replaces the caller's current one.
    fn check_writable(&self) -> std::io::Result<()> {
        match files::target(&self.out)? {
            Target::File(file) => PartFile::of(file).create().map(drop),
            Target::Stream => Ok(()),
        }
    }
}
