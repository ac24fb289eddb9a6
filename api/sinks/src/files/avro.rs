//! Avro object container files with IoT Hub's schema.
//!
//! Source: Apache Avro 1.12 specification, "Binary Encoding" and "Object Container Files".

use std::io::Write as _;

use flate2::Compression;
use flate2::write::DeflateEncoder;
use ring::digest::{SHA256, digest};
use roost_model::routing::RoutedMessage;

const MAGIC: &[u8] = b"Obj\x01";
const SCHEMA: &str = concat!(
    r#"{"type":"record","name":"Message","namespace":"Microsoft.Azure.Devices","fields":["#,
    r#"{"name":"EnqueuedTimeUtc","type":"string"},"#,
    r#"{"name":"Properties","type":{"type":"map","values":"string"}},"#,
    r#"{"name":"SystemProperties","type":{"type":"map","values":"string"}},"#,
    r#"{"name":"Body","type":["null","bytes"]}]}"#,
);
/// The index of `bytes` in the body's union.
const BYTES_BRANCH: usize = 1;
/// A block is closed once it reaches this size.
const BLOCK_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct Container {
    /// The marker between blocks. It is derived from the file name rather than chosen at random, so that every leader
    /// writes the same bytes.
    sync_marker: [u8; 16],
    deflates: bool,
    has_header: bool,
    /// The encoded records of the current block. `count` is their number.
    records: Vec<u8>,
    count: usize,
}

impl Container {
    pub(super) fn new(name: &str, deflates: bool) -> Self {
        let mut sync_marker = [0; 16];
        sync_marker.copy_from_slice(&digest(&SHA256, name.as_bytes()).as_ref()[..16]);
        Self {
            sync_marker,
            deflates,
            has_header: false,
            records: Vec::new(),
            count: 0,
        }
    }

    /// Adds a record, and writes the block if that fills it.
    pub(super) fn push(&mut self, message: &RoutedMessage, out: &mut Vec<u8>) {
        let records = &mut self.records;
        put_bytes(records, message.enqueued_at.to_iso().as_bytes());
        put_map(records, message.properties());
        put_map(records, message.system_properties());
        put_count(records, BYTES_BRANCH);
        put_bytes(records, &message.event.body);
        self.count += 1;
        if records.len() >= BLOCK_BYTES {
            self.end_block(out);
        }
    }

    /// Writes the open block, and the header before the first one.
    pub(super) fn end_block(&mut self, out: &mut Vec<u8>) {
        if !std::mem::replace(&mut self.has_header, true) {
            let codec = if self.deflates { "deflate" } else { "null" };
            out.extend_from_slice(MAGIC);
            put_map(
                out,
                [("avro.schema", SCHEMA), ("avro.codec", codec)].into_iter(),
            );
            out.extend(self.sync_marker);
        }
        if self.count == 0 {
            return;
        }
        put_count(out, std::mem::take(&mut self.count));
        if self.deflates {
            let mut deflated = Vec::new();
            // Writing to memory cannot fail, and dropping the encoder ends its stream.
            let _ =
                DeflateEncoder::new(&mut deflated, Compression::fast()).write_all(&self.records);
            put_bytes(out, &deflated);
        } else {
            put_bytes(out, &self.records);
        }
        self.records.clear();
        out.extend(self.sync_marker);
    }
}

/// Writes a non-negative `long`, which zig-zag encoding doubles.
fn put_count(out: &mut Vec<u8>, count: usize) {
    let mut rest = count << 1;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_count(out, bytes.len());
    out.extend_from_slice(bytes);
}

fn put_map<'m>(out: &mut Vec<u8>, entries: impl Iterator<Item = (&'m str, impl AsRef<str>)>) {
    let entries: Vec<_> = entries.collect();
    if !entries.is_empty() {
        put_count(out, entries.len());
    }
    for (key, value) in entries {
        put_bytes(out, key.as_bytes());
        put_bytes(out, value.as_ref().as_bytes());
    }
    put_count(out, 0);
}
