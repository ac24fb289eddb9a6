//! A socket in the data folder that returns the connection string of a hub's owner or of the cluster key.
//!
//! It grants nothing new. Only the node's user and root can open it, and both can read every key in that folder. The
//! node answers from its own replica of the meta state, so it needs no majority. Request and response are one JSON
//! document each.

use std::net::Shutdown;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use roost_cluster::{CLUSTER_KEY_NAME, Cluster, FIRST_UNIT, MetaState};
use roost_model::{ConnectionString, HubName, Permissions};
use serde::{Deserialize, Serialize};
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

/// Names the connection string that is wanted.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct KeyRequest {
    /// A hub's name or alias, which becomes `HostName`; by default the first hub's name.
    pub hub: Option<HubName>,
    /// A policy, or [`CLUSTER_KEY_NAME`]; by default a policy with all rights.
    pub policy: Option<String>,
}

/// Why the node has no such connection string.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
pub enum NoSuchKey {
    #[error("the node has no keys: it is in no cluster yet")]
    NotFormed,
    #[error("the cluster has no hub {name}; it has {}", .known.join(", "))]
    Hub { name: HubName, known: Vec<String> },
    #[error("the hub has no such policy")]
    Policy,
    #[error(
        "the cluster has no key yet, so the hub's owner has its rights; `roost cluster key` makes one"
    )]
    ClusterKey,
    #[error(
        "the node cannot write its audit log, and shows no key until it can; ask another node, or repair the output of the log"
    )]
    AuditLogFull,
}

impl KeyRequest {
    /// Asks for the cluster key.
    pub fn cluster_key() -> Self {
        Self {
            hub: None,
            policy: Some(CLUSTER_KEY_NAME.to_owned()),
        }
    }

    /// Asks the node that runs on a data folder. Blocks.
    ///
    /// # Errors
    /// No node runs there, this user may not ask it, or it does not answer in time.
    pub fn send(
        &self,
        dir: &Path,
        timeout: Duration,
    ) -> anyhow::Result<Result<ConnectionString, NoSuchKey>> {
        let path = dir.join(FILE);
        let stream = std::os::unix::net::UnixStream::connect(&path).with_context(|| {
            format!(
                "cannot open {}; the node must run, and only root and its own user may ask",
                path.display()
            )
        })?;
        stream.set_read_timeout(Some(timeout))?;
        serde_json::to_writer(&stream, self)?;
        stream.shutdown(Shutdown::Write)?;
        let answer: Result<String, NoSuchKey> =
            serde_json::from_reader(&stream).context("the node does not answer")?;
        Ok(match answer {
            Ok(text) => Ok(text.parse()?),
            Err(missing) => Err(missing),
        })
    }

    fn is_for_cluster(&self) -> bool {
        self.policy.as_deref() == Some(CLUSTER_KEY_NAME)
    }

    fn look_up(&self, meta: &MetaState) -> Result<ConnectionString, NoSuchKey> {
        let mut unit = meta.units.get(&FIRST_UNIT).ok_or(NoSuchKey::NotFormed)?;
        if let Some(name) = &self.hub {
            let named = meta
                .hub_named(name.as_str())
                .and_then(|id| meta.units.get(&id));
            let known = meta
                .units
                .values()
                .map(|unit| unit.settings.configuration.name.to_string());
            unit = named.ok_or_else(|| NoSuchKey::Hub {
                name: name.clone(),
                known: known.collect(),
            })?;
        }
        let policies = &unit.settings.policies;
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
            .unwrap_or(&unit.settings.configuration.name);
        Ok(ConnectionString::policy(
            host.clone(),
            &policy.name,
            policy.primary.clone(),
        ))
    }
}

/// Answers requests until `stop`. A node that cannot bind the socket logs that, and serves anyway.
pub fn serve(dir: &Path, cluster: &Cluster, stop: CancellationToken) {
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
                // A failure concerns only the caller, who sees the connection end.
                Ok((stream, _)) => drop(
                    tokio::time::timeout(REQUEST_TIMEOUT, answer_request(stream, &cluster)).await,
                ),
                Err(_) => tokio::time::sleep(ACCEPT_BACKOFF).await,
            }
        }
    }));
}

async fn answer_request(mut stream: UnixStream, cluster: &Cluster) -> anyhow::Result<()> {
    let mut bytes = Vec::new();
    (&mut stream)
        .take(MAX_REQUEST_BYTES)
        .read_to_end(&mut bytes)
        .await?;
    let request: KeyRequest = serde_json::from_slice(&bytes)?;
    let found = if super::log::is_full() {
        Err(NoSuchKey::AuditLogFull)
    } else {
        request.look_up(&cluster.meta().borrow())
    };
    if let Ok(found) = &found {
        let uid = stream.peer_cred().ok().map(|caller| caller.uid());
        let whose = if request.is_for_cluster() {
            "cluster"
        } else {
            request.policy.as_deref().unwrap_or("owner")
        };
        tracing::info!(target: "audit", result = "done", by = "local user", uid, hub = %found.host, "recover {whose} key");
    }
    let answer = serde_json::to_vec(&found.map(|found| found.to_string()))?;
    Ok(stream.write_all(&answer).await?)
}

fn bind(dir: &Path) -> anyhow::Result<UnixListener> {
    let listener = roost_edge::tunnel::bind(&dir.join(FILE))?;
    listener.set_nonblocking(true)?;
    Ok(UnixListener::from_std(listener)?)
}
