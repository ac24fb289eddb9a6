//! The conditional headers of RFC 9110, section 13, for files.

use std::time::UNIX_EPOCH;

use actix_web::http::header::{self, HeaderMap, HeaderName};
use roost_model::Precondition;
use roost_model::file::{FileCondition, FileRefusal, StoredFile};

use crate::headers;

/// Returns the condition that a commit or deletion must check. `current` is the file as last read.
pub(crate) fn write_condition(
    headers: &HeaderMap,
    current: Option<&StoredFile>,
) -> Result<FileCondition, FileRefusal> {
    match headers::if_match(headers) {
        Some(Precondition::Any) => return Ok(FileCondition::Present),
        Some(Precondition::Matches(etag)) => return Ok(FileCondition::Matches(etag)),
        Some(_) => return Err(FileRefusal::ConditionNotMet),
        None => {}
    }
    let none_match = headers
        .get(header::IF_NONE_MATCH)
        .and_then(|value| value.to_str().ok());
    if Precondition::from_if_match(none_match) == Precondition::Any {
        return Ok(FileCondition::Absent);
    }
    let others = [
        header::IF_NONE_MATCH,
        header::IF_MODIFIED_SINCE,
        header::IF_UNMODIFIED_SINCE,
    ];
    match current.filter(|_| others.iter().any(|name| headers.contains_key(name))) {
        None => Ok(FileCondition::None),
        // The conditions were checked against this version, so it must still be current at the commit.
        Some(file) if precondition_holds(headers, file) && !is_not_modified(headers, file) => {
            Ok(FileCondition::Matches(file.etag))
        }
        Some(_) => Err(FileRefusal::ConditionNotMet),
    }
}

/// Returns whether `If-Match`, or else `If-Unmodified-Since`, holds.
pub(super) fn precondition_holds(headers: &HeaderMap, file: &StoredFile) -> bool {
    match headers::if_match(headers) {
        Some(condition) => condition.allows(Some(file.etag)),
        None => is_modified_since(headers, header::IF_UNMODIFIED_SINCE, file) != Some(true),
    }
}

/// Returns whether `If-None-Match`, or else `If-Modified-Since`, says that the client has this version.
pub(super) fn is_not_modified(headers: &HeaderMap, file: &StoredFile) -> bool {
    if headers.contains_key(header::IF_NONE_MATCH) {
        headers::if_none_match(headers, file.etag)
    } else {
        is_modified_since(headers, header::IF_MODIFIED_SINCE, file) == Some(false)
    }
}

/// Returns whether a range applies. If `If-Range` names another version, the client wants the whole file.
pub(super) fn allows_range(headers: &HeaderMap, file: &StoredFile) -> bool {
    let Some(value) = headers.get(header::IF_RANGE) else {
        return true;
    };
    let etag = value.to_str().ok().and_then(|text| text.parse().ok());
    etag == Some(file.etag) || is_modified_since(headers, header::IF_RANGE, file) == Some(false)
}

/// Returns `None` if the header is absent or not a date.
fn is_modified_since(headers: &HeaderMap, name: HeaderName, file: &StoredFile) -> Option<bool> {
    let date = httpdate::parse_http_date(headers.get(name)?.to_str().ok()?).ok()?;
    Some(file.modified_at.as_secs() > date.duration_since(UNIX_EPOCH).ok()?.as_secs())
}
