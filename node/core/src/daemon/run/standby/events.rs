//! Stages the interleaved events of several partitions, each on a thread of its own.

use std::collections::VecDeque;
use std::io::{self, BufRead};
use std::panic::resume_unwind;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{self, ScopedJoinHandle};

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use roost_cluster::HubRecord;
use roost_cluster::recovery::HubRestore;
use roost_model::PartitionId;

use super::part::read_chunk;

const READ_AHEAD: usize = 2;

struct Worker<'a> {
    chunks: SyncSender<io::Result<Bytes>>,
    thread: ScopedJoinHandle<'a, anyhow::Result<()>>,
    is_new: bool,
}

/// Stages the rest of the body, which has one part for each partition. Keeps what it has received before an error. Blocks.
pub(super) fn stage_events(
    restore: &HubRestore,
    hub: &HubRecord,
    with_peers: bool,
    parallel: usize,
    mut input: impl BufRead,
) -> anyhow::Result<()> {
    thread::scope(|scope| {
        let mut waiting = (0..hub.definition.partitions).map(PartitionId).map(|id| {
            let (chunks, received) = sync_channel(READ_AHEAD);
            let thread = scope.spawn(move || {
                let staged = restore.stage_events(id, with_peers, &mut received.iter());
                staged.with_context(|| format!("cannot store the events of partition {id}"))
            });
            Worker {
                chunks,
                thread,
                is_new: true,
            }
        });
        let mut active = VecDeque::from_iter(waiting.by_ref().take(parallel));
        while let Some(mut worker) = active.pop_front() {
            let chunk = read_chunk(&mut input, std::mem::take(&mut worker.is_new))?;
            // A worker hangs up only when it fails.
            if chunk.is_some_and(|chunk| worker.chunks.send(Ok(chunk)).is_ok()) {
                active.push_back(worker);
            } else {
                drop(worker.chunks);
                worker
                    .thread
                    .join()
                    .unwrap_or_else(|panic| resume_unwind(panic))?;
                active.extend(waiting.next());
            }
        }
        ensure!(
            input.fill_buf()?.is_empty(),
            "the body continues after the last partition"
        );
        Ok(())
    })
}
