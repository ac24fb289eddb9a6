//! Turns a block list into a file's content: resolves each entry to a block, and stores the manifest on a majority.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use roost_model::file::{BlockRecord, FileContent, StagedUploads, UploadId};
use tokio::time::timeout;

use crate::block::{BlockId, BlockRef, ListEntry, MAX_LIST_BLOCKS, UploadKey};
use crate::error::{ListError, ReadError, WriteError};
use crate::inventory::{self, Inventory, MINORITY_TIMEOUT_DIVISOR};
use crate::manifest::Manifest;
use crate::metrics;
use crate::protocol::Request;
use crate::quorum::{self, Tally};
use crate::read::Reader;
use crate::shared::Shared;

/// Number of list entries that use as much memory as one block in flight.
const ENTRIES_PER_SLOT: usize = 256;

/// Where to find the blocks that a block list names but that its own upload has not written. All are in the upload's
/// partition.
#[derive(Debug, Clone, Default)]
pub struct BlockSources {
    /// The uploads with uncommitted blocks for the same file.
    pub staged: StagedUploads,
    /// The file's current content.
    pub committed: Option<FileContent>,
    /// Whether `staged` is known to have dropped no record since `committed` was committed.
    pub is_staged_complete: bool,
    /// The stamp of the hub's last restore or forced failover. A write that was lost then, with its record, may have
    /// replaced any older block.
    pub restore_stamp: u64,
    /// Whether `committed` is older than that restore.
    pub is_committed_before_restore: bool,
}

/// The ids and sizes of the blocks that a list may name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BlockList {
    /// The blocks of the file's current content, in file order.
    pub committed: Vec<(BlockId, u64)>,
    /// The blocks that are not committed yet, ordered by id.
    pub uncommitted: Vec<(BlockId, u64)>,
}

/// A block, and the upload that holds it.
type Located = (UploadId, BlockRef);

impl BlockSources {
    fn allows_own(&self, block: BlockRecord) -> bool {
        self.staged.allows_own(block) && self.is_after_restore(block)
    }

    fn allows_other(&self, block: BlockRecord) -> bool {
        self.staged.allows_other(block) && self.is_after_restore(block)
    }

    fn is_after_restore(&self, block: BlockRecord) -> bool {
        self.staged.newest_stamp(block) >= self.restore_stamp
    }
}

