//! A duplex pipe whose directions can be frozen or cut.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use roost_model::NodeId;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};

use super::Path;

/// Bytes in flight in each direction before the writer waits, like a socket buffer.
const CAPACITY: usize = 64 * 1024;

/// The state and wakers of both directions. Index 0 is the dialer's end, 1 the acceptor's.
pub(super) struct Wire {
    ends: [NodeId; 2],
    paths: Mutex<[Path; 2]>,
    readers: [AtomicWaker; 2],
    writers: [AtomicWaker; 2],
}

/// One end of a pipe.
pub(super) struct End {
    io: DuplexStream,
    wire: Arc<Wire>,
    side: usize,
}

pub(super) fn pipe(dialer: NodeId, acceptor: NodeId) -> (End, End, Arc<Wire>) {
    let (local, remote) = tokio::io::duplex(CAPACITY);
    let wire = Arc::new(Wire {
        ends: [dialer, acceptor],
        paths: Mutex::default(),
        readers: Default::default(),
        writers: Default::default(),
    });
    let local = End {
        io: local,
        wire: wire.clone(),
        side: 0,
    };
    let remote = End {
        io: remote,
        wire: wire.clone(),
        side: 1,
    };
    (local, remote, wire)
}

// === impl Wire ===

impl Wire {
    /// Sets the state of one direction. A cut is permanent.
    pub(super) fn set_path(&self, from: NodeId, to: NodeId, path: Path) {
        {
            let mut paths = self.paths.lock();
            for side in 0..2 {
                let uses = self.ends[side] == from && self.ends[1 - side] == to;
                if uses && paths[side] != Path::Cut {
                    paths[side] = path;
                }
            }
        }
        self.wake();
    }

    pub(super) fn connects(&self, a: NodeId, b: NodeId) -> bool {
        self.ends == [a, b] || self.ends == [b, a]
    }

    pub(super) fn break_now(&self) {
        *self.paths.lock() = [Path::Cut; 2];
        self.wake();
    }

    fn wake(&self) {
        self.readers
            .iter()
            .chain(&self.writers)
            .for_each(AtomicWaker::wake);
    }

    /// Returns the state of the path towards `side`, which is cut as soon as either direction is.
    fn inbound_path(&self, side: usize) -> Path {
        let paths = self.paths.lock();
        if paths.contains(&Path::Cut) {
            Path::Cut
        } else {
            paths[1 - side]
        }
    }
}

// === impl End ===

impl End {
    fn check_write(&self, context: &Context<'_>) -> io::Result<()> {
        self.wire.writers[self.side].register(context.waker());
        match self.wire.inbound_path(self.side) {
            Path::Cut => Err(io::ErrorKind::BrokenPipe.into()),
            // Writes to a frozen peer succeed; only its silence reveals it.
            Path::Open | Path::Frozen => Ok(()),
        }
    }
}

impl AsyncRead for End {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.wire.readers[self.side].register(context.waker());
        match self.wire.inbound_path(self.side) {
            Path::Cut => Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
            Path::Frozen => Poll::Pending,
            Path::Open => Pin::new(&mut self.io).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for End {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check_write(context)?;
        Pin::new(&mut self.io).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check_write(context)?;
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}
