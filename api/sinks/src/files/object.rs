//! Uploads a file to S3, Azure or Google, in a single request or as a multipart upload.

use std::sync::Arc;

use object_store::path::Path;
use object_store::{Error, MultipartUpload, ObjectStore, ObjectStoreExt as _, PutMode};
use ring::digest::{Context, SHA256};
use roost_actors::sink::{Cause, SinkError};
use roost_model::routing::FailureKind;
use tokio::runtime::Handle;

use super::client::MAX_RANGE_BYTES;
use super::content::Content;
use super::parts::PartSizes;
use super::turns;
use crate::failure::{Deadline, cause_of, describe, transient};
use crate::http::RESPONSE_CAUSES;

/// An upload in progress. It is aborted if dropped before completion.
pub(super) struct Upload {
    store: Arc<dyn ObjectStore>,
    path: Path,
    buffer: Vec<u8>,
    parts: Option<Box<dyn MultipartUpload>>,
    part_sizes: PartSizes,
    part_count: u64,
    /// The key of a node-local lock on the file name, if the store cannot complete multipart uploads conditionally.
    lock_key: Option<String>,
}

impl Upload {
    pub(super) fn new(
        store: Arc<dyn ObjectStore>,
        path: &str,
        lock_key: Option<String>,
    ) -> Result<Self, SinkError> {
        Ok(Self {
            store,
            path: Path::parse(path).map_err(transient)?,
            buffer: Vec::new(),
            parts: None,
            part_sizes: PartSizes::Fixed,
            part_count: 0,
            lock_key,
        })
    }

    pub(super) fn with_part_sizes(mut self, part_sizes: PartSizes) -> Self {
        self.part_sizes = part_sizes;
        self
    }

    pub(super) fn is_multipart(&self) -> bool {
        self.parts.is_some()
    }

    pub(super) async fn write(&mut self, bytes: &[u8]) -> Result<(), SinkError> {
        self.buffer.extend_from_slice(bytes);
        while self.buffer.len() >= self.part_sizes.after(self.part_count) {
            let rest = self
                .buffer
                .split_off(self.part_sizes.after(self.part_count));
            self.part_count += 1;
            let part = std::mem::replace(&mut self.buffer, rest);
            let parts = match self.parts.take() {
                Some(parts) => parts,
                None => self
                    .store
                    .put_multipart(&self.path)
                    .await
                    .map_err(failure)?,
            };
            self.parts
                .insert(parts)
                .put_part(part.into())
                .await
                .map_err(failure)?;
        }
        Ok(())
    }

    /// Completes the upload, or returns `false` if the name exists. Checks with HEAD first, because not every store
    /// honours conditional writes.
    pub(super) async fn publish(&mut self, is_named_by_content: bool) -> Result<bool, SinkError> {
        let rest = std::mem::take(&mut self.buffer);
        if let Some(parts) = self.parts.as_mut().filter(|_| !rest.is_empty()) {
            parts.put_part(rest.clone().into()).await.map_err(failure)?;
        }
        let guard = match self.lock_key.clone().filter(|_| self.parts.is_some()) {
            Some(name) => Some(turns::acquire(name).await),
            None => None,
        };
        let is_known_absent = match self.store.head(&self.path).await {
            Ok(_) => return Ok(false),
            Err(Error::NotFound { .. }) => true,
            // Write-only credentials rely on a conditional write. Without one, assume that the name exists.
            Err(Error::PermissionDenied { .. } | Error::Unauthenticated { .. }) => {
                if guard.is_some() && !is_named_by_content {
                    return Ok(false);
                }
                false
            }
            Err(error) if self.parts.is_some() => return Err(failure(error)),
            // Attempt the write anyway: unlike HEAD, its error response includes a reason.
            Err(_) => false,
        };
        let written = match &mut self.parts {
            Some(parts) => parts.complete().await,
            None => {
                let payload = object_store::PutPayload::from(rest);
                match self
                    .store
                    .put_opts(&self.path, payload.clone(), PutMode::Create.into())
                    .await
                {
                    Err(error)
                        if is_known_absent && describe(&error).contains("501 Not Implemented") =>
                    {
                        self.store.put(&self.path, payload).await
                    }
                    written => written,
                }
            }
        };
        match written {
            Ok(_) => self.parts = None,
            Err(error) if is_name_taken(&error) => return Ok(false),
            Err(error) => return Err(failure(error)),
        }
        Ok(true)
    }

