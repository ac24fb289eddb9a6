//! A socket in the data folder that returns the connection string of a hub's owner or of the cluster key.
//!
//! It grants nothing new. Only the node's user and root can open it, and both can read every key in that folder. The
//! node answers from its own replica of the meta state, so it needs no majority. Request and response are one JSON
//! document each. The socket also resets a hub's `access` settings, which does need a majority.

use std::net::Shutdown;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use roost_cluster::{CLUSTER_KEY_NAME, Cluster, FIRST_HUB, MetaState};
use roost_edge::Edge;
use roost_model::document::{AccessSettings, SettingsSection as _};
use roost_model::{ConnectionString, HubName, Permissions, Precondition};
use roost_service::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio_util::sync::CancellationToken;

/// The socket's name in the data folder.
pub const FILE: &str = "owner.sock";
/// The pause after a failed accept, which usually means that the process is out of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_secs(1);
/// How long either side waits for the other.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_REQUEST_BYTES: u64 = 4096;

/// A request for a connection string.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct KeyRequest {
    /// A hub's name or alias, which becomes `HostName`; by default the first hub's name.
    pub hub: Option<HubName>,
    /// A policy, or [`CLUSTER_KEY_NAME`]; by default a policy with all rights.
    pub policy: Option<String>,
}

/// A request other than a [`KeyRequest`].
#[derive(Debug, Serialize, Deserialize)]
enum Command {
    ResetAccess { hub: Option<HubName> },
}

/// Why the node has no such connection string.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
pub enum NoSuchKey {
    #[error("the node has no keys: it has not joined a cluster yet")]
    NotFormed,
    #[error("the cluster has no hub {name}; it has {}", .known.join(", "))]
    Hub { name: HubName, known: Vec<String> },
    #[error("the hub has no such policy")]
    Policy,
    #[error(
        "the cluster has no key yet, so the hub's owner has its permissions; `roost cluster key` makes one"
    )]
    ClusterKey,
    #[error(
        "the node cannot write its audit log, and shows no key until it can; ask another node, or repair the output of the log"
    )]
    AuditLogFull,
}

impl KeyRequest {
    /// Creates a request for the cluster key.
    pub fn cluster_key() -> Self {
        Self {
            hub: None,
            policy: Some(CLUSTER_KEY_NAME.to_owned()),
        }
    }

    /// Sends the request to the node whose data folder is `dir`. Blocks.
    ///
    /// # Errors
    /// No node runs there, permission is denied, or the request times out.
    pub fn send(
        &self,
        dir: &Path,
        timeout: Duration,
    ) -> anyhow::Result<Result<ConnectionString, NoSuchKey>> {
        let response: Result<String, NoSuchKey> = exchange(dir, self, timeout)?;
        Ok(match response {
            Ok(text) => Ok(text.parse()?),
            Err(missing) => Err(missing),
        })
    }

    fn is_for_cluster(&self) -> bool {
        self.policy.as_deref() == Some(CLUSTER_KEY_NAME)
    }

    fn look_up(&self, meta: &MetaState) -> Result<ConnectionString, NoSuchKey> {
        let mut hub = meta.hubs.get(&FIRST_HUB).ok_or(NoSuchKey::NotFormed)?;
        if let Some(name) = &self.hub {
            let named = meta
                .hub_named(name.as_str())
                .and_then(|id| meta.hubs.get(&id));
            let known = meta
                .hubs
                .values()
                .map(|hub| hub.settings.configuration.name.to_string());
            hub = named.ok_or_else(|| NoSuchKey::Hub {
                name: name.clone(),
                known: known.collect(),
            })?;
        }
        let policies = &hub.settings.policies;
        let policy = match &self.policy {
            _ if self.is_for_cluster() => meta.cluster_key.as_ref().ok_or(NoSuchKey::ClusterKey),
            Some(name) => policies.get(name).ok_or(NoSuchKey::Policy),
            // A hub always keeps a policy with all rights, but `iothubowner` can be deleted.
            None => policies
                .values()
                .filter(|policy| policy.permissions.contains(Permissions::ALL))
                .min_by_key(|policy| policy.name != "iothubowner")
                .ok_or(NoSuchKey::Policy),
        }?;
        let host = self
            .hub
            .as_ref()
            .unwrap_or(&hub.settings.configuration.name);
        Ok(ConnectionString::policy(
            host.clone(),
            &policy.name,
            policy.primary.clone(),
        ))
    }
}

