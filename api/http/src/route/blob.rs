//! `/files/{path}`: the part of Azure's Blob protocol with which the SDKs write a file, and back ends read it.

mod block_list;
mod token;

use actix_web::HttpResponse;
use actix_web::http::header::{HeaderMap, HeaderName, HeaderValue};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest, Md5};
use roost_files::WriteError;
use roost_model::file::{FileRefusal, StoredFile};
use roost_service::OpenUpload;
use uuid::Uuid;

pub(super) use self::token::sas_token;
use crate::call::Call;
#[cfg(test)]
use crate::dto::RawBody;
use crate::error::{BLOB_VERSION, BlobCode, FileFailure, REQUEST_ID_HEADER};
use crate::files::{self, StreamingBody};
use crate::offload;
use crate::respond::HandlerResult;
use crate::transport::HeaderCase;

/// The size limit of a block list. A list of 50,000 entries with ids of maximum length takes 5.8 MB.
const MAX_BLOCK_LIST_BYTES: u64 = 8 << 20;
/// Headers that change what a body means. Ignoring one would store something other than what the client intends.
const UNSUPPORTED_HEADERS: [&str; 3] = [
    "x-ms-copy-source",
    "x-ms-encryption-key",
    "x-ms-structured-body",
];
/// Some firmware reads these headers only in their usual letter case.
const STANDARD_HEADERS: [&str; 10] = [
    "Content-Length",
    "Content-Type",
    "Content-Range",
    "Content-MD5",
    "Accept-Ranges",
    "ETag",
    "Last-Modified",
    "Retry-After",
    "Connection",
    "Date",
];

/// Writes a file, one of its blocks, or the block list that commits a file.
///
/// The URL is that of `POST /devices/{id}/files`. 201 means that the bytes are on the disks of a quorum. The body may
/// take any time, but times out after 60 s without data. Errors are those of Blob storage: `x-ms-error-code` and XML.
#[cfg_attr(test, utoipa::path(put, path = "/files/{path}", operation_id = "putBlob",
    params(
        ("sig" = String, Query, description = "The upload's token"),
        ("comp" = Option<String>, Query, description = "`block` or `blocklist`; absent for a whole file"),
        ("blockid" = Option<String>, Query, description = "With `comp=block`: 1 to 64 bytes in base64"),
        ("Content-MD5" = Option<String>, Header, description = "The MD5 that the body must have, in base64")),
    request_body(content((RawBody = "application/octet-stream"), (RawBody = "application/xml"))),
    responses(
        (status = 201, headers(("ETag" = String), ("Last-Modified" = String))),
        (status = 400, description = "`Md5Mismatch`, `InvalidBlockList` and others"),
        (status = 403, description = "The token is unknown, has expired, or is for another file"),
        (status = 409, description = "`BlobAlreadyExists`, with `If-None-Match: *`"),
        (status = 412),
        (status = 413, description = "The file exceeds a limit, or the disks are full"),
        (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let mut body = StreamingBody::take(&mut call)?;
    let written = write(&call, &mut body).await;
    if written.is_err() {
        body.discard().await;
    }
    blob_response(&call, written)
}

/// Reads a file or a range of it, with its upload's token or with a policy. A job's link `d/{token}` needs neither.
#[cfg_attr(test, utoipa::path(get, path = "/files/{path}", operation_id = "getBlob",
    params(
        ("sig" = Option<String>, Query, description = "The upload's token"),
        ("comp" = Option<String>, Query,
            description = "`blocklist` lists the blocks in XML; only with an upload's token"),
        ("blocklisttype" = Option<String>, Query, description = "`committed` (the default), `uncommitted` or `all`"),
        ("Range" = Option<String>, Header, description = "One range of bytes; also as `x-ms-range`")),
    responses(
        (status = 200, content((RawBody = "application/octet-stream")), headers(("ETag" = String))),
        (status = 206, content((RawBody = "application/octet-stream")), headers(("Content-Range" = String))),
        (status = 304), (status = 403), (status = 404), (status = 412), (status = 416), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    blob_response(&call, read(&call).await)
}

/// Reads a file's size, version and properties.
#[cfg_attr(test, utoipa::path(head, path = "/files/{path}", operation_id = "getBlobProperties",
    params(("sig" = Option<String>, Query, description = "The upload's token")),
    responses(
        (status = 200, headers(("ETag" = String), ("Content-Length" = u64))),
        (status = 304), (status = 403), (status = 404), (status = 412), (status = 503))))]
