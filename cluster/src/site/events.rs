//! Reads the events that a new standby lacks, from any up-to-date replica of the primary.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use roost_model::{PartitionId, codec};
use roost_partition::{HeldEvents, PartitionError, Reader};
use tokio::sync::mpsc;

use crate::blocking;
use crate::budget::BackgroundBudget;
use crate::hub::Hub;
use crate::net::message_kinds;
use crate::net::rpc::{Lane, Stream};
use crate::slot::SlotError;

/// The version of a request, and of the [`HeldEvents`] that a standby sends.
pub(crate) const VERSION: u8 = 1;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
const READ_AHEAD: usize = 2;
/// The uncompressed size of a chunk, on which its cost depends.
const CHUNK_BYTES: usize = 256 << 10;

impl Hub {
    /// Streams the events that are not among those that `held` describes, including every event acknowledged before the
    /// call. The last chunk is empty.
    ///
    /// # Errors
    /// `held` is malformed, or no replica can be read.
    pub async fn missing_events(
        &self,
        id: PartitionId,
        held: &[u8],
    ) -> Result<mpsc::Receiver<Bytes>, SlotError> {
        let (_, held) = codec::decode::<HeldEvents>(VERSION, held).map_err(|error| {
            SlotError::Invalid(format!(
                "the body does not describe a standby's events: {error}"
            ))
        })?;
        let request = codec::encode(VERSION, &(id, held.clone()));
        if let Some(chunks) = read_local(self, id, held).await {
            return Ok(chunks);
        }
        let (kind, header) = self.envelope(message_kinds::MISSING_EVENTS, request.into());
        for node in self.other_replicas(id) {
            let opened = self
                .shared()
                .network
                .open(node, Lane::Bulk, kind, header.clone());
            if let Ok(mut stream) = opened.await
                && let Ok(Some(mut chunk)) = stream.recv().await
            {
                let (send, chunks) = mpsc::channel(READ_AHEAD);
                self.spawn(async move {
                    while send.send(chunk).await.is_ok()
                        && let Ok(Some(next)) = stream.recv().await
                    {
                        chunk = next;
                    }
                });
                return Ok(chunks);
            }
        }
        Err(SlotError::NoLeader(id))
    }
}

/// Serves [`message_kinds::MISSING_EVENTS`]. Drops the stream on failure, so that the peer tries another node.
pub(crate) async fn serve_peer(hub: Hub, header: Bytes, mut stream: Stream) -> Option<()> {
    let (_, (id, held)) = codec::decode::<(PartitionId, HeldEvents)>(VERSION, &header).ok()?;
    let mut chunks = read_local(&hub, id, held).await?;
    while let Some(chunk) = chunks.recv().await {
        stream.send(chunk).await.ok()?;
    }
    stream.finish().await.ok().map(drop)
}

async fn read_local(hub: &Hub, id: PartitionId, held: HeldEvents) -> Option<mpsc::Receiver<Bytes>> {
    let replica = hub
        .caught_up_replicas(&[id], CATCH_UP_TIMEOUT)
        .await?
        .pop()?;
    let (send, chunks) = mpsc::channel(READ_AHEAD);
    let (reader, budget) = (replica.reader().clone(), hub.shared().budget.clone());
    hub.spawn(async move {
        if let Err(error) = send_all(reader, held, send, budget).await {
            tracing::warn!(%error, "a replica cannot be read for a standby");
        }
    });
    Some(chunks)
}

async fn send_all(
    reader: Reader,
    held: HeldEvents,
    chunks: mpsc::Sender<Bytes>,
    budget: BackgroundBudget,
) -> io::Result<()> {
    let opened = blocking::run(move || {
        let mut export = reader.base_rows()?;
        export.resume(&held)?;
        Ok::<_, PartitionError>(Box::new(export.without_rows()))
    });
    let mut export = opened.await?.map_err(io::Error::other)?;
    loop {
        let chunk;
        (chunk, export) =
            blocking::run_in_background(move || (export.next_chunk(), export)).await?;
        let chunk = chunk.map_err(io::Error::other)?.unwrap_or_default();
        let is_end = chunk.is_empty();
        if chunks.send(chunk).await.is_err() || is_end {
            return Ok(());
        }
        // The delay is bounded as for a repair, because a copy must stay faster than the devices write.
        budget.spend_on_repair(CHUNK_BYTES).await;
    }
}
