//! Limits the footprint of a hub's files: their content, their overhead, and the bodies that are being received.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::future::join_all;
use futures::{Stream, StreamExt as _};
use roost_actors::wire::files::ChangeFiles;
use roost_actors::{HubClient, ask};
use roost_model::file::FileRefusal;
use roost_partition::FileOperation;

use super::OpenUpload;
use crate::files::status::{add_cached_overhead, file_usage};
use crate::files::{FilesExt as _, change_files};

/// The footprint may reach this multiple of `files.max_total_size`, so that a full hub can still replace a file.
const FOOTPRINT_FACTOR: u64 = 2;
/// Leaves room for metadata under a tiny limit.
const FOOTPRINT_SLACK_BYTES: u64 = 64 << 10;

/// Bytes that count toward the footprint on this node until the partition's log records them.
pub(super) struct Reservation {
    hub: HubClient,
    bytes: u64,
    /// The limit on the sum of the hub's reservations on this node.
    free: u64,
    refusal: FileRefusal,
}

/// Reserves space for a write. If there is none, the blocks that are kept for resuming are evicted first.
pub(super) async fn reserve_space(hub: &HubClient, bytes: u64) -> Result<Reservation, FileRefusal> {
    let limit = hub.file_settings().max_total_size.bytes();
    let allowed = limit
        .saturating_mul(FOOTPRINT_FACTOR)
        .saturating_add(FOOTPRINT_SLACK_BYTES);
    let mut reservation = Reservation {
        hub: hub.clone(),
        bytes: 0,
        free: 0,
        refusal: FileRefusal::QuotaExceeded(limit),
    };
    let reserved = reservation.grow(bytes);
    let mut usage = file_usage(hub, false).await;
    if usage.footprint().saturating_add(reserved) > limit {
        usage = file_usage(hub, true).await;
    }
    let excess = usage
        .footprint()
        .saturating_add(reserved)
        .saturating_sub(allowed);
    // An eviction frees nothing while a backup runs.
    if (1..=usage.unlisted_bytes()).contains(&excess) && !hub.context.files.is_held() {
        let evictions = usage
            .partitions_with_unlisted_blocks()
            .into_iter()
            .map(|partition| {
                let evict = ChangeFiles(FileOperation::EvictStaged { bytes: excess });
                ask::leader(&hub.context, partition, evict, ask::NODE_REQUEST_TIMEOUT)
            });
        join_all(evictions).await;
        usage = file_usage(hub, true).await;
    }
    if usage.footprint().saturating_add(reserved) > allowed {
        return Err(reservation.refusal);
    }
    reservation.free = allowed - usage.footprint();
    Ok(reservation)
}

impl OpenUpload {
    /// Adds a stored block to the footprint when it is counted neither as a staged block nor as part of the upload's
    /// file.
    pub(super) async fn charge(&self, size: u64) {
        let upload = self.upload.id;
        let charged = change_files(
            &self.hub,
            self.partition,
            FileOperation::Charge { upload, size },
        );
        if let Err(error) = charged.await {
            tracing::debug!(%upload, ?error, "cannot charge a block to its upload");
        }
        add_cached_overhead(&self.hub, self.partition, size).await;
    }
}

impl Reservation {
    /// Extends the reservation as a body of unknown length arrives. The error wraps a [`FileRefusal`].
    pub(super) fn meter(
        &mut self,
        body: impl Stream<Item = io::Result<Bytes>>,
    ) -> impl Stream<Item = io::Result<Bytes>> {
        let mut received = 0;
        body.map(move |bytes| {
            let bytes = bytes?;
            received += bytes.len() as u64;
            if received > self.bytes && self.grow(received - self.bytes) > self.free {
                return Err(io::Error::other(self.refusal));
            }
            Ok(bytes)
        })
    }

    /// Adds `bytes` to the reservation, and returns the new sum of the hub's reservations on this node.
    fn grow(&mut self, bytes: u64) -> u64 {
        self.bytes += bytes;
        self.sum()
            .fetch_add(bytes, Ordering::SeqCst)
            .saturating_add(bytes)
    }

    fn sum(&self) -> &AtomicU64 {
        &self.hub.context.files.reserved_bytes
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.sum().fetch_sub(self.bytes, Ordering::SeqCst);
    }
}