pub(crate) async fn head(call: Call) -> HandlerResult {
    blob_response(&call, read(&call).await)
}

/// Deletes a file. This requires a policy: an upload's token cannot delete.
#[cfg_attr(test, utoipa::path(delete, path = "/files/{path}", operation_id = "deleteBlob",
    responses((status = 202), (status = 403), (status = 404), (status = 412), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let delete = async {
        if call.principal.is_none() {
            let text = "an upload's token cannot delete: use a policy with ServiceConnect";
            return Err(FileFailure::new(
                BlobCode::AuthorizationPermissionMismatch,
                text,
            ));
        }
        operation(&call, &[])?;
        files::delete(&call).await?;
        Ok(HttpResponse::Accepted().finish())
    };
    blob_response(&call, delete.await)
}

fn blob_response(call: &Call, result: Result<HttpResponse, FileFailure>) -> HandlerResult {
    HeaderCase::set(&call.request, STANDARD_HEADERS.map(str::to_owned).to_vec());
    let mut response = result.map_err(FileFailure::for_blob_client)?;
    let headers = response.headers_mut();
    headers.insert(
        HeaderName::from_static(BLOB_VERSION.0),
        HeaderValue::from_static(BLOB_VERSION.1),
    );
    if let Ok(id) = HeaderValue::try_from(Uuid::new_v4().to_string()) {
        headers.insert(REQUEST_ID_HEADER, id);
    }
    Ok(response)
}

/// Returns the value of `comp`, which must be absent or one of `known`.
fn operation<'a>(call: &'a Call, known: &[&str]) -> Result<Option<&'a str>, FileFailure> {
    for name in ["comp", "restype", "snapshot", "versionid"] {
        if let Some(value) = call
            .query
            .get(name)?
            .filter(|value| name != "comp" || !known.contains(value))
        {
            let text = format!(
                "unsupported operation {name}={value:.64}: the hub has Put Blob, Put Block, Put Block List, Get Blob, \
                 Get Blob Properties, Delete Blob and, with an upload's token, Get Block List"
            );
            return Err(FileFailure::new(BlobCode::UnsupportedQueryParameter, text));
        }
    }
    Ok(call.query.get("comp")?)
}

async fn read(call: &Call) -> Result<HttpResponse, FileFailure> {
    if let Some(token) = files::link_token(&call.request, &call.params) {
        return files::download_link(call, token).await;
    }
    if call.principal.is_none() && operation(call, &["blocklist"])?.is_some() {
        return get_list(call).await;
    }
    operation(call, &[])?;
    let file = match call.principal {
        Some(_) => files::find(call).await?,
        None => token::upload(call)
            .await?
            .file()
            .cloned()
            .ok_or(FileRefusal::NotFound)?,
    };
    let mut response = files::download(call, &file).await?;
    let kind = (
        HeaderName::from_static("x-ms-blob-type"),
        HeaderValue::from_static("BlockBlob"),
    );
    response.headers_mut().insert(kind.0, kind.1);
    Ok(response)
}

/// Handles Get Block List, which a device uses to resume an upload.
async fn get_list(call: &Call) -> Result<HttpResponse, FileFailure> {
    let upload = token::upload(call).await?;
    let kind = call
        .query
        .get("blocklisttype")?
        .unwrap_or("committed")
        .to_ascii_lowercase();
    if !matches!(kind.as_str(), "committed" | "uncommitted" | "all") {
        let text =
            format!("invalid blocklisttype {kind:.64}: must be committed, uncommitted or all");
        return Err(FileFailure::new(BlobCode::InvalidQueryParameterValue, text));
    }
    let blocks = upload.block_list().await?;
    let mut response = HttpResponse::Ok();
    match upload.file() {
        Some(file) => files::add_version_headers(&mut response, file),
        None if blocks.uncommitted.is_empty() => return Err(FileRefusal::NotFound.into()),
        None => {}
    }
    let mut xml = "<?xml version=\"1.0\" encoding=\"utf-8\"?><BlockList>".to_owned();
    if kind != "uncommitted" {
        xml.push_str(&block_list::element("CommittedBlocks", &blocks.committed));
    }
    if kind != "committed" {
        xml.push_str(&block_list::element(
            "UncommittedBlocks",
            &blocks.uncommitted,
        ));
    }
    xml.push_str("</BlockList>");
    let size = upload.file().map_or(0, |file| file.content.size);
    Ok(response
        .content_type("application/xml")
        .insert_header(("x-ms-blob-content-length", size))
        .body(xml))
}

