//! Turns a block list into a content: finds the block that each entry means, and seals the manifest on a majority.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use roost_model::NodeId;
use roost_model::file::FileContent;
use tokio::time::{Instant, timeout_at};

use crate::block::{BlockId, BlockRef, ListEntry, MAX_LIST_BLOCKS, UploadKey};
use crate::error::{ListError, ReadError, Refusal, WriteError};
use crate::manifest::Manifest;
use crate::metrics;
use crate::protocol::{Reply, Request};
use crate::quorum::{self, Tally};
use crate::read::Reader;
use crate::shared::Shared;

/// The peer timeout divided by this is how long other nodes get to report a block that the majority lacks, as after a
/// move.
const MINORITY_SHARE: u32 = 8;
/// Number of list entries that use as much memory as one block in flight.
const ENTRIES_PER_SLOT: usize = 256;

/// The blocks that a list may name.
#[derive(Default)]
struct Known {
    /// The newest block of each id at the nodes that have answered, with its stamp.
    uploaded: BTreeMap<BlockId, (u64, BlockRef)>,
    committed: BTreeMap<BlockId, BlockRef>,
}

pub(crate) async fn put_list(
    shared: &Arc<Shared>,
    key: UploadKey,
    entries: &[ListEntry],
    committed: Option<FileContent>,
    max_bytes: u64,
) -> Result<FileContent, ListError> {
    if entries.len() > MAX_LIST_BLOCKS {
        return Err(ListError::TooLong(entries.len()));
    }
    let store = async {
        let _slot = shared
            .write_slot(key, 1 + entries.len() / ENTRIES_PER_SLOT)
            .await?;
        let manifest = Manifest::new(resolve(shared, key, entries, committed).await?);
        let content = manifest.content(key.upload);
        if content.size > max_bytes {
            return Err(WriteError::TooLarge { max_bytes }.into());
        }
        quorum::seal(shared, key, &manifest).await?;
        Ok(content)
    };
    store.await.inspect_err(|error| {
        if let ListError::Write(error) = error {
            metrics::write_failed(error);
        }
    })
}

/// Asks the replicas for their blocks. Any majority has seen the newest acknowledged block of each id.
async fn resolve(
    shared: &Arc<Shared>,
    key: UploadKey,
    entries: &[ListEntry],
    committed: Option<FileContent>,
) -> Result<Vec<BlockRef>, ListError> {
    let mut tally = Tally::new(shared.peers.replicas(key.partition));
    let request = Request::Inventory(key);
    let voters = tally.replicas.all_voters();
    let mut answers = quorum::broadcast(shared, &voters, &request, Duration::ZERO);
    let mut known = Known::default();
    while !tally.has_majority()? {
        let (node, answer) = answers.recv().await.ok_or_else(|| tally.error())?;
        known.record(&mut tally, node, answer);
    }
    if known.resolve(entries).is_err()
        && let Some(content) = committed.filter(|content| content.upload == key.upload)
    {
        match Reader::open(shared, key.partition, content).await {
            Ok(reader) => known.add_committed(reader.manifest()),
            Err(ReadError::Missing) => {}
            Err(error) => return Err(WriteError::NoMajority(error.to_string()).into()),
        }
    }
    let mut unknown = match known.resolve(entries) {
        Ok(blocks) => return Ok(blocks),
        Err(unknown) => unknown,
    };
    let others = tally.replicas.nodes().split_off(voters.len());
    let others = quorum::broadcast(shared, &others, &request, Duration::ZERO);
    let mut late = stream::select_all(
        [answers, others]
            .map(|mut answers| stream::poll_fn(move |context| answers.poll_recv(context))),
    );
    let deadline = Instant::now() + shared.options.peer_timeout / MINORITY_SHARE;
    while let Ok(Some((node, answer))) = timeout_at(deadline, late.next()).await {
        known.record(&mut tally, node, answer);
        match known.resolve(entries) {
            Ok(blocks) => return Ok(blocks),
            Err(id) => unknown = id,
        }
    }
    Err(ListError::UnknownBlock(unknown))
}

impl Known {
    fn record(&mut self, tally: &mut Tally, node: NodeId, answer: Result<Reply, Refusal>) {
        let blocks = match answer {
            Ok(Reply::Blocks(blocks)) => blocks,
            Ok(_) => return tally.record(node, Err(Refusal::unexpected())),
            Err(refusal) => return tally.record(node, Err(refusal)),
        };
        tally.record(node, Ok(()));
        for version in blocks {
            if self
                .uploaded
                .get(&version.1.id)
                .is_none_or(|known| *known < version)
            {
                self.uploaded.insert(version.1.id.clone(), version);
            }
        }
    }

    fn add_committed(&mut self, manifest: &Manifest) {
        let blocks = manifest.blocks().iter();
        self.committed
            .extend(blocks.map(|block| (block.id.clone(), block.clone())));
    }

    /// The block of each entry, or the first id that is unknown.
    fn resolve(&self, entries: &[ListEntry]) -> Result<Vec<BlockRef>, BlockId> {
        let uploaded = |id: &BlockId| self.uploaded.get(id).map(|(_, block)| block);
        let find = |entry: &ListEntry| {
            let (id, block) = match entry {
                ListEntry::Latest(id) => (id, uploaded(id).or_else(|| self.committed.get(id))),
                ListEntry::Uncommitted(id) => (id, uploaded(id)),
                ListEntry::Committed(id) => (id, self.committed.get(id)),
            };
            block.cloned().ok_or_else(|| id.clone())
        };
        entries.iter().map(find).collect()
    }
}
