//! Serves the download links that jobs send to devices: `/files/d/{token}`. A request needs no authorization header.

use std::io;
use std::time::Duration;

use actix_web::body::SizedStream;
use actix_web::http::{Method, header};
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse};
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use roost_actors::HubClient;
use roost_model::ErrorCode;
use roost_model::job::LinkToken;
use roost_service::prelude::*;
use tokio::time::{Instant, timeout};

use super::range;
use crate::call::Call;
use crate::error::{ApiError, FileFailure};
use crate::params::Params;

const RETRY_AFTER_SECONDS: u16 = 10;
/// How often a download in progress checks its link's credential.
const REVALIDATION_INTERVAL: Duration = Duration::from_secs(1);

/// Extracts the link token from a request to `/files/{path}`. A device named `d` uses the same prefix for its uploads,
/// but with a signature in the query.
pub(crate) fn link_token(request: &HttpRequest, params: &Params) -> Option<LinkToken> {
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    let token = params.get("path").strip_prefix("d/")?.parse().ok();
    token.filter(|_| is_read && !request.query_string().contains("sig="))
}

/// Streams the linked file or a range of it. A download in progress continues after the link expires.
pub(crate) async fn download_link(
    call: &Call,
    token: LinkToken,
) -> Result<HttpResponse, FileFailure> {
    let file = call.hub().open_link(token).await?;
    let digest = hex::encode(file.headers.sha256.unwrap_or_default());
    let etag = format!("\"{digest}\"");
    let size = file.content.size;
    let is_head = call.request.method() == Method::HEAD;
    let if_range = call.headers().get(header::IF_RANGE);
    let range = if if_range.is_none_or(|tag| tag.as_bytes() == etag.as_bytes()) {
        range::requested(&call.request, size)?
    } else {
        None
    };
    let mut response = HttpResponse::Ok();
    response
        .insert_header((header::ETAG, etag))
        .insert_header(("x-ms-blob-type", "BlockBlob"))
        .insert_header((header::ACCEPT_RANGES, "bytes"))
        .insert_header((header::CONTENT_TYPE, "application/octet-stream"));
    let range = range::apply(&mut response, range, size);
    let bytes = if is_head || range.is_empty() {
        Ok(stream::empty().boxed())
    } else {
        call.hub().download(&file, range.clone()).await
    };
    Ok(match bytes {
        Ok(bytes) => {
            let bytes = until_revoked(call.hub().clone(), token, bytes);
            let caller = call.caller();
            let bytes =
                bytes.map(move |bytes| caller.revalidate().map_err(io::Error::other).and(bytes));
            response.body(SizedStream::new(range.end - range.start, bytes))
        }
        Err(error) => {
            let error = ApiError::from(error);
            let mut refusal =
                crate::respond::refusal(error.code().status(), &error, &error.body())?;
            refusal
                .headers_mut()
                .insert(header::RETRY_AFTER, RETRY_AFTER_SECONDS.into());
            refusal
        }
    })
}

/// Fails a download when its device is disabled or deleted, or its credential revoked.
fn until_revoked(
    hub: HubClient,
    token: LinkToken,
    bytes: impl Stream<Item = io::Result<Bytes>>,
) -> impl Stream<Item = io::Result<Bytes>> {
    let mut checked_at = Instant::now();
    bytes.and_then(move |chunk| {
        let hub_to_check = (checked_at.elapsed() >= REVALIDATION_INTERVAL).then(|| hub.clone());
        if hub_to_check.is_some() {
            checked_at = Instant::now();
        }
        async move {
            if let Some(hub) = hub_to_check
                && let Ok(Err(error)) =
                    timeout(REVALIDATION_INTERVAL / 2, Box::pin(hub.open_link(token))).await
                && error.code() == ErrorCode::DeviceDisabled
            {
                return Err(io::Error::other(error));
            }
            Ok(chunk)
        }
    })
}
