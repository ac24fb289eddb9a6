//! Streams a consistent view of a partition's registry from its leader, page by page and with back-pressure.

use std::sync::Arc;

use bytes::Bytes;
use roost_cluster::rpc::{Stream, StreamReceiver, StreamSender};
use roost_cluster::{PartitionHandle, SpawnBoxed as _, blocking};
use roost_model::{Identity, PartitionId};
use roost_partition::RegistryView;
use tokio::sync::mpsc;

use super::Context;
use crate::wire::encoding::{decode_versioned, encode_versioned};
use crate::wire::export::{ExportPage, ExportRow};
use crate::wire::stream::StreamPurpose;

/// The approximate size of a page.
const PAGE_BYTES: usize = 128 << 10;
/// Capacity of the page channel when the leader is on this node.
const CHANNEL_CAPACITY: usize = 2;

/// The receiving end of an export stream.
#[derive(Debug)]
pub(crate) enum ExportPages {
    Local(mpsc::Receiver<Bytes>),
    Remote(StreamReceiver),
}

enum Sink {
    Local(mpsc::Sender<Bytes>),
    Remote(StreamSender),
}

/// Begins to read a partition at its leader; `None` when no leader is known or reachable.
pub(crate) async fn open_export(
    context: &Arc<Context>,
    partition: PartitionId,
    after: Option<&Identity>,
) -> Option<ExportPages> {
    let leader = context.hub.route(partition)?;
    if leader == context.cluster.me() {
        let (replica, _) = context.leader_replica(partition)?;
        let (send, pages) = mpsc::channel(CHANNEL_CAPACITY);
        let work = send_pages(replica, after.cloned(), Sink::Local(send));
        context.runtime.spawn_boxed(work);
        return Some(ExportPages::Local(pages));
    }
    let purpose = StreamPurpose::Export {
        after: after.cloned(),
    };
    let stream = context.hub.open(leader, purpose.header(partition)).await;
    let (_, receiver) = stream.ok()?.split();
    Some(ExportPages::Remote(receiver))
}

/// Serves an export stream that another node has opened. The stream just ends if this node does not lead.
pub(crate) async fn serve_export(
    context: Arc<Context>,
    partition: PartitionId,
    after: Option<Identity>,
    stream: Stream,
) {
    if let Some((replica, _)) = context.leader_replica(partition) {
        let (sender, _) = stream.split();
        send_pages(replica, after, Sink::Remote(sender)).await;
    }
}

/// Sends all pages, followed by an empty one. A stream that ends without it was interrupted.
async fn send_pages(replica: PartitionHandle, after: Option<Identity>, mut sink: Sink) {
    if replica.read_barrier().await.is_err() {
        return;
    }
    let opened = replica.reader().registry_view(after.as_ref());
    let mut view = match opened {
        Ok(view) => view,
        Err(error) => return tracing::error!(%error, "the registry cannot be read"),
    };
    loop {
        let read = blocking::run(move || read_page(view)).await;
        let page = match read {
            Ok(Ok((page, next))) => {
                view = next;
                page
            }
            Ok(Err(error)) => return tracing::error!(%error, "the registry cannot be read"),
            Err(_) => return,
        };
        let is_last = page.rows.is_empty();
        if !sink.send(encode_versioned(&page)).await || is_last {
            return;
        }
    }
}

fn read_page(
    mut view: RegistryView,
) -> Result<(ExportPage, RegistryView), roost_partition::PartitionError> {
    let rows = view.next_page(PAGE_BYTES)?;
    let rows = rows.into_iter().map(|row| ExportRow {
        record: row.record.into(),
        twin: row.twin.map(Vec::from),
    });
    let page = ExportPage {
        rows: rows.collect(),
    };
    Ok((page, view))
}

impl Sink {
    /// Sends a page. Returns `false` if the receiver was dropped.
    async fn send(&mut self, page: Bytes) -> bool {
        match self {
            Sink::Local(pages) => pages.send(page).await.is_ok(),
            Sink::Remote(stream) => stream.send(page).await.is_ok(),
        }
    }
}

impl ExportPages {
    /// Returns the next page, or `None` if the stream was interrupted.
    pub(crate) async fn next(&mut self) -> Option<ExportPage> {
        let bytes = match self {
            ExportPages::Local(pages) => pages.recv().await?,
            ExportPages::Remote(stream) => stream.recv().await.ok()??,
        };
        decode_versioned(&bytes).ok()
    }
}
