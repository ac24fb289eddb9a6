//! Converts between HTTP headers and the properties of a file.

use actix_web::HttpResponseBuilder;
use actix_web::http::header::{self, HeaderMap, HeaderName, HeaderValue};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use roost_model::file::FileHeaders;

use crate::error::{BlobCode, FileFailure};

const METADATA_PREFIX: &str = "x-ms-meta-";
const FILE_MD5: &str = "x-ms-blob-content-md5";

/// Reads a file's properties. The standard content headers apply only if `is_file` is set, which means that the body is
/// the file itself rather than a block list.
pub(crate) fn properties(headers: &HeaderMap, is_file: bool) -> Result<FileHeaders, FileFailure> {
    let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    let property = |blob_header: &str, plain: HeaderName| {
        let value = headers
            .get(blob_header)
            .or(headers.get(plain).filter(|_| is_file));
        value.filter(|value| !value.is_empty()).map(text)
    };
    let metadata = headers.iter().filter_map(|(name, value)| {
        Some((
            name.as_str().strip_prefix(METADATA_PREFIX)?.to_owned(),
            text(value),
        ))
    });
    Ok(FileHeaders {
        content_type: property("x-ms-blob-content-type", header::CONTENT_TYPE),
        content_encoding: property("x-ms-blob-content-encoding", header::CONTENT_ENCODING),
        md5: md5(headers, FILE_MD5)?,
        sha256: None,
        metadata: metadata.collect(),
    })
}

/// Returns the expected MD5 of the body. If the body is the file itself (`is_file`), falls back to the MD5 declared for
/// the file.
pub(crate) fn content_md5(
    headers: &HeaderMap,
    is_file: bool,
) -> Result<Option<[u8; 16]>, FileFailure> {
    match md5(headers, "content-md5")? {
        None if is_file => md5(headers, FILE_MD5),
        declared => Ok(declared),
    }
}

fn md5(headers: &HeaderMap, name: &str) -> Result<Option<[u8; 16]>, FileFailure> {
    let Some(value) = headers.get(name).filter(|value| !value.is_empty()) else {
        return Ok(None);
    };
    let digest = STANDARD
        .decode(value.as_bytes())
        .ok()
        .and_then(|bytes| bytes.try_into().ok());
    let invalid = || {
        FileFailure::new(
            BlobCode::InvalidMd5,
            format!("invalid {name}: must be 16 bytes in base64"),
        )
    };
    digest.map(Some).ok_or_else(invalid)
}

/// Adds a file's properties as headers to a response that carries all or part of the file.
pub(super) fn write_headers(
    response: &mut HttpResponseBuilder,
    properties: &FileHeaders,
    is_whole: bool,
) {
    let mut add = |name: &str, value: &str| {
        if let (Ok(name), Ok(value)) = (
            HeaderName::try_from(name),
            HeaderValue::from_bytes(value.as_bytes()),
        ) {
            response.insert_header((name, value));
        }
    };
    add(
        "content-type",
        properties
            .content_type
            .as_deref()
            .unwrap_or("application/octet-stream"),
    );
    if let Some(encoding) = &properties.content_encoding {
        add("content-encoding", encoding);
    }
    if let Some(md5) = properties.md5 {
        add(
            if is_whole { "content-md5" } else { FILE_MD5 },
            &STANDARD.encode(md5),
        );
    }
    if let Some(sha256) = properties.sha256 {
        add(
            "repr-digest",
            &format!("sha-256=:{}:", STANDARD.encode(sha256)),
        );
    }
    for (name, value) in &properties.metadata {
        add(&format!("{METADATA_PREFIX}{name}"), value);
    }
    // A device chooses the content and its type. A browser must not run that as a page of the hub.
    add("content-security-policy", "sandbox");
    add("x-content-type-options", "nosniff");
}
