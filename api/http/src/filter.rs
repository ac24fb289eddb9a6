//! Applies a hub's IP filter to requests. Forwarding headers are never read.

use std::net::IpAddr;

use actix_web::HttpRequest;
use roost_edge::{ClientKind, Edge};

use crate::error::ApiError;

/// Returns the client's address: that of the socket, or of the PROXY header.
pub(crate) fn address(request: &HttpRequest) -> Option<IpAddr> {
    request.peer_addr().map(|peer| peer.ip())
}

/// Fails with 401002 if the hub of `edge` excludes the client's address.
pub(crate) fn check(request: &HttpRequest, edge: &Edge, kind: ClientKind) -> Result<(), ApiError> {
    Ok(edge.check_address(kind, address(request))?)
}
