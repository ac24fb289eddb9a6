//! The hub's files: listing, reading, storing and deleting them, and their notifications.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE, IF_MATCH, IF_NONE_MATCH, RANGE};
use reqwest::{Body, Method, Response};
use roost_admin::{File, FilePage};
use roost_model::file::{FileName, StoredFile};
use serde::Deserialize;

use super::{Received, ServiceClient, ServiceError};

const NOTIFICATIONS: [&str; 3] = ["messages", "serviceBound", "fileNotifications"];

/// The fields of IoT Hub's file notification that commands show.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FileNotification {
    pub(crate) blob_name: String,
    pub(crate) blob_size_in_bytes: u64,
    pub(crate) enqueued_time_utc: String,
}

/// A file to upload.
#[derive(Debug)]
pub(crate) struct NewFile<'a> {
    pub(crate) body: Body,
    /// The size in bytes, or `None` for a pipe.
    pub(crate) length: Option<u64>,
    pub(crate) content_type: Option<&'a str>,
    pub(crate) may_replace: bool,
}

impl ServiceClient {
    /// Returns a page of the files whose names begin with `prefix`.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn list_files(
        &self,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<Received<FilePage>, ServiceError> {
        let mut query = vec![("prefix", prefix)];
        query.extend(after.map(|after| ("after", after)));
        self.get(&["admin", "files"], &query).await?.json().await
    }

    /// Downloads a file. With `resume`, continues the version with that ETag from that offset.
    ///
    /// # Errors
    /// There is no such file, it has changed, or the hub returns another error.
    pub(crate) async fn read_file(
        &self,
        name: &FileName,
        resume: Option<(&str, u64)>,
    ) -> Result<Response, ServiceError> {
        let mut request = self.request(Method::GET, &["admin", "files", name.as_str()], &[]);
        if let Some((etag, offset)) = resume {
            request = request
                .header(IF_MATCH, etag)
                .header(RANGE, format!("bytes={offset}-"));
        }
        Ok(self.send(request).await?.into_response())
    }

    /// Stores a file, and returns its document.
    ///
    /// # Errors
    /// The file exists and may not be replaced, is past a limit, or the hub returns another error.
    pub(crate) async fn put_file(
        &self,
        name: &FileName,
        file: NewFile<'_>,
    ) -> Result<Received<File>, ServiceError> {
        let mut request = self.request(Method::PUT, &["admin", "files", name.as_str()], &[]);
        if let Some(length) = file.length {
            request = request.header(CONTENT_LENGTH, length);
        }
        if let Some(content_type) = file.content_type {
            request = request.header(CONTENT_TYPE, content_type);
        }
        if !file.may_replace {
            request = request.header(IF_NONE_MATCH, "*");
        }
        self.send(request.body(file.body)).await?.json().await
    }

    /// Uploads a file from a backup, with its headers. An existing file is replaced only if its ETag is `etag`.
    ///
    /// # Errors
    /// The hub has another version, or returns another error.
    pub(crate) async fn restore_file(
        &self,
        file: &StoredFile,
        body: Body,
        etag: Option<&str>,
    ) -> Result<(), ServiceError> {
        let request = self
            .request(Method::PUT, &["admin", "files", file.name.as_str()], &[])
            .header(CONTENT_LENGTH, file.content.size);
        let mut request = match etag {
            Some(etag) => request.header(IF_MATCH, format!("\"{}\"", etag.trim_matches('"'))),
            None => request.header(IF_NONE_MATCH, "*"),
        };
        let headers = &file.headers;
        let md5 = headers.md5.map(|digest| STANDARD.encode(digest));
        for (name, value) in [
            ("x-ms-blob-content-type", &headers.content_type),
            ("x-ms-blob-content-encoding", &headers.content_encoding),
            ("x-ms-blob-content-md5", &md5),
        ] {
            if let Some(value) = value {
                request = request.header(name, value);
            }
        }
        for (name, value) in &headers.metadata {
            request = request.header(format!("x-ms-meta-{name}"), value);
        }
        self.send(request.body(body)).await.map(drop)
    }

    /// Locks the next file notification, and returns its lock token and its body.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn receive_file_notification(
        &self,
    ) -> Result<Option<(String, Received<FileNotification>)>, ServiceError> {
        let response = self.get(&NOTIFICATIONS, &[]).await?;
        let Some(lock) = response
            .header("etag")
            .map(|tag| tag.trim_matches('"').to_owned())
        else {
            return Ok(None);
        };
        Ok(Some((lock, response.json().await?)))
    }

    /// Removes a locked notification from the queue.
    ///
    /// # Errors
    /// The lock has expired, or the hub returns another error.
    pub(crate) async fn complete_file_notification(&self, lock: &str) -> Result<(), ServiceError> {
        self.delete(&[&NOTIFICATIONS[..], &[lock]].concat())
            .await
            .map(drop)
    }
}
