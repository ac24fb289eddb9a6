//! Moves bytes between a TCP socket and ntex's buffers.
//!
//! ntex's own transport takes two tasks, and follows every read with a second system call that returns no data.

use std::any::{Any, TypeId};
use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice, Read as _};
use std::os::fd::OwnedFd;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, ready};

use ntex::SharedCfg;
use ntex::io::types::PeerAddr;
use ntex::io::{Handle, Io, IoContext, IoStream, IoTaskStatus, Readiness};
use ntex::util::{BytePages, BytesMut};
use tokio::io::Interest;
use tokio::net::TcpStream;

use crate::drain::Drain;

/// Maximum number of pages in one system call.
const MAX_WRITE_PAGES: usize = 32;
/// Maximum bytes of unread input that are discarded before closing.
const MAX_DISCARDED_BYTES: u64 = 64 << 10;

struct Socket {
    stream: TcpStream,
    drain: Rc<Drain>,
}

/// Lets ntex write without waking the socket's task. It does not keep the socket open.
struct SocketHandle(Weak<Socket>);

/// Starts to serve a non-blocking TCP socket on the calling thread.
pub(super) fn open_tcp(socket: OwnedFd, settings: SharedCfg) -> io::Result<Io> {
    let stream = TcpStream::from_std(socket.into())?;
    stream.set_nodelay(true)?;
    let drain = Rc::default();
    Ok(Io::new(Socket { stream, drain }, settings))
}

// === impl Socket ===

impl IoStream for Socket {
    fn start(self, io: IoContext) -> Box<dyn Handle> {
        let socket = Rc::new(self);
        let handle = SocketHandle(Rc::downgrade(&socket));
        ntex::rt::spawn_detached(async move {
            let ending = socket.serve(&io).await;
            let closed = Rc::into_inner(socket).map(|socket| socket.close(ending));
            io.stopped(closed.and_then(Result::err));
        });
        Box::new(handle)
    }
}

impl Socket {
    /// Reads and writes until the connection has ended. Returns how the socket must be closed.
    async fn serve(&self, io: &IoContext) -> Readiness {
        loop {
            let served = poll_fn(|context| {
                if self.drive_reads(io, context) {
                    return Poll::Ready(None);
                }
                self.poll_writes(io, context).map(Some)
            });
            if let Some(ending) = served.await {
                return ending;
            }
            // Report the end of input. ntex does not continue the shutdown until reads are polled again.
            let _ = io.with_read_buf(|_| Poll::Ready(Ok(0)));
            // Boxed, so that it does not enlarge the task of an idle connection.
            Box::pin(self.drain.wait(|context| self.poll_writes(io, context))).await;
        }
    }

    /// Reads until the socket is empty or ntex takes no more. Returns `true` if a read began to close a connection that
    /// must be drained, which happens at most once.
    fn drive_reads(&self, io: &IoContext, context: &mut Context<'_>) -> bool {
        while io.poll_read_ready(context) == Poll::Ready(Readiness::Ready) {
            match self.stream.poll_read_ready(context) {
                Poll::Ready(Ok(())) => {}
                Poll::Ready(Err(error)) => {
                    io.stop(Some(error));
                    break;
                }
                Poll::Pending => break,
            }
            let was_open = self.drain.is_open();
            let status = io.with_read_buf(|buffer| self.read(buffer));
            if was_open && !self.drain.is_open() {
                return true;
            }
            if status != IoTaskStatus::Io {
                break;
            }
        }
        false
    }

