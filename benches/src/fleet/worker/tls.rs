//! TLS over a socket that never blocks, for a task that reads and writes in one loop.

use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::bail;
use bytes::{Buf as _, BytesMut};
use rustls::{ClientConfig, ClientConnection};
use tokio::io::Interest;
use tokio::net::TcpStream;

/// Limits consecutive reads, so that other tasks can run.
const MAX_READS_PER_CALL: usize = 16;

#[derive(Debug)]
pub(super) struct TlsSocket {
    socket: Nonblocking,
    tls: ClientConnection,
}

#[derive(Debug)]
struct Nonblocking(TcpStream);

impl TlsSocket {
    /// Opens the TCP connection. The TLS handshake takes place in the first calls of `send` and `receive`.
    pub(super) async fn connect(
        address: SocketAddr,
        config: Arc<ClientConfig>,
    ) -> anyhow::Result<Self> {
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        Ok(Self {
            socket: Nonblocking(socket),
            tls: ClientConnection::new(config, address.ip().into())?,
        })
    }

    /// Waits until the socket is readable, or writable if output is pending.
    pub(super) async fn ready(&self) -> io::Result<()> {
        let interest = if self.tls.wants_write() {
            Interest::READABLE | Interest::WRITABLE
        } else {
            Interest::READABLE
        };
        self.socket.0.ready(interest).await.map(drop)
    }

    /// Writes as much of `output` as possible without blocking.
    pub(super) fn send(&mut self, output: &mut BytesMut) -> io::Result<()> {
        loop {
            output.advance(self.tls.writer().write(&output[..])?);
            if !self.tls.wants_write() {
                return Ok(());
            }
            match self.tls.write_tls(&mut self.socket) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                written => written?,
            };
        }
    }

    /// Appends received data to `input`. Reports EOF only when no data precedes it.
    pub(super) fn receive(&mut self, input: &mut BytesMut) -> anyhow::Result<()> {
        let before = input.len();
        for _ in 0..MAX_READS_PER_CALL {
            match self.tls.read_tls(&mut self.socket) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Ok(0) if input.len() > before => break,
                Ok(0) => bail!("the node has closed the connection"),
                read => read?,
            };
            let start = input.len();
            let count = self.tls.process_new_packets()?.plaintext_bytes_to_read();
            input.resize(start + count, 0);
            self.tls.reader().read_exact(&mut input[start..])?;
        }
        Ok(())
    }
}

impl Read for Nonblocking {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)
    }
}

impl Write for Nonblocking {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
