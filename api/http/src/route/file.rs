//! `/admin/files`: back ends list, read, store and delete the hub's files.

use actix_web::http::StatusCode;
use roost_admin::{File, FilePage};
use roost_model::file::{FileName, StoredFile};
use roost_service::prelude::*;

use crate::audit::Record;
use crate::call::Call;
#[cfg(test)]
use crate::dto::RawBody;
use crate::error::{ApiError, FileFailure};
use crate::files::{self, StreamingBody};
use crate::query::Query;
use crate::respond::{self, HandlerResult};

/// The default and maximum page size.
const PAGE_FILES: u64 = 250;

/// Lists files by name. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/files", operation_id = "listFiles",
    params(
        ("prefix" = Option<String>, Query, description = "A name prefix, such as `camera-1/`"),
        ("after" = Option<String>, Query, description = "`next` of the previous page"),
        ("max" = Option<u64>, Query, minimum = 1, maximum = 250, description = "250 by default")),
    responses((status = 200, body = FilePage), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    // Names may contain spaces, which HTTP libraries encode as plus signs.
    let query = Query::parse(&call.request.query_string().replace('+', "%20"))?;
    let prefix = query.get("prefix")?.unwrap_or_default();
    let after = query.get("after")?.map(FileName::parse).transpose();
    let after = after.map_err(|error| ApiError::invalid(format!("invalid `after`: {error}")))?;
    let limit = query.number("max", 1..=PAGE_FILES, PAGE_FILES)? as usize;
    let files = call.hub().list_files(prefix, after.as_ref(), limit).await?;
    respond::document(&FilePage {
        next: files.get(limit - 1).map(|last| last.name.to_string()),
        value: files
            .into_iter()
            .map(|file| File::new(file, &call.edge().hub()))
            .collect(),
    })
}

/// Reads a file or a range of it. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/files/{path}", operation_id = "getFile",
    params(("Range" = Option<String>, Header, description = "One range of bytes")),
    responses(
        (status = 200, content((RawBody = "application/octet-stream")), headers(("ETag" = String))),
        (status = 206, content((RawBody = "application/octet-stream")), headers(("Content-Range" = String))),
        (status = 304), (status = 404), (status = 412), (status = 416),
        (status = 502, description = "The object store that has the file cannot be read"),
        (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let file = files::find(&call).await?;
    Ok(files::download(&call, &file).await?)
}

/// Stores a file, replacing any file of the same name. Roost extension.
///
/// The body may take any time, but times out after 60 s without data. No notification is sent.
#[cfg_attr(test, utoipa::path(put, path = "/admin/files/{path}", operation_id = "putFile",
    params(
        ("If-None-Match" = Option<String>, Header, description = "`*` refuses to replace a file"),
        ("Content-MD5" = Option<String>, Header, description = "The MD5 that the body must have, in base64")),
    request_body(content((RawBody = "application/octet-stream"))),
    responses(
        (status = 201, body = File),
        (status = 403, description = "The hub's file storage is full"),
        (status = 409), (status = 412), (status = 413), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let mut body = StreamingBody::take(&mut call)?;
    let file = match store(&call, &mut body).await {
        Ok(file) => File::new(file, &call.edge().hub()),
        Err(failure) => {
            body.discard().await;
            return Err(failure.into());
        }
    };
    let sha256 = file.sha256.as_deref().unwrap_or_default();
    Record::set_details(
        &call.request,
        &format!("bytes={}; sha256={sha256}", file.size_in_bytes),
    );
    respond::tagged(StatusCode::CREATED, &file.etag, &file)
}

/// Deletes a file. Its copy in an object store stays there. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/files/{path}", operation_id = "deleteFile",
    responses((status = 204), (status = 404), (status = 412), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    files::delete(&call).await?;
    respond::no_content()
}

async fn store(call: &Call, body: &mut StreamingBody) -> Result<StoredFile, FileFailure> {
    let name = files::name(call)?;
    let headers = call.headers();
    let condition = files::write_condition(headers, call.hub().file(&name).await?.as_ref())?;
    let properties = files::properties(headers, true)?;
    let md5 = files::content_md5(headers, true)?;
    Ok(call
        .hub()
        .put_file(name, body.stream(md5), properties, condition)
        .await?)
}
