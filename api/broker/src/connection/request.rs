//! A client's connect request, and the selection of its hub and device.

use std::time::Duration;

use bytes::Bytes;
use roost_edge::{Edge, Refusal};
use roost_model::plain::Publish;
use roost_model::{CertificateChain, CertificateFacts, DeviceId, ErrorCode};

use crate::filter::excerpt;
use crate::user_name::device_of_user;

/// A CONNECT packet, and what is known of its connection.
#[derive(Clone, Default)]
pub struct ConnectRequest {
    /// `DEVICE` or `DEVICE@HUB`. Without one, the certificate's common name is the device.
    pub username: Option<String>,
    pub password: Option<Bytes>,
    pub certificates: Option<CertificateChain>,
    /// The name in the TLS handshake (SNI).
    pub server_name: Option<String>,
    /// Not empty: the protocol assigns one to a client that has none.
    pub client_id: String,
    pub clean_start: bool,
    /// How long the client wants its session to outlive the connection.
    pub session_expiry: Duration,
    pub will: Option<Will>,
    /// The client's address.
    pub peer: String,
    pub transport: Transport,
}

/// The message that is published when a connection is lost.
#[derive(Debug, Clone)]
pub struct Will {
    pub publish: Publish,
    pub delay: Duration,
}

/// How a connection reaches the node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Transport {
    #[default]
    Tls,
    WebSocket,
    Plaintext,
}

/// Leaves the password out.
impl std::fmt::Debug for ConnectRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConnectRequest")
            .field("username", &self.username)
            .field("client_id", &self.client_id)
            .field("peer", &self.peer)
            .finish_non_exhaustive()
    }
}

/// Returns the hub and device of a request. The hub is the one after the user name's last `@`, else the one that SNI
/// names, else the first.
pub(crate) fn select_hub(
    edge: &Edge,
    request: &ConnectRequest,
) -> Result<(Edge, DeviceId), Refusal> {
    let unknown = |reason: String| Refusal::new(ErrorCode::IotHubUnauthorized, reason);
    let name = match request.username.as_deref() {
        None | Some("") => common_name(request.certificates.as_ref()).ok_or_else(|| {
            unknown("there is no user name, and no certificate with a common name".into())
        })?,
        Some(username) => username.to_owned(),
    };
    let qualified = name
        .rsplit_once('@')
        .and_then(|(device, host)| Some((edge.named(host).ok()?, device)));
    let (hub, device) = qualified.unwrap_or_else(|| {
        let by_sni = request
            .server_name
            .as_deref()
            .and_then(|host| edge.named(host).ok());
        (by_sni.unwrap_or_else(|| edge.pinned()), name.as_str())
    });
    let device = DeviceId::parse(device)
        .or_else(|_| device_of_user(device))
        .map_err(|error| {
            unknown(format!(
                "the user name {:?} is no device id: {error}",
                excerpt(device)
            ))
        })?;
    Ok((hub, device))
}

fn common_name(certificates: Option<&CertificateChain>) -> Option<String> {
    CertificateFacts::read(certificates?.leaf())
        .ok()?
        .common_name
}
