//! Compresses with contexts that each thread reuses. Creating one takes longer than using it for a row.

use std::cell::RefCell;
use std::io;

use zstd::bulk::{Compressor, Decompressor};
use zstd::zstd_safe::CParameter;

thread_local! {
    static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::default();
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// Whether a frame ends with a checksum of its content.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Checksum {
    With,
    Without,
}

pub(crate) fn compress(bytes: &[u8], level: i32, checksum: Checksum) -> io::Result<Vec<u8>> {
    COMPRESSOR.with_borrow_mut(|zstd| {
        zstd.set_parameter(CParameter::CompressionLevel(level))?;
        zstd.set_parameter(CParameter::ChecksumFlag(checksum == Checksum::With))?;
        zstd.compress(bytes)
    })
}

pub(crate) fn decompress(frame: &[u8], capacity: usize) -> io::Result<Vec<u8>> {
    DECOMPRESSOR.with_borrow_mut(|zstd| zstd.decompress(frame, capacity))
}