pub(crate) async fn put_list(
    shared: &Arc<Shared>,
    key: UploadKey,
    entries: &[ListEntry],
    sources: &BlockSources,
    max_bytes: u64,
) -> Result<FileContent, ListError> {
    if entries.len() > MAX_LIST_BLOCKS {
        return Err(ListError::TooLong(entries.len()));
    }
    let store = async {
        let _slot = shared
            .write_slot(key, 1 + entries.len() / ENTRIES_PER_SLOT)
            .await?;
        let mut blocks = resolve(shared, key, entries, sources).await?;
        let manifest = Manifest::new(blocks.iter().map(|(_, block)| block.clone()).collect());
        let content = manifest.content(key.upload);
        if content.size > max_bytes {
            return Err(WriteError::TooLarge { max_bytes }.into());
        }
        blocks.retain(|(upload, _)| *upload != key.upload);
        if !blocks.is_empty() {
            link(shared, key, blocks, max_bytes).await?;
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

pub(crate) async fn block_list(
    shared: &Arc<Shared>,
    key: UploadKey,
    sources: &BlockSources,
) -> Result<BlockList, WriteError> {
    let _slot = shared
        .write_slot(key, MAX_LIST_BLOCKS / ENTRIES_PER_SLOT)
        .await?;
    let mut uncommitted = staged_elsewhere(shared, key, sources).await?;
    let committed = committed_blocks(shared, key, sources).await?;
    let own = inventory::fetch(shared, key, &|_| false).await?;
    // An upload keeps its blocks after a commit. They are uncommitted only if it has written more since.
    let has_committed = sources
        .committed
        .is_some_and(|content| content.upload == key.upload);
    if !has_committed || sources.staged.uploads().contains(&key.upload) {
        uncommitted.extend(locate(key.upload, own, sources));
    }
    let listed = BTreeSet::from_iter(&committed);
    uncommitted.retain(|_, block| !listed.contains(&*block));
    let describe =
        |(_, block): Located| (block.id != BlockId::WHOLE).then_some((block.id, block.size));
    Ok(BlockList {
        committed: committed.into_iter().filter_map(describe).collect(),
        uncommitted: uncommitted.into_values().filter_map(describe).collect(),
    })
}

/// Finds the block of each entry. The upload's own blocks come first, so that concurrent uploads do not mix.
async fn resolve(
    shared: &Arc<Shared>,
    key: UploadKey,
    entries: &[ListEntry],
    sources: &BlockSources,
) -> Result<Vec<Located>, ListError> {
    let has_all = |own: &Inventory| {
        entries.iter().all(|entry| match entry {
            ListEntry::Latest(id) | ListEntry::Uncommitted(id) => own
                .get(id)
                .is_some_and(|(stamp, block)| sources.allows_own(block.record(*stamp))),
            ListEntry::Committed(_) => true,
        })
    };
    let own = inventory::fetch(shared, key, &has_all).await?;
    let mut uploaded = if has_all(&own) {
        BTreeMap::new()
    } else {
        staged_elsewhere(shared, key, sources).await?
    };
    uploaded.extend(locate(key.upload, own, sources));
    if let Ok(blocks) = select(entries, &uploaded, &[]) {
        return Ok(blocks);
    }
    let committed = committed_blocks(shared, key, sources).await?;
    // A committed block stands in for an uncommitted one only if no newer block has replaced it, even a lost one.
    for (upload, block) in &committed {
        let is_latest = if *upload == key.upload {
            sources.staged.allows_own(block.record(0))
        } else {
            sources.is_staged_complete && sources.staged.allows_committed(block.record(0))
        };
        if is_latest && !sources.is_committed_before_restore {
            uploaded
                .entry(block.id.clone())
                .or_insert_with(|| (*upload, block.clone()));
        }
    }
    select(entries, &uploaded, &committed).map_err(ListError::UnknownBlock)
}

/// Returns the block of each entry, or the first id that is unknown.
fn select(
    entries: &[ListEntry],
    uploaded: &BTreeMap<BlockId, Located>,
    committed: &[Located],
) -> Result<Vec<Located>, BlockId> {
    let committed = BTreeMap::from_iter(committed.iter().map(|located| (&located.1.id, located)));
    let find = |entry: &ListEntry| {
        let (id, block) = match entry {
            ListEntry::Latest(id) | ListEntry::Uncommitted(id) => (id, uploaded.get(id)),
            ListEntry::Committed(id) => (id, committed.get(id).copied()),
        };
        block.cloned().ok_or_else(|| id.clone())
    };
    entries.iter().map(find).collect()
}

/// Returns the upload's own blocks, except those that were replaced by a newer version that has since been lost.
fn locate(
    upload: UploadId,
    inventory: Inventory,
    sources: &BlockSources,
) -> impl Iterator<Item = (BlockId, Located)> {
    inventory
        .into_iter()
        .filter(move |(_, (stamp, block))| sources.allows_own(block.record(*stamp)))
        .map(move |(id, (_, block))| (id, (upload, block)))
}

/// Returns the newest block of each id among the other uploads.
async fn staged_elsewhere(
    shared: &Arc<Shared>,
    key: UploadKey,
    sources: &BlockSources,
) -> Result<BTreeMap<BlockId, Located>, WriteError> {
    let mut newest: BTreeMap<BlockId, (u64, Located)> = BTreeMap::new();
    for &upload in sources.staged.uploads() {
        if upload == key.upload {
            continue;
        }
        let other = UploadKey::new(key.partition, upload);
        for (id, (stamp, block)) in inventory::fetch(shared, other, &|_| false).await? {
            if sources.allows_other(block.record(stamp))
                && newest.get(&id).is_none_or(|(known, _)| *known < stamp)
            {
                newest.insert(id, (stamp, (upload, block)));
            }
        }
    }
    Ok(newest
        .into_iter()
        .map(|(id, (_, located))| (id, located))
        .collect())
}

async fn committed_blocks(
    shared: &Arc<Shared>,
    key: UploadKey,
    sources: &BlockSources,
) -> Result<Vec<Located>, WriteError> {
    let Some(content) = sources.committed else {
        return Ok(Vec::new());
    };
    match Reader::open(shared, key.partition, content).await {
        Ok(reader) => {
            let blocks = reader.manifest().blocks().iter();
            Ok(blocks
                .map(|block| (content.upload, block.clone()))
                .collect())
        }
        Err(ReadError::Missing) => Ok(Vec::new()),
        Err(error) => Err(WriteError::NoMajority(error.to_string())),
    }
}

/// Adds blocks of other uploads to `key` on every node that has them. The `Seal` request that then stores the manifest
/// fetches each voter's missing blocks, and fails if a block has been freed meanwhile.
async fn link(
    shared: &Arc<Shared>,
    key: UploadKey,
    blocks: Vec<Located>,
    max_bytes: u64,
) -> Result<(), WriteError> {
    let mut tally = Tally::new(shared.peers.replicas(key.partition));
    let request = Request::Link {
        key,
        blocks,
        max_bytes,
    };
    let mut responses =
        quorum::broadcast(shared, &tally.replicas.nodes(), &request, Duration::ZERO);
    while !tally.has_majority()? {
        let (node, response) = responses.recv().await.ok_or_else(|| tally.error())?;
        tally.record(node, response.map(drop));
    }
    let others = async { while responses.recv().await.is_some() {} };
    let _ = timeout(
        shared.options.peer_timeout / MINORITY_TIMEOUT_DIVISOR,
        others,
    )
    .await;
    Ok(())
}