async fn write(call: &Call, body: &mut StreamingBody) -> Result<HttpResponse, FileFailure> {
    if call.principal.is_some() {
        let text = "writing to this path requires an upload token: back ends must use PUT /admin/files/{name}";
        return Err(FileFailure::new(
            BlobCode::AuthorizationPermissionMismatch,
            text,
        ));
    }
    let upload = token::upload(call).await?;
    upload
        .keep_open(Box::pin(write_to(&upload, call, body)))
        .await
}

async fn write_to(
    upload: &OpenUpload,
    call: &Call,
    body: &mut StreamingBody,
) -> Result<HttpResponse, FileFailure> {
    let headers = call.headers();
    let operation = operation(call, &["block", "blocklist"])?;
    check_headers(headers)?;
    let md5 = files::content_md5(headers, operation.is_none())?;
    let mut response = HttpResponse::Created();
    match operation {
        Some("block") => {
            let id = block_list::parse_id(call.query.get("blockid")?.unwrap_or_default())?;
            upload.put_block(id, body.stream(md5)).await?;
        }
        Some(_) => {
            let file = put_list(upload, headers, body, md5).await?;
            files::add_version_headers(&mut response, &file);
        }
        None => {
            let properties = files::properties(headers, true)?;
            let condition = files::write_condition(headers, upload.file())?;
            let file = upload
                .put_whole(body.stream(md5), properties, condition)
                .await?;
            files::add_version_headers(&mut response, &file);
        }
    }
    if let Some(md5) = md5 {
        response.insert_header(("content-md5", STANDARD.encode(md5)));
    }
    Ok(response
        .insert_header(("x-ms-request-server-encrypted", "false"))
        .finish())
}

async fn put_list(
    upload: &OpenUpload,
    headers: &HeaderMap,
    body: &mut StreamingBody,
    md5: Option<[u8; 16]>,
) -> Result<StoredFile, FileFailure> {
    let properties = files::properties(headers, false)?;
    let condition = files::write_condition(headers, upload.file())?;
    let xml = body.read(MAX_BLOCK_LIST_BYTES).await?;
    let size = xml.len();
    let parse = move || {
        let computed = md5.map(|_| <[u8; 16]>::from(Md5::digest(&xml)));
        Ok(match computed {
            Some(computed) if Some(computed) != md5 => {
                Err(WriteError::Md5Mismatch { computed }.into())
            }
            _ => block_list::parse(&xml),
        })
    };
    let entries = offload::run(size, parse).await??;
    Ok(upload.put_list(&entries, properties, condition).await?)
}

fn check_headers(headers: &HeaderMap) -> Result<(), FileFailure> {
    if let Some(name) = UNSUPPORTED_HEADERS
        .iter()
        .find(|name| headers.contains_key(**name))
    {
        let text = format!("unsupported header {name}: send the file unencoded in the body");
        return Err(FileFailure::new(BlobCode::UnsupportedHeader, text));
    }
    match headers
        .get("x-ms-blob-type")
        .map(|kind| String::from_utf8_lossy(kind.as_bytes()))
    {
        Some(kind) if !kind.eq_ignore_ascii_case("BlockBlob") => {
            let text = format!("unsupported x-ms-blob-type {kind:.64}: must be BlockBlob");
            Err(FileFailure::new(BlobCode::InvalidHeaderValue, text))
        }
        _ => Ok(()),
    }
}
