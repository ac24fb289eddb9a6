//! Typed calls between nodes. Each names its level, and [`ask`] sends it only to a node whose release knows that.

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
    /// The level that introduced the call.
    const LEVEL: Level;
    const TIMEOUT: Duration;
    type Answer: Encode + Decode<()>;
}

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AskError {
    #[error("the node runs an older release")]
    OlderRelease,
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Malformed(#[from] CodecError),
}

pub(crate) async fn ask<C: PeerCall>(
    network: &Network,
    node: NodeId,
    call: &C,
) -> Result<C::Answer, AskError> {
    if network.newest_level(node).ok_or(CallError::Unreachable)? < C::LEVEL {
        return Err(AskError::OlderRelease);
    }
    let question = codec::encode(VERSION, call).into();
    let answer = network.call(node, C::KIND, question, C::TIMEOUT).await?;
    Ok(codec::decode(VERSION, &answer)?.1)
}

/// Decodes a request, passes it to `answer` and encodes the response.
pub(crate) async fn serve<C, F>(
    question: Bytes,
    answer: impl FnOnce(C) -> F,
) -> Result<Bytes, Refused>
where
    C: PeerCall,
    F: Future<Output = Result<C::Answer, Refused>>,
{
    let (_, call) = codec::decode(VERSION, &question).map_err(|error| refused(MALFORMED, error))?;
    Ok(codec::encode(VERSION, &answer(call).await?).into())
}
