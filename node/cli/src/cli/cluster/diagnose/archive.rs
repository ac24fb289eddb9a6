//! A gzipped tar archive of regular files (POSIX ustar).

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use flate2::Compression;
use flate2::write::GzEncoder;

const BLOCK_BYTES: usize = 512;
const MAX_NAME_BYTES: usize = 100;
const FOLDER: &str = "roost-diagnosis";

/// Builds an archive from a map of file names to contents. `modified` is in seconds since 1970.
pub(super) fn pack(files: &BTreeMap<String, String>, modified: u64) -> io::Result<Vec<u8>> {
    let mut out = GzEncoder::new(Vec::new(), Compression::default());
    for (name, content) in files {
        let size = content.len();
        out.write_all(&header(&format!("{FOLDER}/{name}"), size, modified)?)?;
        out.write_all(content.as_bytes())?;
        out.write_all(&[0; BLOCK_BYTES][..size.next_multiple_of(BLOCK_BYTES) - size])?;
    }
    out.write_all(&[0; 2 * BLOCK_BYTES])?;
    out.finish()
}

fn header(name: &str, size: usize, modified: u64) -> io::Result<Vec<u8>> {
    const CHECKSUM: std::ops::Range<usize> = 148..156;
    const MAGIC_OFFSET: usize = 257;
    if name.len() > MAX_NAME_BYTES {
        return Err(io::Error::other(format!("the name {name} is too long")));
    }
    let mut header = name.as_bytes().to_vec();
    header.resize(MAX_NAME_BYTES, 0);
    // Mode, user, group, size and time.
    write!(
        header,
        "{:07o}\0{:07o}\0{:07o}\0{size:011o}\0{modified:011o}\0",
        0o600, 0, 0
    )?;
    // The checksum counts its own field as spaces. Type 0 is a regular file.
    header.resize(CHECKSUM.end, b' ');
    header.push(b'0');
    header.resize(MAGIC_OFFSET, 0);
    header.extend_from_slice(b"ustar\x0000");
    header.resize(BLOCK_BYTES, 0);
    let sum: u32 = header.iter().copied().map(u32::from).sum();
    header[CHECKSUM].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
    Ok(header)
}
