//! Writes a batch of enrollments of one kind.
//!
//! The hub's bulk operation replaces whole enrollments. So the batch is first sent as creations. Each enrollment that
//! exists is then read, merged, and replaced under its entity tag, again if another client has changed it in between.

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::Method;
use roost_admin::provisioning::{
    Attestation, BulkEnrollmentError, BulkEnrollmentResult, Enrollment,
};
use roost_model::ErrorCode;

use super::merge::Given;
use super::rollback::rollback;
use crate::service::{
    EnrollmentDocument, ServiceClient, ServiceError, bulk_operation, enrollments_path,
};

/// The limits of one request; a node accepts 1 MiB by default.
pub(super) const BATCH_ITEMS: usize = 1000;
pub(super) const BATCH_BYTES: usize = 512 * 1024;
const MAX_ATTEMPTS: u32 = 10;
/// A read is retried for longer than a batch, because a rate limit counts each one.
const MAX_READ_ATTEMPTS: u32 = 120;
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
const CONCURRENT_READS: usize = 16;

/// Enrollments of one kind that are sent together.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) is_group: bool,
    /// Whether it may enable enrollments and replace their credentials.
    pub(super) is_forced: bool,
    /// The enrollments with their line numbers.
    pub(super) items: Vec<(u64, Given)>,
    pub(super) bytes: usize,
}

/// A refused enrollment: its position in the batch, and the hub's error.
type Failure = (usize, BulkEnrollmentError);

impl Batch {
    /// Imports the batch. Returns the line and the reason of each enrollment that failed.
    pub(super) async fn send(&self, client: &ServiceClient) -> anyhow::Result<Vec<(u64, String)>> {
        let documents = self.items.iter().map(|(_, given)| given.to_document());
        let created = self.write(client, "create", documents.enumerate().collect());
        let (mut conflicts, mut failures): (Vec<_>, Vec<_>) = created
            .await?
            .into_iter()
            .partition(|failure| is(failure, ErrorCode::GenericConflict));
        for _ in 0..MAX_ATTEMPTS {
            if conflicts.is_empty() {
                break;
            }
            let errors = self.update(client, conflicts).await?;
            let (changed, refused): (Vec<_>, Vec<_>) = errors
                .into_iter()
                .partition(|failure| is(failure, ErrorCode::PreconditionFailed));
            conflicts = changed;
            failures.extend(refused);
        }
        failures.extend(conflicts);
        failures.sort_by_key(|(position, _)| *position);
        let describe = |(position, error): Failure| {
            let reason = format!("{}: {}", id_of_error(&error), error.error_status);
            (self.items[position].0, reason)
        };
        Ok(failures.into_iter().map(describe).collect())
    }

    /// Merges the enrollments that were refused as conflicts. One that does not exist, or must not be merged, keeps its error.
    async fn update(
        &self,
        client: &ServiceClient,
        conflicts: Vec<Failure>,
    ) -> anyhow::Result<Vec<Failure>> {
        let mut reads = Vec::new();
        for failure in conflicts {
            reads.push(self.merge(client, failure));
        }
        let mut merged = stream::iter(reads).buffered(CONCURRENT_READS);
        let mut failures = Vec::new();
        let mut documents = Vec::new();
        let mut bytes = 0;
        while let Some((failure, enrollment)) = merged.try_next().await? {
            let Some(enrollment) = enrollment else {
                failures.push(failure);
                continue;
            };
            // The stored fields can make the documents much larger than the file's.
            let size = serde_json::to_vec(&enrollment)?.len();
            if bytes + size > BATCH_BYTES {
                let full = std::mem::take(&mut documents);
                failures.extend(self.write(client, "updateIfMatchETag", full).await?);
                bytes = 0;
            }
            bytes += size;
            documents.push((failure.0, enrollment));
        }
        failures.extend(self.write(client, "updateIfMatchETag", documents).await?);
        Ok(failures)
    }

    async fn merge(
        &self,
        client: &ServiceClient,
        mut failure: Failure,
    ) -> Result<(Failure, Option<EnrollmentDocument>), ServiceError> {
        let (_, given) = &self.items[failure.0];
        let id = id_of(&given.enrollment).unwrap_or_default();
        let path = [enrollments_path(self.is_group), id];
        let mut attempts = 1;
        loop {
            let read = async {
                let stored: EnrollmentDocument = client.get(&path, &[]).await?.json().await?;
                let credentials = if self.is_forced || given.enrollment.attestation.is_none() {
                    Attestation::default()
                } else {
                    client.attestation(path[0], id).await?
                };
                Ok::<_, ServiceError>((stored, credentials))
            };
            match read.await {
                Ok((stored, credentials)) => {
                    let cause = rollback(&given.enrollment, &stored.enrollment, &credentials);
                    let Some(cause) = cause.filter(|_| !self.is_forced) else {
                        return Ok((failure, Some(given.merged_with(stored))));
                    };
                    failure.1.error_status =
                        format!("{cause}; if that is intended, import with --force");
                    return Ok((failure, None));
                }
                Err(error) if error.is(ErrorCode::EnrollmentNotFound) => {
                    return Ok((failure, None));
                }
                Err(error) if error.is_transient() && attempts < MAX_READ_ATTEMPTS => {}
                Err(error) => return Err(error),
            }
            attempts += 1;
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    /// Sends one bulk operation, and repeats all of it after a transient error. A write that had succeeded is then
    /// refused as a conflict, and merged again.
    async fn write(
        &self,
        client: &ServiceClient,
        mode: &str,
        documents: Vec<(usize, EnrollmentDocument)>,
    ) -> anyhow::Result<Vec<Failure>> {
        if documents.is_empty() {
            return Ok(Vec::new());
        }
        let list = Vec::from_iter(documents.iter().map(|(_, document)| document));
        let operation = bulk_operation(mode, self.is_group, &list);
        let path = [enrollments_path(self.is_group)];
        let mut attempts = 1;
        let result = loop {
            let sent = async {
                let response = client.send_json(Method::POST, &path, &operation).await?;
                response.json::<BulkEnrollmentResult>().await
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
        let errors = result.errors.into_iter();
        Ok(errors
            .map(|error| (position_of(&error, &documents), error))
            .collect())
    }
}

fn is((_, error): &Failure, code: ErrorCode) -> bool {
    error.error_code == code.number()
}

/// Returns the position of the enrollment that an error is about. `documents` is not empty.
fn position_of(error: &BulkEnrollmentError, documents: &[(usize, EnrollmentDocument)]) -> usize {
    let id = id_of_error(error);
    let mut same = documents
        .iter()
        .filter(|(_, item)| id_of(&item.enrollment) == Some(id));
    // If two lines have the same id, the hub refuses the later one as a duplicate, and runs the first.
    let found = if error.error_code == ErrorCode::DeviceDefinedMultipleTimes.number() {
        same.next_back()
    } else {
        same.next()
    };
    // The hub truncates an id that is too long.
    let begins_with_id = |(_, item): &&(usize, EnrollmentDocument)| {
        id_of(&item.enrollment).is_some_and(|full| full.starts_with(id))
    };
    let found = found.or_else(|| documents.iter().rfind(begins_with_id));
    found.unwrap_or(&documents[0]).0
}

fn id_of_error(error: &BulkEnrollmentError) -> &str {
    let id = error.enrollment_group_id.as_deref();
    id.or(error.registration_id.as_deref()).unwrap_or_default()
}

pub(super) fn id_of(enrollment: &Enrollment) -> Option<&str> {
    let id = enrollment.enrollment_group_id.as_deref();
    id.or(enrollment.registration_id.as_deref())
}