/// Asks the node that runs on a data folder to reset the `access` settings of a hub, by default the first. Blocks.
///
/// # Errors
/// As [`KeyRequest::send`]; the hub does not exist, or the cluster has no majority.
pub fn reset_access(dir: &Path, hub: Option<HubName>) -> anyhow::Result<()> {
    let response: Result<Option<String>, String> =
        exchange(dir, &Command::ResetAccess { hub }, REQUEST_TIMEOUT)
            .context("the reset was not confirmed; it needs a quorum of the nodes")?;
    response.map(drop).map_err(anyhow::Error::msg)
}

fn exchange<T: DeserializeOwned>(
    dir: &Path,
    request: &impl Serialize,
    timeout: Duration,
) -> anyhow::Result<T> {
    let path = dir.join(FILE);
    let stream = std::os::unix::net::UnixStream::connect(&path).with_context(|| {
        format!(
            "cannot open {}; the node must run, and only root and its own user may connect",
            path.display()
        )
    })?;
    stream.set_read_timeout(Some(timeout))?;
    serde_json::to_writer(&stream, request)?;
    stream.shutdown(Shutdown::Write)?;
    serde_json::from_reader(&stream).context("the node does not answer")
}

/// Answers requests for keys, and [`reset_access`], until `stop`. A node that cannot bind the socket logs that, and
/// serves anyway.
pub(crate) fn serve(dir: &Path, cluster: &Cluster, edge: Edge, stop: CancellationToken) {
    let listener = match bind(dir) {
        Ok(listener) => listener,
        Err(error) => {
            return tracing::warn!(%error, "`roost policy recover` will not work at this node");
        }
    };
    let cluster = cluster.clone();
    tokio::spawn(stop.run_until_cancelled_owned(async move {
        loop {
            match listener.accept().await {
                // A failure only closes this connection.
                Ok((stream, _)) => drop(
                    tokio::time::timeout(REQUEST_TIMEOUT, handle_request(stream, &cluster, &edge))
                        .await,
                ),
                Err(_) => tokio::time::sleep(ACCEPT_BACKOFF).await,
            }
        }
    }));
}

async fn apply_reset(node: &Edge, hub: Option<HubName>, uid: Option<u32>) -> anyhow::Result<()> {
    anyhow::ensure!(
        !super::log::is_full(),
        "the node cannot write its audit log; ask another node"
    );
    let edge = match hub {
        Some(name) => node.named(name.as_str())?,
        None => node.pinned(),
    };
    let defaults = AccessSettings {
        least_privilege: edge.client().is_least_privilege(),
        ..AccessSettings::default()
    };
    let changes = Map::from_iter([(AccessSettings::NAME.to_owned(), json!(defaults))]);
    // Spawned, so that the audit line is written even if the request times out.
    let reset = tokio::spawn(async move {
        let changed = Box::pin(edge.client().change_settings(changes, Precondition::None)).await;
        let result = if changed.is_ok() { "done" } else { "unknown" };
        tracing::info!(target: "audit", result, by = "local user", uid, hub = edge.hub_label(), "reset access");
        changed.map(drop)
    });
    Ok(reset.await??)
}

async fn handle_request(
    mut stream: UnixStream,
    cluster: &Cluster,
    edge: &Edge,
) -> anyhow::Result<()> {
    let mut bytes = Vec::new();
    (&mut stream)
        .take(MAX_REQUEST_BYTES)
        .read_to_end(&mut bytes)
        .await?;
    let uid = stream.peer_cred().ok().map(|caller| caller.uid());
    if let Ok(Command::ResetAccess { hub }) = serde_json::from_slice(&bytes) {
        let result = apply_reset(edge, hub, uid).await;
        let response = serde_json::to_vec(&result.map_err(|error| error.to_string()))?;
        return Ok(stream.write_all(&response).await?);
    }
    let request: KeyRequest = serde_json::from_slice(&bytes)?;
    let found = if super::log::is_full() {
        Err(NoSuchKey::AuditLogFull)
    } else {
        request.look_up(&cluster.meta_state())
    };
    if let Ok(found) = &found {
        let key_name = if request.is_for_cluster() {
            "cluster"
        } else {
            request.policy.as_deref().unwrap_or("owner")
        };
        tracing::info!(target: "audit", result = "done", by = "local user", uid, hub = %found.host, "recover {key_name} key");
    }
    let response = serde_json::to_vec(&found.map(|found| found.to_string()))?;
    Ok(stream.write_all(&response).await?)
}

fn bind(dir: &Path) -> anyhow::Result<UnixListener> {
    let listener = roost_edge::tunnel::bind(&dir.join(FILE))?;
    listener.set_nonblocking(true)?;
    Ok(UnixListener::from_std(listener)?)
}
