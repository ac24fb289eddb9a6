//! The byte range that a request asks for (RFC 9110, section 14).

use std::ops::Range;

use actix_web::http::{Method, StatusCode, header};
use actix_web::{HttpMessage, HttpRequest, HttpResponseBuilder};

use crate::error::{BlobCode, FileFailure};
use crate::observe::FileSize;

/// Returns the range of a GET, from `x-ms-range` or else `Range`; `None` for the whole file.
pub(super) fn requested(
    request: &HttpRequest,
    size: u64,
) -> Result<Option<Range<u64>>, FileFailure> {
    let headers = request.headers();
    let range_header = headers.get("x-ms-range").or(headers.get(header::RANGE));
    match range_header.and_then(|value| value.to_str().ok()) {
        Some(text) if request.method() != Method::HEAD => {
            request.extensions_mut().insert(FileSize(size));
            parse(text, size)
        }
        _ => Ok(None),
    }
}

/// Makes `response` partial if a range was requested, and returns the bytes to send.
pub(super) fn apply(
    response: &mut HttpResponseBuilder,
    range: Option<Range<u64>>,
    size: u64,
) -> Range<u64> {
    let Some(range) = range else {
        return 0..size;
    };
    let bounds = format!("bytes {}-{}/{size}", range.start, range.end - 1);
    response
        .status(StatusCode::PARTIAL_CONTENT)
        .insert_header((header::CONTENT_RANGE, bounds));
    range
}

/// Parses a `Range` header for a file of `size` bytes. Returns `None` for the whole file: a server may ignore forms
/// that it does not support, such as multiple ranges.
fn parse(header: &str, size: u64) -> Result<Option<Range<u64>>, FileFailure> {
    let Ok(header::Range::Bytes(ranges)) = header.trim().parse() else {
        return Ok(None);
    };
    let [range] = &ranges[..] else {
        return Ok(None);
    };
    let (first, last) = range.to_satisfiable_range(size).ok_or_else(|| {
        let text =
            format!("invalid range {header:.64}: it must begin within the file's {size} bytes");
        FileFailure::new(BlobCode::InvalidRange, text)
    })?;
    Ok(Some(first..last + 1))
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn a_range_header_is_clamped_ignored_or_refused() {
        for (header, expected) in [
            ("bytes=0-0", Some(0..1)),
            ("bytes=2-33554431", Some(2..10)),
            ("bytes=0-18446744073709551615", Some(0..10)),
            ("bytes=9-", Some(9..10)),
            ("bytes=-3", Some(7..10)),
            ("bytes=-30", Some(0..10)),
            ("bytes=0-1,4-5", None),
            ("bytes=5-4", None),
            ("lines=0-1", None),
        ] {
            assert_eq!(parse(header, 10).unwrap(), expected, "{header}");
        }
        for (header, size) in [
            ("bytes=10-", 10),
            ("bytes=10-20", 10),
            ("bytes=-0", 10),
            ("bytes=0-5", 0),
        ] {
            assert!(parse(header, size).is_err(), "{header}");
        }
    }
}
