//! The exchange of hellos on a fresh connection.
//!
//! A refusal is a `Goodbye` frame. If the dialer is authenticated, the acceptor's identity follows it.

use std::io;

use bytes::Bytes;
use roost_model::{Level, NodeId};
use thiserror::Error;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::foreign::ForeignNode;
use super::frame::{Decoder, Frame, FrameError, FrameKind, MAX_FRAME, MAX_HANDSHAKE_FRAME};
use super::hello::{Hello, HelloError, Lane};
use super::identity::{ClusterIdentity, Standing};
use crate::net::transport::{ByteStream, PeerStream, TransportError};

/// Longest text of a refusal that is logged, in characters.
const MAX_REASON: usize = 500;
/// The `detail` byte of a `Goodbye` frame for a generic refusal. The payload gives the reason.
const REFUSED: u8 = 0;
/// The `detail` byte of a `Goodbye` frame sent to a node that was removed from the cluster.
const REMOVED: u8 = 1;
/// The `detail` byte of a `Hello` frame that is followed by a ping carrying the node's identity.
const IDENTITY_FOLLOWS: u8 = 1;

/// Why a handshake failed.
#[derive(Debug, Error)]
pub(crate) enum HandshakeError {
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Hello(#[from] HelloError),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("the peer began with a {0:?} frame")]
    NoHello(FrameKind),
    #[error("the peer closed the connection before its hello")]
    ClosedEarly,
    #[error("the peer refused: {0}")]
    Refused(String),
    #[error("the peer refused: {reason}")]
    RefusedByOtherCluster { reason: String, peer: ForeignNode },
    #[error("the cluster removed this node")]
    LocalNodeRemoved,
    #[error("cluster {0:032x}, which was recovered from this node's cluster, removed this node")]
    RemovedByOtherCluster(u128),
    #[error("node {0} was removed from the cluster")]
    Removed(NodeId),
    #[error("the peer claims to be node {0} but is not authenticated as that node")]
    NotProven(NodeId),
    #[error("node {found} answers where node {expected} was expected")]
    WrongNode { expected: NodeId, found: NodeId },
    #[error("the peer answered for another lane")]
    WrongLane,
    #[error("a newer incarnation of node {0} is connected")]
    StaleIncarnation(NodeId),
    #[error("this node dialed itself")]
    SelfConnection,
    #[error(
        "node {peer} belongs to cluster {theirs:032x}, this node to cluster {ours:032x}, which was created separately"
    )]
    OtherCluster {
        peer: NodeId,
        ours: u128,
        theirs: u128,
    },
    #[error(
        "node {peer} runs a release that supports level {supported} at most, and this cluster is at level {level}: \
         start the newer release there"
    )]
    OldRelease {
        peer: NodeId,
        supported: Level,
        level: Level,
    },
    #[error(
        "the cluster is at level {level}, and this release supports level {supported} at most: start the newer release"
    )]
    LocalReleaseTooOld { supported: Level, level: Level },
    #[error("node {0} runs a release older than 0.7, which cannot run beside this one")]
    BelowFloor(NodeId),
    #[error("timed out")]
    TimedOut,
}

// === impl HandshakeError ===

impl HandshakeError {
    /// Returns whether the error could simply mean that the peer is not running.
    pub(crate) fn is_peer_down(&self) -> bool {
        match self {
            // `InvalidData` is a TLS error, so something is listening at the address.
            HandshakeError::Transport(TransportError::Io(error)) | HandshakeError::Io(error) => {
                error.kind() != io::ErrorKind::InvalidData
            }
            HandshakeError::ClosedEarly | HandshakeError::TimedOut => true,
            _ => false,
        }
    }
}

/// A connection that has completed the handshake.
pub(crate) struct Established {
    pub(crate) io: Box<dyn ByteStream>,
    pub(crate) decoder: Decoder,
    /// The peer's hello.
    pub(crate) hello: Hello,
}

