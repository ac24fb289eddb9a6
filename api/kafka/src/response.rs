//! Encodes responses.

use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{ApiVersionsResponse, ResponseHeader};
use kafka_protocol::protocol::Encodable;

use crate::error::ConnectionError;
use crate::request::{Header, OFFERED, is_offered};

/// The content of a frame, in parts, so that record batches need not be copied.
pub(crate) type Response = Vec<Bytes>;

/// Encodes the response to the request with `header`.
pub(crate) fn encode(header: &Header, body: &impl Encodable) -> Result<Response, ConnectionError> {
    let Header { api, version, .. } = *header;
    let mut out = BytesMut::new();
    ResponseHeader::default()
        .with_correlation_id(header.correlation_id)
        .encode(&mut out, api.response_header_version(version))
        .and_then(|()| body.encode(&mut out, version))
        .map_err(|error| ConnectionError::Internal(format!("{api:?} {version}: {error}")))?;
    Ok(vec![out.freeze()])
}

/// Responds to ApiVersions. A version that is not offered gets an error in the layout of version 0, and the client
/// asks again (KIP-511).
pub(crate) fn api_versions(header: &Header) -> Result<Response, ConnectionError> {
    let offered = OFFERED.iter().map(|(api, versions)| {
        ApiVersion::default()
            .with_api_key(*api as i16)
            .with_min_version(*versions.start())
            .with_max_version(*versions.end())
    });
    let mut body = ApiVersionsResponse::default().with_api_keys(offered.collect());
    body.api_keys.sort_by_key(|api| api.api_key);
    let mut header = header.clone();
    if !is_offered(header.api, header.version) {
        body.error_code = ResponseError::UnsupportedVersion.code();
        header.version = 0;
    }
    encode(&header, &body)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::ApiKey;

    use super::*;
    use crate::request::tests::headers;

    #[test]
    fn a_newer_api_versions_gets_an_error_in_the_oldest_layout() {
        for mut header in headers(ApiKey::ApiVersions) {
            assert!(api_versions(&header).unwrap()[0].starts_with(&[0, 0, 0, 7, 0, 0]));
            header.version += 4;
            let response = api_versions(&header).unwrap();
            assert!(response[0].starts_with(&[0, 0, 0, 7, 0, 35]));
            assert_eq!(response[0].len(), 10 + 6 * OFFERED.len());
        }
    }
}
