//! Imports and exports enrollments and enrollment groups.

use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::bail;
use reqwest::Method;
use roost::files::{self, FileError, PartFile, Target};
use roost::output::{JsonLines, one_line};
use roost_admin::provisioning::{BulkEnrollmentOperation, BulkEnrollmentResult, Enrollment};
use roost_model::ErrorCode;

use super::source::{Item, Piece, Source};
use crate::service::{ServiceClient, enrollments_path};

/// The limits of one request; a node accepts 1 MiB by default.
const BATCH_ITEMS: usize = 1000;
const BATCH_BYTES: usize = 512 * 1024;
const MAX_ATTEMPTS: u32 = 10;
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Enrollments of one kind that are sent together.
#[derive(Debug, Default)]
struct Batch {
    is_group: bool,
    /// The enrollments with their line numbers.
    items: Vec<(u64, Enrollment)>,
    bytes: usize,
}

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
        let mut continuation = None::<String>;
        loop {
            let (page, next) = client
                .enrollment_page(is_group, true, continuation.as_deref())
                .await?;
            for mut enrollment in page {
                enrollment.registration_state = None;
                writeln!(out, "{}", serde_json::to_string(&enrollment)?).map_err(write_error)?;
                count += 1;
            }
            continuation = next;
            if continuation.is_none() {
                break;
            }
        }
    }
    out.flush().map_err(write_error)?;
    if let Some(part) = part {
        part.commit().map_err(write_error)?;
    }
    Ok(count)
}

/// Creates or replaces the enrollments of a file, and returns how many were imported and how many failed. Each failure
/// is printed with its line.
///
/// # Errors
/// The file cannot be read, or the hub refuses a whole request or cannot be reached.
pub(crate) async fn import_enrollments(
    client: &ServiceClient,
    file: &Path,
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
            let (enrollment, bytes) = match read(&item) {
                Ok(read) => read,
                Err(error) => {
                    counts.fail(item.line, &error.to_string());
                    continue;
                }
            };
            let is_group = enrollment.enrollment_group_id.is_some();
            // The hub notices a repeated id only within one batch.
            let id = id_of(&enrollment).unwrap_or_default();
            let line = item.line;
            if let Some(earlier) = lines_by_id.insert((is_group, id.to_ascii_lowercase()), line) {
                eprintln!("warning: lines {earlier} and {line} both have the id {id:?}");
            }
            if is_group != batch.is_group
                || batch.items.len() == BATCH_ITEMS
                || batch.bytes + bytes > BATCH_BYTES
            {
                std::mem::take(&mut batch).send(client, &mut counts).await?;
            }
            counts.without_keys += u64::from(lacks_keys(&enrollment));
            batch.is_group = is_group;
            batch.bytes += bytes;
            batch.items.push((item.line, enrollment));
        }
    };
    batch.send(client, &mut counts).await?;
    if counts.without_keys > 0 {
        let count = counts.without_keys;
        eprintln!(
            "warning: {count} enrollments of the file have no key: new ones got new keys, and the others kept theirs"
        );
    }
    if let Some(reason) = end.read_error {
        let count = counts.imported;
        let file = files::shown(file, "input");
        bail!("cannot read the rest of {file}, after {count} imported enrollments: {reason}");
    }
    Ok((counts.imported, counts.failed))
}

/// Parses an enrollment, and returns it with its size in bytes.
fn read(item: &Item) -> anyhow::Result<(Enrollment, usize)> {
    let text = item.document.as_ref().map_err(Clone::clone)?;
    let enrollment = roost_http::read_enrollment(text).map_err(anyhow::Error::msg)?;
    Ok((enrollment, text.len()))
}

fn id_of(enrollment: &Enrollment) -> Option<&str> {
    enrollment
        .enrollment_group_id
        .as_deref()
        .or(enrollment.registration_id.as_deref())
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
    fn fail(&mut self, line: u64, reason: &str) {
        self.failed += 1;
        eprintln!("line {line}: {}", one_line(reason));
    }
}

impl Batch {
    /// Sends the batch, and repeats all of it after a transient error, since replacing an enrollment is idempotent.
    async fn send(self, client: &ServiceClient, counts: &mut Counts) -> anyhow::Result<()> {
        if self.items.is_empty() {
            return Ok(());
        }
        let documents = Some(
            self.items
                .iter()
                .map(|(_, enrollment)| enrollment.clone())
                .collect(),
        );
        let mut operation = BulkEnrollmentOperation {
            mode: Some("update".to_owned()),
            ..BulkEnrollmentOperation::default()
        };
        if self.is_group {
            operation.enrollment_groups = documents
        } else {
            operation.enrollments = documents
        }
        let path = [enrollments_path(self.is_group)];
        let mut attempts = 1;
        let result = loop {
            let sent = async {
                client
                    .send_json(Method::POST, &path, &operation)
                    .await?
                    .json::<BulkEnrollmentResult>()
                    .await
            };
            let sent = sent.await;
            let is_transient = match &sent {
                Ok(result) => result
                    .errors
                    .iter()
                    .filter_map(|error| ErrorCode::from_number(error.error_code))
                    .any(ErrorCode::is_transient),
                Err(error) => error.is_transient(),
            };
            if !is_transient || attempts == MAX_ATTEMPTS {
                break sent?;
            }
            attempts += 1;
            tokio::time::sleep(RETRY_BACKOFF).await;
        };
        for error in &result.errors {
            let id = error
                .enrollment_group_id
                .as_deref()
                .or(error.registration_id.as_deref())
                .unwrap_or_default();
            // If two lines have the same id, the hub refuses the later one. The hub truncates an id that is too long.
            let lines = || self.items.iter().rev();
            let found = lines().find(|(_, item)| id_of(item) == Some(id));
            let found = found.or_else(|| {
                lines().find(|(_, item)| id_of(item).is_some_and(|full_id| full_id.starts_with(id)))
            });
            counts.fail(
                found.map_or(0, |(line, _)| *line),
                &format!("{id}: {}", error.error_status),
            );
        }
        counts.imported += self.items.len().saturating_sub(result.errors.len()) as u64;
        Ok(())
    }
}