/// Runs the dialer's side of the handshake, which sends the first hello.
pub(crate) async fn initiate_handshake(
    stream: PeerStream,
    to: NodeId,
    ours: &Hello,
) -> Result<Established, HandshakeError> {
    let credential = stream.credential().clone();
    let mut io = stream.into_io();
    write_hello(&mut io, ours).await?;
    let mut decoder = Decoder::new(MAX_HANDSHAKE_FRAME);
    let hello = match read_hello(&mut io, &mut decoder).await {
        Err(refusal @ (HandshakeError::Refused(_) | HandshakeError::LocalNodeRemoved)) => {
            let sender = read_identity(&mut io, &mut decoder).await.ok();
            return Err(classify_refusal(refusal, &ours.identity, sender));
        }
        read => read?,
    };
    hello.check_cluster(&ours.cluster)?;
    if hello.node != to {
        return Err(HandshakeError::WrongNode {
            expected: to,
            found: hello.node,
        });
    }
    if !credential.proves(to) {
        return Err(HandshakeError::NotProven(to));
    }
    if hello.lane != ours.lane {
        return Err(HandshakeError::WrongLane);
    }
    ours.identity.check(hello.node, &hello.identity)?;
    Ok(Established { io, decoder, hello })
}

/// Recognizes a refusal by a node of a cluster to which this node does not belong. `sender` is the identity that
/// followed the refusal.
fn classify_refusal(
    refusal: HandshakeError,
    ours: &ClusterIdentity,
    sender: Option<(ClusterIdentity, Standing)>,
) -> HandshakeError {
    match (refusal, sender) {
        (HandshakeError::Refused(reason), Some((theirs, standing))) => match theirs.cluster {
            Some(cluster) if theirs.cluster != ours.cluster => {
                let peer = ForeignNode { cluster, standing };
                HandshakeError::RefusedByOtherCluster { reason, peer }
            }
            _ => HandshakeError::Refused(reason),
        },
        (HandshakeError::LocalNodeRemoved, Some((theirs, _))) => {
            match ours.conflict_with(&theirs) {
                Some((_, other)) => HandshakeError::RemovedByOtherCluster(other),
                None => HandshakeError::LocalNodeRemoved,
            }
        }
        // A member of this node's own cluster sends its identity, so this removal must not end the node.
        (HandshakeError::LocalNodeRemoved, None) => {
            HandshakeError::Refused("its cluster has removed a node with this id".to_owned())
        }
        (refusal, _) => refusal,
    }
}

/// Runs the acceptor's side of the handshake. `own_hello` builds the reply. `admit` receives that reply and the peer's
/// hello; its error is sent to the peer.
pub(crate) async fn accept_hello(
    stream: PeerStream,
    own_hello: impl FnOnce(Lane) -> Hello,
    admit: impl FnOnce(&Hello, &Hello) -> Result<(), HandshakeError>,
) -> Result<Established, HandshakeError> {
    let credential = stream.credential().clone();
    let mut io = stream.into_io();
    let mut decoder = Decoder::new(MAX_HANDSHAKE_FRAME);
    let read = match read_hello(&mut io, &mut decoder).await {
        // Send the reason even to a peer with another protocol or version.
        read @ (Ok(_) | Err(HandshakeError::Hello(_))) => read,
        Err(error) => return Err(error),
    };
    let mut identity = None;
    let checked = read.and_then(|hello| {
        if !credential.proves(hello.node) {
            return Err(HandshakeError::NotProven(hello.node));
        }
        let ours = own_hello(hello.lane);
        hello.check_cluster(&ours.cluster)?;
        identity = Some(identity_frame(&ours));
        admit(&ours, &hello)?;
        ours.identity.check(hello.node, &hello.identity)?;
        Ok((hello, ours))
    });
    match checked {
        Ok((hello, ours)) => {
            write_hello(&mut io, &ours).await?;
            Ok(Established { io, decoder, hello })
        }
        Err(error) => {
            let detail = match error {
                HandshakeError::Removed(_) => REMOVED,
                _ => REFUSED,
            };
            let reason = Bytes::from(error.to_string());
            let goodbye = Frame::new(FrameKind::Goodbye, detail, 0, reason);
            let frames = Vec::from_iter([goodbye].into_iter().chain(identity));
            write_frames(&mut io, &frames).await?;
            io.shutdown().await?;
            Err(error)
        }
    }
}

