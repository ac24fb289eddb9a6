//! Converts a backup into one with more partitions.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, BufWriter, Write as _};
use std::path::Path;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use roost_model::PartitionId;
use roost_model::file::FilePiece;
use roost_model::limits::MAX_PARTITIONS;
use roost_partition::Repartition;

use super::contents::{Backup, Found};
use super::frames::{Frame, FrameReader, FrameWriter, Kind};
use super::input::InputArgs;

type Writer<'a> = FrameWriter<&'a mut BufWriter<File>>;

/// Writes an unencrypted backup with `count` partitions into the private folder `dir`, and points `input` at it. Returns
/// the summary of the original. Blocks.
///
/// # Errors
/// The backup is unusable, `count` is not above its number of partitions, or `dir` has no room.
pub fn repartition(input: &mut InputArgs, count: u16, dir: &Path) -> anyhow::Result<Backup> {
    let rows = dir.join("rows");
    let pieces = dir.join("files");
    let output = dir.join("hub.backup");
    let conversion = Repartition::open(&rows, count)?;
    let mut discarded = BTreeMap::new();
    let mut written = 0_u64;
    let backup = write_file(&pieces, |out| {
        input.read(|found| {
            match found {
                Found::Hub(hub) => check_partition_count(hub.definition.partitions, count)?,
                Found::Rows(id, rows) => conversion.write(id, &rows)?,
                Found::Discard(id) => {
                    conversion.discard(id)?;
                    discarded.insert(id, written);
                }
                Found::File(id, piece) => {
                    write(out, Kind::Files, id, piece.encode())?;
                    written += 1;
                }
            }
            Ok(())
        })
    })?;
    let mut hub = backup.hub.clone();
    hub.set_partitions(count, conversion.convert(&backup.partitions)?);
    write_file(&output, |out| {
        let mut first = hub.clone();
        first.at = backup.begun;
        for piece in first.to_pieces() {
            write(out, Kind::Hub, PartitionId(0), piece)?;
        }
        for id in (0..count).map(PartitionId) {
            conversion.export_rows(id, |chunk| write(out, Kind::Rows, id, chunk))?;
        }
        copy_files(&conversion, &pieces, &discarded, out)?;
        for id in (0..count).map(PartitionId) {
            conversion.export_events(id, |page| write(out, Kind::Events, id, page))?;
        }
        for piece in hub.to_pieces() {
            write(out, Kind::Hub, PartitionId(0), piece)?;
        }
        Ok(())
    })?;
    drop(conversion);
    std::fs::remove_dir_all(rows)?;
    std::fs::remove_file(pieces)?;
    input.file = output;
    input.key = None;
    Ok(backup)
}

/// Checks that a hub with `before` partitions can be converted to `count`.
///
/// # Errors
/// `count` is not higher, or above the limit.
pub fn check_partition_count(before: u16, count: u16) -> anyhow::Result<()> {
    ensure!(
        before < count && count <= MAX_PARTITIONS,
        "--partitions must be above the backup's {before} and at most {MAX_PARTITIONS}, not {count}"
    );
    Ok(())
}

/// Copies the pieces of files to their new partitions. `discarded` maps a partition to the index of its first valid
/// piece; earlier pieces are skipped.
fn copy_files(
    conversion: &Repartition,
    pieces: &Path,
    discarded: &BTreeMap<PartitionId, u64>,
    out: &mut Writer<'_>,
) -> anyhow::Result<()> {
    let mut frames = FrameReader::new(BufReader::new(File::open(pieces)?))?;
    let mut target = None;
    let mut number = 0_u64;
    while let Some(frame) = frames.next()?.filter(|frame| frame.kind == Kind::Files) {
        if let Some(FilePiece::Begin(content)) = FilePiece::decode(frame.payload.clone()) {
            let is_valid = discarded
                .get(&frame.partition)
                .is_none_or(|first| number >= *first);
            target = conversion
                .partition_of_file(frame.partition, &content)?
                .filter(|_| is_valid);
        }
        if let Some(id) = target {
            write(out, Kind::Files, id, frame.payload)?;
        }
        number += 1;
    }
    Ok(())
}

/// Creates a file with the frames that `fill` writes, followed by the end marker.
fn write_file<T>(
    path: &Path,
    fill: impl FnOnce(&mut Writer<'_>) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let file = File::create(path).with_context(|| format!("cannot create {}", path.display()))?;
    let mut file = BufWriter::new(file);
    let mut out = FrameWriter::new(&mut file)?;
    let result = fill(&mut out)?;
    write(&mut out, Kind::End, PartitionId(0), Bytes::new())?;
    file.flush()?;
    Ok(result)
}

fn write(
    out: &mut Writer<'_>,
    kind: Kind,
    partition: PartitionId,
    payload: Bytes,
) -> anyhow::Result<()> {
    out.write(&Frame {
        kind,
        partition,
        payload,
    })
    .context("cannot write to the temporary folder")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_count_out_of_range_is_rejected_with_the_valid_range() {
        for count in [0, 3, 4, 129] {
            let error = check_partition_count(4, count).unwrap_err().to_string();
            assert!(
                error.contains("above the backup's 4 and at most 128"),
                "{error}"
            );
        }
        check_partition_count(4, 5).unwrap();
        check_partition_count(4, 128).unwrap();
    }
}
