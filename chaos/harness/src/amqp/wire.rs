use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use bytes::{BufMut, Bytes, BytesMut};
use roost_amqp::codec::{Decode, Encode};
use rustls::{ClientConfig, ClientConnection, StreamOwned};

/// The AMQP protocol header (AMQP 1.0, section 2.2).
pub const AMQP_HEADER: [u8; 8] = *b"AMQP\x00\x01\x00\x00";
/// The SASL protocol header (AMQP 1.0, section 5.3.2).
pub const SASL_HEADER: [u8; 8] = *b"AMQP\x03\x01\x00\x00";

/// The size in bytes of both a frame header and a protocol header.
const HEADER: usize = 8;

const READ_BYTES: usize = 64 * 1024;
/// The maximum accepted frame size, which is far larger than any frame that a node sends.
const MAX_FRAME: usize = 16 * 1024 * 1024;

/// A blocking TLS connection to a node's AMQP port that can send arbitrary bytes.
#[derive(Debug)]
pub struct Wire {
    stream: StreamOwned<ClientConnection, TcpStream>,
    input: BytesMut,
    output: BytesMut,
    has_close_notify: bool,
}

/// A protocol header or frame received from a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Heard {
    /// A protocol header.
    Header([u8; HEADER]),
    /// A frame of the SASL layer.
    Sasl(Bytes),
    /// A non-empty AMQP frame.
    Frame {
        /// The session's channel number.
        channel: u16,
        /// Performative and payload.
        body: Bytes,
    },
}

impl Heard {
    /// Decodes a SASL frame as `T`.
    pub fn sasl<T: Decode>(&self) -> Option<T> {
        match self {
            Self::Sasl(body) => T::from_bytes(body).ok(),
            _ => None,
        }
    }
}

impl Wire {
    /// Connects, with `timeout` as the I/O timeout.
    ///
    /// # Errors
    /// The connection attempt fails.
    pub fn connect(
        address: SocketAddr,
        tls: Arc<ClientConfig>,
        timeout: Duration,
    ) -> anyhow::Result<Self> {
        let socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        let tls = ClientConnection::new(tls, address.ip().into())?;
        let wire = Self {
            stream: StreamOwned::new(tls, socket),
            input: BytesMut::new(),
            output: BytesMut::new(),
            has_close_notify: false,
        };
        wire.set_timeout(timeout)?;
        Ok(wire)
    }

    /// Sets the I/O timeout.
    ///
    /// # Errors
    /// The socket is gone.
    pub fn set_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.stream.sock.set_read_timeout(Some(timeout))?;
        self.stream.sock.set_write_timeout(Some(timeout))
    }

    /// Appends bytes to the send buffer.
    pub fn queue(&mut self, bytes: &[u8]) {
        self.output.put_slice(bytes);
    }

    /// Appends a frame to the send buffer.
    pub fn queue_frame(&mut self, channel: u16, body: &impl Encode, payload: &[u8]) {
        put_frame(&mut self.output, 0, channel, |out| {
            body.encode(out);
            out.put_slice(payload);
        });
    }

    /// Appends a SASL frame to the send buffer.
    pub fn queue_sasl(&mut self, body: &impl Encode) {
        put_frame(&mut self.output, 1, 0, |out| body.encode(out));
    }

    /// Returns the number of bytes in the send buffer.
    pub fn queued(&self) -> usize {
        self.output.len()
    }

    /// Flushes the send buffer.
    ///
    /// # Errors
    /// The node has closed the connection, or does not read.
    pub fn flush(&mut self) -> io::Result<()> {
        let output = std::mem::take(&mut self.output);
        self.stream.write_all(&output)?;
        self.stream.flush()
    }

    /// Returns the next header or frame, or `None` at EOF. Skips heartbeats.
    ///
    /// # Errors
    /// The read times out, or the data is not AMQP.
    pub fn receive(&mut self) -> anyhow::Result<Option<Heard>> {
        loop {
            while let Some(received) = self.parse()? {
                if !matches!(&received, Heard::Frame { body, .. } if body.is_empty()) {
                    return Ok(Some(received));
                }
            }
            if !self.read()? {
                return Ok(None);
            }
        }
    }

    /// Returns whether the node has ended TLS with `close_notify`.
    pub fn has_close_notify(&self) -> bool {
        self.has_close_notify
    }

    /// Decodes the next header or frame if it has arrived completely. Does not wait for more input.
    fn parse(&mut self) -> anyhow::Result<Option<Heard>> {
        let Some(header) = self.input.first_chunk::<HEADER>().copied() else {
            return Ok(None);
        };
        if header.starts_with(b"AMQP") {
            let _ = self.input.split_to(HEADER);
            return Ok(Some(Heard::Header(header)));
        }
        let [s0, s1, s2, s3, offset, kind, c0, c1] = header;
        let size = u32::from_be_bytes([s0, s1, s2, s3]) as usize;
        let offset = usize::from(offset) * 4;
        let is_valid = (HEADER..=size).contains(&offset) && size <= MAX_FRAME && kind < 2;
        ensure!(is_valid, "invalid frame header: {header:x?}");
        if self.input.len() < size {
            return Ok(None);
        }
        let body = self.input.split_to(size).freeze().slice(offset..);
        Ok(Some(match kind {
            1 => Heard::Sasl(body),
            _ => Heard::Frame {
                channel: u16::from_be_bytes([c0, c1]),
                body,
            },
        }))
    }

    /// Blocks until data arrives. Returns `false` at EOF.
    fn read(&mut self) -> io::Result<bool> {
        let start = self.input.len();
        self.input.resize(start + READ_BYTES, 0);
        let read = self.stream.read(&mut self.input[start..]);
        self.input.truncate(start + *read.as_ref().unwrap_or(&0));
        match read {
            Ok(count) => {
                self.has_close_notify = count == 0;
                Ok(count > 0)
            }
            // A closed connection can surface as several kinds of error.
            Err(error) => match error.kind() {
                ErrorKind::UnexpectedEof
                | ErrorKind::ConnectionReset
                | ErrorKind::ConnectionAborted
                | ErrorKind::BrokenPipe => Ok(false),
                _ => Err(error),
            },
        }
    }
}

/// Appends a frame with the correct length prefix.
fn put_frame(out: &mut BytesMut, kind: u8, channel: u16, write: impl FnOnce(&mut BytesMut)) {
    let start = out.len();
    out.put_slice(&[0, 0, 0, 0, 2, kind]);
    out.put_u16(channel);
    write(out);
    let size = u32::try_from(out.len() - start).unwrap_or(u32::MAX);
    out[start..start + 4].copy_from_slice(&size.to_be_bytes());
}
