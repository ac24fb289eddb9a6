//! Pages of events: consecutive packs and plain batches, laid out as the rows of a chunk.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use roost_model::{BatchHeader, SequenceNumber, StoredBatch};

use crate::error::PartitionError;
use crate::pack;
use crate::table::{EVENT, event};

/// A row's table, and the length of its key.
const ROW_START: [u8; 5] = [EVENT.0 as u8, 8, 0, 0, 0];
const VALUE_OFFSET: usize = ROW_START.len() + size_of::<u32>() + size_of::<u64>();

/// A pack or a plain batch.
#[derive(Debug, Clone, Copy)]
pub struct PageRow<'a> {
    pub header: BatchHeader,
    /// The whole row, with its key.
    pub bytes: &'a [u8],
}

impl<'a> PageRow<'a> {
    pub fn is_pack(&self) -> bool {
        pack::is_pack(self.value())
    }

    /// Returns bytes that identify the events, however they are compressed.
    pub fn comparable(&self) -> &'a [u8] {
        if self.is_pack() {
            pack::comparable(self.value())
        } else {
            self.bytes
        }
    }

    fn value(&self) -> &'a [u8] {
        &self.bytes[VALUE_OFFSET..]
    }
}

/// Returns the rows of events at the start of `page`, which may be any bytes.
pub fn rows(mut page: &[u8]) -> impl Iterator<Item = PageRow<'_>> {
    std::iter::from_fn(move || {
        let length = page.strip_prefix(&ROW_START)?.try_get_u32_le().ok()?;
        let bytes = page.split_off(..VALUE_OFFSET + length as usize)?;
        let header = pack::decode_header(&bytes[VALUE_OFFSET..]).ok()?;
        Some(PageRow { header, bytes })
    })
}

/// Appends a plain batch.
pub fn push(page: &mut BytesMut, batch: &StoredBatch) {
    page.put_slice(&ROW_START);
    page.put_u32_le((BatchHeader::LEN + batch.records.len()) as u32);
    page.put_slice(&event::suffix(batch.header.base_sequence));
    batch.header.encode(page);
    page.put_slice(&batch.records);
}

/// Returns the stored size of a page's packs.
pub fn packed_len(page: &[u8]) -> usize {
    let packs = rows(page).filter(PageRow::is_pack);
    packs.map(|row| row.bytes.len()).sum()
}

/// Returns the size of a page, with its packs counted before compression.
pub fn unpacked_len(page: &[u8]) -> usize {
    rows(page).fold(page.len(), |total, row| {
        total - row.value().len() + pack::unpacked_len(row.value())
    })
}

/// Returns the batches that begin before `end` as plain rows.
///
/// # Errors
/// Fails if a pack is damaged.
pub fn unpack(page: &Bytes, end: SequenceNumber) -> Result<Bytes, PartitionError> {
    let mut plain = BytesMut::new();
    for row in rows(page) {
        for batch in pack::open(page.slice_ref(row.value()))?.iter() {
            if batch.header.base_sequence < end {
                push(&mut plain, batch);
            }
        }
    }
    Ok(plain.freeze())
}
