//! Serves a GET or HEAD of a file.

use std::io;
use std::time::{Duration, UNIX_EPOCH};

use actix_web::body::SizedStream;
use actix_web::http::{Method, StatusCode, header};
use actix_web::{HttpResponse, HttpResponseBuilder};
use futures::{StreamExt, stream};
use roost_model::Action;
use roost_model::file::{FileRefusal, StoredFile};
use roost_service::prelude::*;

use super::{conditions, properties, range};
use crate::call::Call;
use crate::error::FileFailure;

/// Streams the file or a range of it. If reading fails, the connection is closed short of the declared length.
pub(crate) async fn download(call: &Call, file: &StoredFile) -> Result<HttpResponse, FileFailure> {
    if let Some(action) = file.export_action()
        && let Some(principal) = &call.principal
        && call
            .hub()
            .enforces_least_privilege(principal.permissions, Action::ReadFiles)
    {
        call.require(action)?;
        if file.may_have_enrollment_keys()
            && call.hub().is_least_privilege()
            && call.hub().has_issuing_authority()
        {
            call.require(Action::WriteEnrollments)?;
        }
    }
    let headers = call.headers();
    let size = file.content.size;
    if !conditions::precondition_holds(headers, file) {
        return Err(FileRefusal::ConditionNotMet.into());
    }
    let mut response = HttpResponse::Ok();
    add_version_headers(&mut response, file);
    if conditions::is_not_modified(headers, file) {
        return Ok(response.status(StatusCode::NOT_MODIFIED).finish());
    }
    let is_head = call.request.method() == Method::HEAD;
    let range = if conditions::allows_range(headers, file) {
        range::requested(&call.request, size)?
    } else {
        None
    };
    properties::write_headers(&mut response, &file.headers, range.is_none());
    response.insert_header((header::ACCEPT_RANGES, "bytes"));
    let range = range::apply(&mut response, range, size);
    let bytes = if is_head || range.is_empty() {
        stream::empty().boxed()
    } else {
        call.hub().read_file(file, range.clone()).await?
    };
    let caller = call.caller();
    let name = file.name.clone();
    let bytes = bytes.map(move |bytes| {
        let bytes = caller.revalidate().map_err(io::Error::other).and(bytes);
        bytes.inspect_err(|error| {
            tracing::warn!(hub = caller.hub_label(), file = %name, %error, "a download was interrupted");
        })
    });
    Ok(response.body(SizedStream::new(range.end - range.start, bytes)))
}

/// Adds `ETag` and `Last-Modified`.
pub(crate) fn add_version_headers(response: &mut HttpResponseBuilder, file: &StoredFile) {
    let modified = UNIX_EPOCH + Duration::from_secs(file.modified_at.as_secs());
    response
        .insert_header((header::ETAG, format!("\"{}\"", file.etag)))
        .insert_header((header::LAST_MODIFIED, httpdate::fmt_http_date(modified)));
}