impl ClusterIdentity {
    /// Checks that this identity is compatible with that of `peer`.
    fn check(&self, peer: NodeId, theirs: &ClusterIdentity) -> Result<(), HandshakeError> {
        if let Some((ours, theirs)) = self.conflict_with(theirs) {
            return Err(HandshakeError::OtherCluster { peer, ours, theirs });
        }
        if theirs.newest_level < Level::FLOOR {
            return Err(HandshakeError::BelowFloor(peer));
        }
        if theirs.newest_level < self.level {
            return Err(HandshakeError::OldRelease {
                peer,
                supported: theirs.newest_level,
                level: self.level,
            });
        }
        if self.newest_level < theirs.level {
            return Err(HandshakeError::LocalReleaseTooOld {
                supported: self.newest_level,
                level: theirs.level,
            });
        }
        Ok(())
    }
}

async fn write_hello(io: &mut Box<dyn ByteStream>, hello: &Hello) -> io::Result<()> {
    let first = Frame::new(FrameKind::Hello, IDENTITY_FOLLOWS, 0, hello.encode());
    write_frames(io, &[first, identity_frame(hello)]).await
}

fn identity_frame(hello: &Hello) -> Frame {
    Frame::new(FrameKind::Ping, 0, 0, hello.identity.encode(hello.standing))
}

async fn write_frames(io: &mut Box<dyn ByteStream>, frames: &[Frame]) -> io::Result<()> {
    let bytes = frames
        .iter()
        .map(|frame| [&frame.head()[..], &frame.payload].concat());
    io.write_all(&bytes.collect::<Vec<_>>().concat()).await?;
    io.flush().await
}

/// Reads the peer's hello. Any bytes after it remain in the decoder.
async fn read_hello(
    io: &mut Box<dyn ByteStream>,
    decoder: &mut Decoder,
) -> Result<Hello, HandshakeError> {
    let frame = read_frame(io, decoder).await?;
    let hello = match frame.kind {
        FrameKind::Hello => {
            let mut hello = Hello::decode(frame.payload)?;
            if frame.detail == IDENTITY_FOLLOWS {
                (hello.identity, hello.standing) = read_identity(io, decoder).await?;
            }
            hello
        }
        FrameKind::Goodbye if frame.detail == REMOVED => {
            return Err(HandshakeError::LocalNodeRemoved);
        }
        FrameKind::Goodbye => {
            let reason = String::from_utf8_lossy(&frame.payload);
            return Err(HandshakeError::Refused(
                reason.chars().take(MAX_REASON).collect(),
            ));
        }
        kind => return Err(HandshakeError::NoHello(kind)),
    };
    decoder.set_limit(MAX_FRAME);
    Ok(hello)
}

async fn read_identity(
    io: &mut Box<dyn ByteStream>,
    decoder: &mut Decoder,
) -> Result<(ClusterIdentity, Standing), HandshakeError> {
    let frame = read_frame(io, decoder).await?;
    Ok(ClusterIdentity::decode(frame.payload).map_err(HelloError::from)?)
}

async fn read_frame(
    io: &mut Box<dyn ByteStream>,
    decoder: &mut Decoder,
) -> Result<Frame, HandshakeError> {
    loop {
        if let Some(frame) = decoder.next()? {
            return Ok(frame);
        }
        if io.read_buf(decoder.buffer()).await? == 0 {
            return Err(HandshakeError::ClosedEarly);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(2);

    fn identity(cluster: u128, level: Level, newest_level: Level) -> ClusterIdentity {
        ClusterIdentity {
            cluster: Some(cluster),
            level,
            newest_level,
        }
    }

    #[test]
    fn a_release_below_the_floor_is_refused_at_every_level() {
        let without_identity = ClusterIdentity::default();
        for theirs in [without_identity, identity(7, Level::FIRST, Level::V0_6)] {
            let refused = identity(7, Level::FIRST, Level::NEWEST).check(PEER, &theirs);
            assert!(matches!(refused, Err(HandshakeError::BelowFloor(PEER))));
        }
        let previous = identity(7, Level::FIRST, Level::FLOOR);
        let ours = identity(7, Level::FIRST, Level::NEWEST);
        assert!(ours.check(PEER, &previous).is_ok());
    }

    #[test]
    fn different_cluster_ids_are_refused() {
        let of = |cluster| identity(cluster, Level::FLOOR, Level::NEWEST);
        let refused = of(7).check(PEER, &of(8));
        assert!(matches!(refused, Err(HandshakeError::OtherCluster { .. })));
        assert!(ClusterIdentity::unformed().check(PEER, &of(8)).is_ok());
    }
}
