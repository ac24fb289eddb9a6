//! Restores a hub into the running cluster from a backup that arrives over HTTPS.

use std::io::{self, Read};

use anyhow::Context as _;
use bytes::{Buf as _, Bytes};
use roost_actors::FileStorage;
use roost_cluster::recovery::{HubRestore, RecoveryError};
use roost_cluster::{Cluster, HubAdminError, HubRecord};
use roost_http::{AdminError, RestoreOptions, RestoredHub};
use roost_model::document::RestoreGrace;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use crate::backup::{
    Backup, FileRestore, Found, adjust, check_name_is_no_address, expiry_warnings, read_frames,
    shared_key_warning,
};

pub(super) async fn restore(
    cluster: Cluster,
    files: FileStorage,
    chunks: mpsc::Receiver<Bytes>,
    options: RestoreOptions,
) -> Result<RestoredHub, AdminError> {
    let restored = try_restore(&cluster, files, chunks, options).await;
    restored.map_err(|error| {
        tracing::warn!(error = format!("{error:#}"), "a hub was not restored");
        to_admin_error(&cluster, &error)
    })
}

/// Tells a refusal by the cluster from an error in the upload.
pub(super) fn to_admin_error(cluster: &Cluster, error: &anyhow::Error) -> AdminError {
    let rejection = match error.downcast_ref::<RecoveryError>() {
        Some(RecoveryError::Cluster(rejection)) => rejection.clone(),
        Some(full @ RecoveryError::NoRoom(_)) => HubAdminError::Impossible(full.to_string()),
        _ => return AdminError::Invalid(format!("{error:#}")),
    };
    match cluster.name_the_holder(rejection) {
        HubAdminError::Unavailable(error) => AdminError::Unavailable(error.to_string()),
        rejection => AdminError::Conflict(rejection.to_string()),
    }
}

async fn try_restore(
    cluster: &Cluster,
    files: FileStorage,
    chunks: mpsc::Receiver<Bytes>,
    options: RestoreOptions,
) -> anyhow::Result<RestoredHub> {
    let node = cluster.clone();
    let runtime = Handle::current();
    let receiving = tokio::task::spawn_blocking(move || {
        let (restore, mut backup) = receive(&node, files, Upload::new(chunks), |mut hub| {
            prepare(&mut hub, &options)?;
            let begun = runtime.block_on(HubRestore::begin(&node, &hub));
            Ok(begun.map_err(RecoveryError::from)?)
        })?;
        let warning = shared_key_warning(&backup.hub, &options);
        prepare(&mut backup.hub, &options)?;
        anyhow::Ok((restore, backup, warning))
    });
    let (restore, backup, warning) = receiving.await??;
    let name = backup
        .hub
        .definition
        .settings
        .configuration
        .name
        .to_string();
    let addresses = backup.hub.addresses.clone();
    let grace = RestoreGrace::starting_at(cluster.clock().now());
    let mut warnings = expiry_warnings(&backup, grace.until);
    warnings.extend(warning);
    let hub_id = restore.commit(backup.hub, backup.partitions).await?;
    tracing::info!(hub = name, "the hub is restored from a backup");
    for ip in addresses {
        if let Err(error) = cluster.add_address(hub_id, ip).await {
            warnings.push(format!("the floating IP {ip} is not restored: {error}"));
        }
    }
    Ok(RestoredHub { name, warnings })
}

/// Writes the rows and files as they arrive, into the restore that `begin` starts for the hub's record. Blocks.
pub(super) fn receive(
    cluster: &Cluster,
    files: FileStorage,
    input: impl Read,
    begin: impl Fn(HubRecord) -> anyhow::Result<HubRestore>,
) -> anyhow::Result<(HubRestore, Backup)> {
    // The nodes erase the files of an aborted restore.
    let mut restore = None;
    let storage = files.clone();
    let mut files = FileRestore::new(files);
    let visit = |found| {
        match (found, &restore) {
            (Found::Hub(hub), _) => {
                let started = begin(*hub)?;
                storage.claim(cluster, started.hub_id())?;
                restore = Some(started);
            }
            (Found::Rows(id, rows), Some(restore)) => restore.write(id, &rows)?,
            (Found::Discard(id), Some(restore)) => restore.discard(id)?,
            (Found::File(id, piece), Some(restore)) => files.write(restore.hub_id(), id, piece)?,
            (_, None) => anyhow::bail!("the backup has rows before its hub"),
        }
        Ok(())
    };
    let backup = read_frames(input, "cannot use the backup", drop, visit)?;
    Ok((restore.context("the backup holds no hub")?, backup))
}

/// Checks and applies the restore options.
fn prepare(hub: &mut HubRecord, options: &RestoreOptions) -> anyhow::Result<()> {
    check_name_is_no_address(hub, options)?;
    adjust(hub, options);
    Ok(())
}

/// A blocking reader of the request body.
pub(super) struct Upload {
    chunks: mpsc::Receiver<Bytes>,
    rest: Bytes,
}

impl Upload {
    pub(super) fn new(chunks: mpsc::Receiver<Bytes>) -> Self {
        Self {
            chunks,
            rest: Bytes::new(),
        }
    }
}

impl Read for Upload {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            match self.chunks.blocking_recv() {
                Some(chunk) => self.rest = chunk,
                None => return Ok(0),
            }
        }
        let length = buffer.len().min(self.rest.len());
        self.rest.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}
