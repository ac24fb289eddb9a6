//! The requests that the node sends to the address daemon.
//!
//! Requests are sent over a [session](super::session).

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_cluster::ClientConnection;
use roost_model::codec;

/// Node and daemon are restarted one after the other, so a later release must still read this version.
const VERSION: u8 = 1;
pub(super) const MAX_BYTES: u64 = codec::DECODE_LIMIT as u64;

/// A call of a [`roost_cluster::AddressKeeper`] method. A request is the IP address followed by this command, and the
/// response is the method's result.
#[derive(Debug, Encode, Decode)]
pub(super) enum Command {
    Check,
    Probe,
    Hold { until: Duration },
    Release,
    Connections,
    Tickle(Vec<ClientConnection>),
}

pub(super) type AddressedCommand = (IpAddr, Command);

pub(super) fn encode(message: &impl Encode) -> Vec<u8> {
    codec::encode(VERSION, message)
}

pub(super) fn decode<T: Decode<()>>(bytes: &[u8]) -> io::Result<T> {
    Ok(codec::decode(VERSION, bytes).map_err(io::Error::other)?.1)
}
