//! Copies uncommitted blocks from the store of a primary site to that of its standby.
//!
//! A block keeps its timestamp, so that a block list selects the same version at both sites.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use bincode::{Decode, Encode};
use bytes::Bytes;
use futures::Stream;
use roost_model::file::{BlockRecord, StagedUploads};

use crate::block::{BlockId, BlockRef, Expect, UploadKey};
use crate::error::WriteError;
use crate::inventory::{self, Inventory};
use crate::protocol::Request;
use crate::read::{ByteStream, Reader};
use crate::shared::Shared;
use crate::write::{self, Fanout};

/// One version of a block of an upload.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BlockVersion {
    stamp: u64,
    block: BlockRef,
}

pub(crate) async fn list(
    shared: &Arc<Shared>,
    key: UploadKey,
    records: Option<Vec<BlockRecord>>,
) -> Result<Vec<BlockVersion>, WriteError> {
    let inventory = match records {
        Some(records) => fetch_recorded(shared, key, records).await?,
        None => inventory::fetch(shared, key, &|_| false).await?,
    };
    let named = inventory
        .into_values()
        .filter(|(_, block)| block.id != BlockId::WHOLE);
    Ok(named
        .map(|(stamp, block)| BlockVersion { stamp, block })
        .collect())
}

/// Collects the newest block of each record's id.
async fn fetch_recorded(
    shared: &Arc<Shared>,
    key: UploadKey,
    records: Vec<BlockRecord>,
) -> Result<Inventory, WriteError> {
    let id_hashes = BTreeSet::from_iter(records.iter().map(|record| record.id_hash));
    let count = id_hashes.len();
    let mut staged = StagedUploads::default();
    staged.add(key.upload, true, records);
    let has_all = |inventory: &Inventory| {
        inventory.len() >= count
            && inventory
                .values()
                .all(|(stamp, block)| staged.allows_own(block.record(*stamp)))
    };
    let request = Request::PartialInventory { key, id_hashes };
    inventory::fetch_with(shared, key, &request, &has_all).await
}

pub(crate) fn export(shared: &Arc<Shared>, key: UploadKey, version: BlockVersion) -> ByteStream {
    Reader::of_block(shared, key, version.block).into_stream()
}

pub(crate) async fn import(
    shared: &Arc<Shared>,
    key: UploadKey,
    version: BlockVersion,
    body: impl Stream<Item = io::Result<Bytes>>,
) -> Result<(), WriteError> {
    let BlockVersion { stamp, block } = version;
    let expect = Expect {
        max_bytes: block.size,
        md5: None,
        stamp,
    };
    let mut fanout = Fanout::new(shared, key, block.id.clone(), stamp, None);
    if write::send_body(shared, &mut fanout, block.id.clone(), body, expect).await? != block {
        let reason = format!("block {} does not match its digest", block.id);
        let error = io::Error::new(io::ErrorKind::InvalidData, reason);
        return Err(WriteError::Body(error));
    }
    fanout.finish(block).await.map(drop)
}
