//! Imports and exports enrollments and enrollment groups.

mod batch;
mod merge;
mod rollback;

use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use anyhow::bail;
use roost::files::{self, FileError, PartFile, Target};
use roost::output::{JsonLines, one_line};
use roost_admin::provisioning::Enrollment;

use super::source::{Item, Piece, Source};
use crate::service::{EnrollmentDocument, ServiceClient};
use batch::{BATCH_BYTES, BATCH_ITEMS, Batch, id_of};
use merge::Given;

#[derive(Debug, Default)]
struct Counts {
    imported: u64,
    failed: u64,
    without_keys: u64,
}

/// Writes all groups, then all individual enrollments, and returns the count. A file appears only when complete.
///
/// # Errors
/// The hub refuses or cannot be reached, or the file cannot be written.
pub(crate) async fn export_enrollments(client: &ServiceClient, file: &Path) -> anyhow::Result<u64> {
    files::check_replaceable(file, "an export of enrollments", |path| {
        files::starts_with_object(path, &["attestation"])
    })?;
    let write_error = |error: io::Error| FileError::new("write", file, error);
    let (out, part): (Box<dyn Write + Send>, _) = match files::target(file).map_err(write_error)? {
        Target::Stream => (
            Box::new(JsonLines::new(
                files::open_stream(file).map_err(write_error)?,
            )),
            None,
        ),
        Target::File(target) => {
            let part = PartFile::of(target);
            (Box::new(part.create().map_err(write_error)?), Some(part))
        }
    };
    let mut out = BufWriter::new(out);
    let mut count = 0;
    for is_group in [true, false] {
        let write = |mut document: EnrollmentDocument| {
            document.enrollment.registration_state = None;
            writeln!(out, "{}", serde_json::to_string(&document)?).map_err(write_error)?;
            count += 1;
            Ok(())
        };
        client.for_each_enrollment(is_group, true, write).await?;
    }
    out.flush().map_err(write_error)?;
    if let Some(part) = part {
        part.commit().map_err(write_error)?;
    }
    Ok(count)
}

/// Creates or updates the enrollments of a file, and returns how many were imported and how many failed. An existing one
/// keeps the fields that the file omits. Each failure is printed with its line.
///
/// # Errors
/// The file cannot be read, or the hub refuses a whole request or cannot be reached.
pub(crate) async fn import_enrollments(
    client: &ServiceClient,
    file: &Path,
    is_forced: bool,
) -> anyhow::Result<(u64, u64)> {
    let mut source = Source::open_enrollments(file)?;
    let mut batch = Batch::default();
    let mut counts = Counts::default();
    let mut lines_by_id = BTreeMap::new();
    let end = loop {
        let items = match source.next().await {
            Piece::Items(items) => items,
            Piece::End(end) => break end,
        };
        for item in items {
            let (given, bytes) = match read(&item) {
                Ok(read) => read,
                Err(error) => {
                    counts.fail(item.line, &error.to_string());
                    continue;
                }
            };
            let enrollment = &given.enrollment;
            let is_group = enrollment.enrollment_group_id.is_some();
            // The hub notices a repeated id only within one batch.
            let id = id_of(enrollment).unwrap_or_default();
            let line = item.line;
            if let Some(earlier) = lines_by_id.insert((is_group, id.to_ascii_lowercase()), line) {
                eprintln!("warning: lines {earlier} and {line} both have the id {id:?}");
            }
            if is_group != batch.is_group
                || batch.items.len() == BATCH_ITEMS
                || batch.bytes + bytes > BATCH_BYTES
            {
                counts.import(client, std::mem::take(&mut batch)).await?;
            }
            counts.without_keys += u64::from(lacks_keys(enrollment));
            batch.is_group = is_group;
            batch.is_forced = is_forced;
            batch.bytes += bytes;
            batch.items.push((item.line, given));
        }
    };
    counts.import(client, batch).await?;
    if counts.without_keys > 0 {
        let count = crate::style::count(
            counts.without_keys,
            "enrollment of the file has",
            "enrollments of the file have",
        );
        eprintln!("warning: {count} no key: new ones got new keys, and the others kept theirs");
    }
    if let Some(reason) = end.read_error {
        let count = counts.imported;
        let file = files::shown(file, "input");
        bail!("cannot read the rest of {file}, after {count} imported enrollments: {reason}");
    }
    Ok((counts.imported, counts.failed))
}

/// Parses an enrollment, and returns it with its size in bytes.
fn read(item: &Item) -> anyhow::Result<(Given, usize)> {
    let text = item.document.as_ref().map_err(Clone::clone)?;
    let enrollment = roost_http::read_enrollment(text).map_err(anyhow::Error::msg)?;
    Ok((Given::new(enrollment, text)?, text.len()))
}

fn lacks_keys(enrollment: &Enrollment) -> bool {
    enrollment.attestation.as_ref().is_none_or(|attestation| {
        let key = attestation
            .symmetric_key
            .as_ref()
            .and_then(|keys| keys.primary_key.as_deref());
        let has_keys = attestation
            .kind
            .as_deref()
            .is_none_or(|kind| kind.eq_ignore_ascii_case("symmetricKey"));
        has_keys && attestation.x509.is_none() && key.is_none_or(str::is_empty)
    })
}

impl Counts {
    async fn import(&mut self, client: &ServiceClient, batch: Batch) -> anyhow::Result<()> {
        let failures = batch.send(client).await?;
        self.imported += batch.items.len().saturating_sub(failures.len()) as u64;
        for (line, reason) in failures {
            self.fail(line, &reason);
        }
        Ok(())
    }

    fn fail(&mut self, line: u64, reason: &str) {
        self.failed += 1;
        eprintln!("line {line}: {}", one_line(reason));
    }
}
