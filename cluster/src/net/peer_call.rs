//! Typed calls between nodes. [`call_peer`] sends each only to a node whose release supports it.

use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use roost_model::{CodecError, Level, NodeId, codec};

use crate::net::refusal::{MALFORMED, refused};
use crate::net::rpc::{CallError, Network, Refused};

const VERSION: u8 = 1;

/// A request to another node.
pub(crate) trait PeerCall: Encode + Decode<()> {
    /// Its number in [`crate::net::message_kinds`].
    const KIND: u8;
    /// The level that introduced the call, if that is above the floor.
    const LEVEL: Level = Level::FLOOR;
    const TIMEOUT: Duration;
    type Response: Encode + Decode<()>;
}

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerCallError {
    #[error("the node runs an older release")]
    OlderRelease,
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Malformed(#[from] CodecError),
}

pub(crate) async fn call_peer<C: PeerCall>(
    network: &Network,
    node: NodeId,
    call: &C,
) -> Result<C::Response, PeerCallError> {
    if network.newest_level(node).ok_or(CallError::Unreachable)? < C::LEVEL {
        return Err(PeerCallError::OlderRelease);
    }
    let request = codec::encode(VERSION, call).into();
    let response = network.call(node, C::KIND, request, C::TIMEOUT).await?;
    Ok(codec::decode(VERSION, &response)?.1)
}

/// Decodes a request, passes it to `handler` and encodes the response.
pub(crate) async fn serve<C, F>(
    request: Bytes,
    handler: impl FnOnce(C) -> F,
) -> Result<Bytes, Refused>
where
    C: PeerCall,
    F: Future<Output = Result<C::Response, Refused>>,
{
    let (_, call) = codec::decode(VERSION, &request).map_err(|error| refused(MALFORMED, error))?;
    Ok(codec::encode(VERSION, &handler(call).await?).into())
}
