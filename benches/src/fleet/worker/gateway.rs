//! A gateway: one AMQP connection with the links of a thousand devices.

mod frame;
mod links;

use std::convert::Infallible;
use std::time::Duration;

use anyhow::ensure;
use bytes::BytesMut;
use roost_amqp::codec::Decode as _;
use roost_amqp::codec::sasl::{SaslCode, SaslInit, SaslOutcome};
use roost_harness::amqp::{AMQP_HEADER, SASL_HEADER};
use roost_model::{encode_resource, sign};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::connection::Connection;
use super::shared::Offer;
use super::tls::TlsSocket;
use crate::fleet::protocol::Temporary;
use frame::Frame;
use links::Links;

/// The combined timeout for the TLS and SASL handshakes.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(30);
/// The maximum number of messages per write.
const BATCH: usize = 256;

/// Connects, attaches the devices, and sends a message for each [`Offer`] until the connection ends.
pub(super) async fn serve(
    connection: &mut Connection<'_>,
    offers: &mut mpsc::Receiver<Offer>,
) -> anyhow::Result<Infallible> {
    let shared = connection.shared;
    let address = shared.nodes[connection.node()].amqp_address();
    let mut socket = TlsSocket::connect(address, shared.tls.clone()).await?;
    let mut input = BytesMut::new();
    let authenticated = authenticate(connection, &mut socket, &mut input);
    tokio::time::timeout(HANDSHAKE_TIMEOUT, authenticated).await??;

    let mut links = Links::open(connection, &AMQP_HEADER);
    let mut batch = Vec::new();
    let mut heartbeat = Instant::now() + HEARTBEAT_INTERVAL;
    loop {
        socket.send(&mut links.output)?;
        let wake = links
            .next_retry()
            .map_or(heartbeat, |retry| retry.min(heartbeat));
        tokio::select! {
            ready = socket.ready() => {
                ready?;
                socket.receive(&mut input)?;
                while let Some(frame) = frame::take(&mut input)? {
                    if let Frame::Amqp(body) = frame {
                        links.on_frame(&body)?;
                    }
                }
                // Awaiting a ready socket does not yield to the scheduler, so a busy socket would starve other tasks.
                tokio::task::yield_now().await;
            }
            _ = offers.recv_many(&mut batch, BATCH) => batch.drain(..).for_each(|offer| links.send(offer)),
            () = sleep_until(wake) => {
                links.retry();
                if heartbeat <= Instant::now() {
                    frame::put(&mut links.output, frame::AMQP, |_| ());
                    heartbeat += HEARTBEAT_INTERVAL;
                }
            }
        }
    }
}

/// Authenticates with SASL PLAIN, using a policy's key, or a token if the scenario tests expiry.
async fn authenticate(
    connection: &Connection<'_>,
    socket: &mut TlsSocket,
    input: &mut BytesMut,
) -> anyhow::Result<()> {
    let policy = connection.policy()?;
    let host = &connection.shared.policy.host;
    let response = match connection.temporary() {
        Some(Temporary::ExpiresAt(_)) => {
            let resource = encode_resource(host, &[]);
            let token = sign(
                &resource,
                &policy.key,
                connection.token_expiry(),
                Some(&policy.name),
            );
            format!("\0{}@sas.root.{host}\0{token}", policy.name)
        }
        _ => format!("\0{}\0{}", policy.name, policy.key.to_base64()),
    };
    let init = SaslInit {
        mechanism: "PLAIN".into(),
        initial_response: Some(response.into()),
        hostname: None,
    };
    let mut output = BytesMut::from(&SASL_HEADER[..]);
    frame::put(&mut output, frame::SASL, |out| {
        roost_amqp::codec::Encode::encode(&init, out)
    });
    loop {
        socket.send(&mut output)?;
        socket.ready().await?;
        socket.receive(input)?;
        while let Some(frame) = frame::take(input)? {
            if let Frame::Sasl(body) = frame
                && let Ok(SaslOutcome { code, .. }) = SaslOutcome::from_bytes(&body)
            {
                ensure!(code == SaslCode::Ok, "SASL is refused: {code:?}");
                return Ok(());
            }
        }
    }
}
