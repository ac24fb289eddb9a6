//! Requests a device stream, and opens its WebSocket.

use std::time::Duration;

use reqwest::Method;
use roost_model::Identity;
use roost_model::device_stream::MULTIPLEX_PARAMETER;
use roost_tunnel::{DeviceStream, HandshakeError, MULTIPLEX_VERSION, WebSocket};

use super::{REQUEST_TIMEOUT, ServiceClient};
use crate::service::error::{Refusal, ServiceError};

/// How long the device may take to answer.
const RESPONSE_SECONDS: u64 = 30;

impl ServiceClient {
    /// Opens a stream to a device or module; `None` if it rejects the stream.
    ///
    /// # Errors
    /// The hub is unreachable or rejects the request.
    pub(crate) async fn open_stream(
        &self,
        target: &Identity,
        name: &str,
        connect_timeout: Duration,
    ) -> Result<Option<DeviceStream>, ServiceError> {
        let mut path = target.resource();
        path[0] = "twins";
        path.extend(["streams", name]);
        let request = self
            .request(Method::POST, &path, &[])
            .header(
                "iothub-streaming-connect-timeout-in-seconds",
                connect_timeout.as_secs(),
            )
            .header(
                "iothub-streaming-response-timeout-in-seconds",
                RESPONSE_SECONDS,
            )
            .header(MULTIPLEX_PARAMETER, u16::from(MULTIPLEX_VERSION));
        let response = self
            .send(request.timeout(connect_timeout + REQUEST_TIMEOUT))
            .await?;
        let url = response.header("iothub-streaming-url");
        let (Some(url), Some(token)) = (url, response.header("iothub-streaming-auth-token")) else {
            return Ok(None);
        };
        let node = &response.node;
        let request = node.http.get(url.replacen("wss://", "https://", 1));
        let socket = WebSocket::connect(request.bearer_auth(token)).await;
        let address = node.address.to_string();
        Ok(Some(DeviceStream {
            socket: socket.map_err(|error| match error {
                HandshakeError::Request(error) => node.failure(&error),
                HandshakeError::Refused { status, body } => {
                    ServiceError::Refused(Refusal::new(status, &body))
                }
                HandshakeError::TimedOut => ServiceError::TimedOut { address },
                HandshakeError::WrongAccept => ServiceError::InvalidResponse {
                    address,
                    reason: error.to_string(),
                },
            })?,
            is_multiplexed: response.header(MULTIPLEX_PARAMETER).is_some(),
        }))
    }
}
