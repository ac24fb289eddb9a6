//! Client certificates of HTTPS connections.

use std::any::Any;

use actix_web::HttpRequest;
use actix_web::dev::Extensions;
use actix_web::http::header;
use roost_edge::{Credential, Edge, Protocol, Refusal};
use roost_model::x509::InvalidChain;
use roost_model::{CertificateChain, ErrorCode, Identity};

use crate::error::ApiError;
use crate::headers::peer;
use crate::transport::TlsConnection;

/// The client's certificate chain, stored in the connection data.
struct ClientChain(Result<CertificateChain, InvalidChain>);

/// Stores the connection data that requests need. Called once, after the TLS handshake.
pub(crate) fn store_connection_data(connection: &dyn Any, data: &mut Extensions) {
    let Some(connection) = connection.downcast_ref::<TlsConnection>() else {
        return;
    };
    data.insert(connection.spelling());
    data.insert(connection.takeover());
    data.insert(connection.abort());
    if let Some(suite) = connection.suite() {
        data.insert(suite);
    }
    if let Some(chain) = connection.client_chain() {
        data.insert(ClientChain(chain));
    }
}

/// Returns the connection's client certificates; `None` if there are none, or more than the limit.
pub(crate) fn client_chain(request: &HttpRequest) -> Option<&CertificateChain> {
    request.conn_data::<ClientChain>()?.0.as_ref().ok()
}

/// Records in the feed that a request's credential was refused for the identity that it claimed.
pub(crate) fn record_refusal(
    request: &HttpRequest,
    edge: &Edge,
    identity: &Identity,
    refusal: &Refusal,
) {
    edge.record_failed_authentication(identity, Protocol::Https, &peer(request), refusal);
}

/// Returns a device's credential: the request's token, or else the connection's certificate.
///
/// Errors: 401003 for an unusable certificate chain.
pub(crate) fn credential(request: &HttpRequest) -> Result<Credential, ApiError> {
    // Some SDKs send an empty `Authorization` header along with a certificate.
    let value = request.headers().get(header::AUTHORIZATION);
    if let Some(value) = value.filter(|value| !value.as_bytes().trim_ascii().is_empty()) {
        // A non-ASCII header becomes an empty token, which fails authentication.
        let token = value.to_str().unwrap_or_default();
        return Ok(Credential::Sas(token.to_owned()));
    }
    match request.conn_data::<ClientChain>() {
        None => Ok(Credential::None),
        Some(ClientChain(Ok(chain))) => Ok(Credential::Certificate(chain.clone())),
        Some(ClientChain(Err(error))) => Err(ApiError::new(
            ErrorCode::IotHubUnauthorized,
            format!("the client certificates cannot be used: {error}"),
        )),
    }
}
