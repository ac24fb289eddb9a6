//! The TLS stream that is handed to the web framework.

use std::cell::{Cell, RefCell};
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use actix_tls::accept::rustls_0_23::TlsStream;
use actix_web::HttpRequest;
use actix_web::rt::net::TcpStream;
use roost_edge::TlsSuite;
use roost_model::CertificateChain;
use roost_model::x509::InvalidChain;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

use super::spelling::{Head, HeaderCase};

/// A client is disconnected if writes to it are blocked for this long.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// A TLS connection that treats a close without close_notify, which is common, as a normal end of stream.
///
/// Such a close is normally an error, as it may be a truncation attack, and on an error the framework drops unparsed
/// input. Truncation is still detected, because requests declare their length.
pub(crate) struct TlsConnection {
    stream: Rc<SharedStream>,
    abort: Abort,
    /// A connection that has not responded yet may be a WebSocket's, so it is closed as with [`Abort`].
    has_written: bool,
    head: Head,
    write_timeout: WriteTimeout,
}

/// The TLS stream, or `None` after a [`Takeover`].
type SharedStream = RefCell<Option<TlsStream<TcpStream>>>;

/// Lets a handler take a connection from the framework, whose own WebSockets copy and queue every message. The
/// framework then sees the end of the stream, and its writes are discarded.
pub(crate) struct Takeover(Weak<SharedStream>);

/// Lets a handler end its connection without TLS's `close_notify`, once the framework has written the response.
///
/// Proton-J, on which the Java SDKs are built, notices neither a `close_notify` nor a refused WebSocket. It would wait
/// until its attempt times out, and the device SDK then forgets its subscriptions.
#[derive(Debug, Clone, Default)]
pub(crate) struct Abort(Rc<Cell<bool>>);

/// Enforces [`WRITE_TIMEOUT`], because the framework would wait forever.
#[derive(Default)]
struct WriteTimeout {
    deadline: Option<Pin<Box<Sleep>>>,
}

// === impl Takeover ===

impl Takeover {
    /// Takes the request's connection from the framework. Returns `None` if it has no TLS.
    pub(crate) fn take(request: &HttpRequest) -> Option<TlsStream<TcpStream>> {
        request.conn_data::<Takeover>()?.0.upgrade()?.take()
    }
}

// === impl Abort ===

impl Abort {
    /// Returns the handle of the request's connection. Without TLS, it has no effect.
    pub(crate) fn of(request: &HttpRequest) -> Abort {
        request.conn_data::<Abort>().cloned().unwrap_or_default()
    }

    /// Makes the framework see the end of the input when it is next woken, so that it closes the connection.
    pub(crate) fn request(&self) {
        self.0.set(true);
    }
}

// === impl TlsConnection ===

impl TlsConnection {
    pub(crate) fn new(stream: TlsStream<TcpStream>) -> Self {
        Self {
            stream: Rc::new(RefCell::new(Some(stream))),
            abort: Abort::default(),
            has_written: false,
            head: Head::default(),
            write_timeout: WriteTimeout::default(),
        }
    }

    /// Returns the handle through which handlers set the spelling of response headers.
    pub(crate) fn spelling(&self) -> HeaderCase {
        self.head.spelling()
    }

    pub(crate) fn abort(&self) -> Abort {
        self.abort.clone()
    }

    pub(crate) fn takeover(&self) -> Takeover {
        Takeover(Rc::downgrade(&self.stream))
    }

    pub(crate) fn suite(&self) -> Option<TlsSuite> {
        TlsSuite::of(self.stream.borrow().as_ref()?.get_ref().1)
    }

    /// Returns the certificates that the client presented, if any.
    pub(crate) fn client_chain(&self) -> Option<Result<CertificateChain, InvalidChain>> {
        let stream = self.stream.borrow();
        let certificates = stream.as_ref()?.get_ref().1.peer_certificates()?;
        (!certificates.is_empty()).then(|| CertificateChain::new(certificates))
    }

    /// Polls the stream; succeeds at once after a takeover.
    fn poll_stream(
        &self,
        poll: impl FnOnce(Pin<&mut TlsStream<TcpStream>>) -> Poll<io::Result<()>>,
    ) -> Poll<io::Result<()>> {
        let mut stream = self.stream.borrow_mut();
        stream
            .as_mut()
            .map_or(Poll::Ready(Ok(())), |stream| poll(Pin::new(stream)))
    }
}

impl AsyncRead for TlsConnection {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.abort.0.get() {
            return Poll::Ready(Ok(()));
        }
        let read = ready!(self.poll_stream(|stream| stream.poll_read(cx, buffer)));
        Poll::Ready(match read {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(()),
            read => read,
        })
    }
}

impl AsyncWrite for TlsConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        let mut stream = this.stream.borrow_mut();
        let Some(stream) = stream.as_mut() else {
            // The framework reads again only when it is woken.
            cx.waker().wake_by_ref();
            return Poll::Ready(Ok(bytes.len()));
        };
        let written = Pin::new(stream).poll_write(cx, this.head.rewritten(bytes));
        if let Poll::Ready(Ok(count)) = written {
            this.has_written = true;
            this.head.written(count);
        }
        this.write_timeout.apply(cx, written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = self.poll_stream(|stream| stream.poll_flush(cx));
        self.write_timeout.apply(cx, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.abort.0.get() || !self.has_written {
            return self.poll_flush(cx);
        }
        let shut = self.poll_stream(|stream| stream.poll_shutdown(cx));
        self.write_timeout.apply(cx, shut)
    }
}

// === impl WriteTimeout ===

impl WriteTimeout {
    /// Passes the result of a write on, or fails when writes have stalled for too long.
    fn apply<T>(
        &mut self,
        cx: &mut Context<'_>,
        write: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if write.is_ready() {
            self.deadline = None;
            return write;
        }
        let deadline = self
            .deadline
            .get_or_insert_with(|| Box::pin(sleep(WRITE_TIMEOUT)));
        ready!(deadline.as_mut().poll(cx));
        Poll::Ready(Err(ErrorKind::TimedOut.into()))
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::time::{Instant, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stalled_write_times_out() {
        let mut write_timeout = WriteTimeout::default();
        let mut write = async |result: fn() -> Poll<io::Result<()>>| {
            let written = poll_fn(|cx| write_timeout.apply(cx, result()));
            timeout(2 * WRITE_TIMEOUT, written).await.unwrap()
        };
        write(|| Poll::Ready(Ok(()))).await.unwrap();
        let begin = Instant::now();
        let error = write(|| Poll::Pending).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
        assert_eq!(begin.elapsed(), WRITE_TIMEOUT);
    }
}