    /// Completes the upload, overwriting any existing object. Used only for Azure.
    pub(super) async fn replace(&mut self) -> Result<(), SinkError> {
        let rest = std::mem::take(&mut self.buffer);
        match &mut self.parts {
            Some(parts) => {
                if !rest.is_empty() {
                    parts.put_part(rest.into()).await.map_err(failure)?;
                }
                parts.complete().await
            }
            None => self.store.put(&self.path, rest.into()).await,
        }
        .map_err(failure)?;
        self.parts = None;
        Ok(())
    }

    /// Returns whether the existing object starts with `content`, or `None` if the credentials cannot read.
    pub(super) async fn existing_starts_with(
        &mut self,
        content: &Content,
    ) -> Result<Option<bool>, SinkError> {
        let size = match self.store.head(&self.path).await {
            Ok(existing) => existing.size,
            Err(Error::PermissionDenied { .. } | Error::Unauthenticated { .. }) => return Ok(None),
            Err(error) => return Err(failure(error)),
        };
        if size < content.bytes {
            return Ok(Some(false));
        }
        let mut hasher = Context::new(&SHA256);
        for start in (0..content.bytes).step_by(MAX_RANGE_BYTES) {
            let range = start..content.bytes.min(start + MAX_RANGE_BYTES as u64);
            hasher.update(
                &self
                    .store
                    .get_range(&self.path, range)
                    .await
                    .map_err(failure)?,
            );
        }
        Ok(Some(content.matches(hasher)))
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let Some((mut parts, runtime)) = self.parts.take().zip(Handle::try_current().ok()) {
            runtime
                .spawn(Deadline::start().run(async move { parts.abort().await.map_err(failure) }));
        }
    }
}

/// Converts a store error, extracting the code and message from the XML that S3, Azure and Google return.
pub(super) fn failure(error: Error) -> SinkError {
    let kind = match error {
        Error::NotFound { .. } => FailureKind::NotFound,
        Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => FailureKind::Unauthorized,
        _ => FailureKind::Transient,
    };
    let text = describe(&error);
    let cause = cause_of(&error).or_else(|| Cause::find(&text, RESPONSE_CAUSES));
    let failure = match xml_element(&text, "Code").zip(xml_element(&text, "Message")) {
        Some((code, message)) => SinkError::new(kind, format!("{code}: {message}")),
        None => SinkError::new(kind, &text),
    };
    failure.with_cause(cause)
}

/// Returns whether a conditional write has failed because the object exists. The library reports every status 409 that
/// way, also for a concurrent request or a container that is being deleted.
fn is_name_taken(error: &Error) -> bool {
    let text = describe(error);
    matches!(
        error,
        Error::AlreadyExists { .. } | Error::Precondition { .. }
    ) && (!text.contains("409 Conflict")
        || xml_element(&text, "Code").is_some_and(|code| code.ends_with("AlreadyExists")))
}

/// Returns whether the store has responded with this error code.
pub(super) fn has_code(error: &Error, code: &str) -> bool {
    xml_element(&describe(error), "Code") == Some(code)
}

fn xml_element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_of_a_store_gives_the_cause() {
        let error = Error::Generic {
            store: "S3",
            source: "<Code>PermanentRedirect</Code><Message>moved</Message>".into(),
        };
        assert!(has_code(&error, "PermanentRedirect") && !has_code(&error, "BlobNotFound"));
        let failure = failure(error);
        assert_eq!(failure.reason, "PermanentRedirect: moved");
        assert_eq!(failure.cause, Some(Cause::WrongRegion));
    }
}