    fn read(&self, buffer: &mut BytesMut) -> Poll<io::Result<usize>> {
        let room = buffer.capacity() - buffer.len();
        match self.stream.try_read_buf(buffer) {
            Ok(length) if (1..room).contains(&length) => {
                // A short read has emptied the socket, so clear its readiness. No event can be lost in between,
                // because this thread also polls for them.
                let empty = || Err::<(), _>(io::Error::from(ErrorKind::WouldBlock));
                let _ = self.stream.try_io(Interest::READABLE, empty);
                Poll::Ready(Ok(length))
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => Poll::Pending,
            result => Poll::Ready(result),
        }
    }

    /// Writes pending output. Once the connection has ended, resolves to how the socket must be closed.
    fn poll_writes(&self, io: &IoContext, context: &mut Context<'_>) -> Poll<Readiness> {
        loop {
            let readiness = ready!(io.poll_write_ready(context));
            if readiness != Readiness::Ready {
                return Poll::Ready(readiness);
            }
            let status = match ready!(self.stream.poll_write_ready(context)) {
                Ok(()) => self.flush(io),
                Err(error) => io.update_write_status(Err(error)),
            };
            match status {
                IoTaskStatus::Io => {}
                IoTaskStatus::Pause => return Poll::Pending,
                IoTaskStatus::Stop => return Poll::Ready(Readiness::Terminate),
            }
        }
    }

    fn flush(&self, io: &IoContext) -> IoTaskStatus {
        io.update_write_status(io.with_write_dst(|pages| self.write(pages)))
    }

    /// Writes as much as the socket takes, and returns the number of bytes.
    fn write(&self, pages: &mut BytePages) -> io::Result<usize> {
        let mut total = 0;
        while !pages.is_empty() {
            match self.write_once(pages) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(length) => {
                    pages.advance_to(length);
                    total += length;
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(total),
                Err(error) => return Err(error),
            }
        }
        // Release the page, so that the next connection can reuse it while it is still in the processor's cache.
        *pages = BytePages::new(pages.page_size());
        Ok(total)
    }

    fn write_once(&self, pages: &BytePages) -> io::Result<usize> {
        let first = pages.iter().next().unwrap_or_default();
        if first.len() == pages.len() {
            return self.stream.try_write(first);
        }
        let slices = pages.iter().take(MAX_WRITE_PAGES).map(IoSlice::new);
        self.stream.try_write_vectored(&Vec::from_iter(slices))
    }

    fn close(self, ending: Readiness) -> io::Result<()> {
        if ending == Readiness::Terminate {
            return self.stream.set_zero_linger();
        }
        // Closing with unread input resets the connection, and the client may then lose the last packets.
        let stream = self.stream.into_std()?;
        let _ = io::copy(&mut (&stream).take(MAX_DISCARDED_BYTES), &mut io::sink());
        // Fails only if the client is gone.
        let _ = stream.shutdown(std::net::Shutdown::Both);
        Ok(())
    }
}

// === impl SocketHandle ===

impl Handle for SocketHandle {
    fn query(&self, id: TypeId) -> Option<Box<dyn Any>> {
        if id == TypeId::of::<Rc<Drain>>() {
            let drain = Rc::clone(&self.0.upgrade()?.drain);
            return Some(Box::new(drain));
        }
        if id != TypeId::of::<PeerAddr>() {
            return None;
        }
        let address = self.0.upgrade()?.stream.peer_addr().ok()?;
        Some(Box::new(PeerAddr(address)))
    }

    fn write(&self, io: &IoContext) {
        if let Some(socket) = self.0.upgrade() {
            // ntex wakes the task if output remains or the write has failed.
            socket.flush(io);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::net::{Shutdown, TcpListener};

    use ntex::codec::BytesCodec;
    use ntex::rt::{DefaultRuntime, System};

    use super::*;

    #[test]
    fn input_of_any_size_is_echoed_and_eof_is_detected() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (accepted, peer) = listener.accept().unwrap();
        accepted.set_nonblocking(true).unwrap();
        let lengths = [1, 300, 4096, 8 << 20, 2];
        let server = std::thread::spawn(move || {
            let system = System::build().disable_signals().build(DefaultRuntime);
            system.block_on(async move {
                let io = open_tcp(accepted.into(), SharedCfg::new("test").into()).unwrap();
                assert_eq!(io.query::<PeerAddr>().get().unwrap().0, peer);
                for length in lengths {
                    let mut received = Vec::<u8>::new();
                    while received.len() < length {
                        received.extend_from_slice(&io.recv(&BytesCodec).await.unwrap().unwrap());
                    }
                    io.encode_slice(&received).unwrap();
                }
                assert!(io.recv(&BytesCodec).await.unwrap().is_none());
                io.shutdown().await.unwrap();
            });
        });
        for length in lengths {
            let sent = Vec::from_iter((0..251_u8).cycle().take(length));
            client.write_all(&sent).unwrap();
            let mut echoed = vec![0_u8; length];
            client.read_exact(&mut echoed).unwrap();
            assert!(echoed == sent, "{length} bytes");
        }
        client.shutdown(Shutdown::Write).unwrap();
        assert_eq!(client.read(&mut [0]).unwrap(), 0);
        server.join().unwrap();
    }
}
