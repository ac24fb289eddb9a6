//! The reader and writer tasks of a connection.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::mpsc;

use super::Message;
use super::ack::AckKind;
use super::codec::encode::Version;
use super::codec::{self, DecodeError, Packet};
use super::error::Ended;
use super::link::{Link, WriterStep};
use super::options::ConnectOptions;

/// The number of bytes to reserve in the buffer before each read.
const READ_SIZE: usize = 4096;

pub(super) fn spawn<S>(
    stream: S,
    buffer: BytesMut,
    link: Arc<Link>,
    messages: mpsc::Sender<Message>,
    options: &ConnectOptions,
) where
    S: AsyncRead + AsyncWrite + Send + 'static,
{
    let (read, write) = tokio::io::split(stream);
    let reader = Reader {
        stream: read,
        buffer,
        link: Arc::clone(&link),
        messages,
        max: options.max_packet,
    };
    tokio::spawn(reader.run());
    let keep_alive = Duration::from_secs(options.keep_alive.into());
    tokio::spawn(
        Writer {
            stream: write,
            link,
            keep_alive,
        }
        .run(),
    );
}

struct Reader<S> {
    stream: ReadHalf<S>,
    buffer: BytesMut,
    link: Arc<Link>,
    messages: mpsc::Sender<Message>,
    max: usize,
}

impl<S: AsyncRead + Send> Reader<S> {
    async fn run(mut self) {
        let link = Arc::clone(&self.link);
        let reason = tokio::select! {
            reason = self.read_all() => reason,
            reason = link.ended() => reason,
        };
        link.end(reason);
    }

    async fn read_all(&mut self) -> Ended {
        loop {
            match codec::decode(&mut self.buffer, Version::Three, self.max) {
                Ok(Some(packet)) => {
                    if let Err(reason) = self.handle(packet).await {
                        return reason;
                    }
                }
                Ok(None) => match self.read().await {
                    Ok(0) => return Ended::ClosedByBroker,
                    Ok(_) => {}
                    Err(error) => return Ended::Io(Arc::new(error)),
                },
                Err(error) => return Ended::Protocol(error),
            }
        }
    }

    async fn read(&mut self) -> std::io::Result<usize> {
        self.buffer.reserve(READ_SIZE);
        self.stream.read_buf(&mut self.buffer).await
    }

    async fn handle(&mut self, packet: Packet) -> Result<(), Ended> {
        let is_expected = match packet {
            Packet::PubAck { id, .. } => self.link.complete(id, AckKind::Publish),
            Packet::SubAck { id, codes } => self.link.complete(id, AckKind::Subscribe(codes)),
            Packet::UnsubAck(id) => self.link.complete(id, AckKind::Unsubscribe),
            Packet::PingResp => {
                self.link.pong();
                true
            }
            Packet::Publish(message, id) => {
                self.deliver(message, id).await;
                true
            }
            Packet::ConnAck { .. } | Packet::Disconnect { .. } => false,
        };
        if is_expected {
            Ok(())
        } else {
            Err(Ended::Protocol(DecodeError::Unexpected))
        }
    }

    async fn deliver(&mut self, message: Message, id: Option<u16>) {
        // The receiver is dropped only with the last handle, which also ends the link.
        let _ = self.messages.send(message).await;
        if let Some(id) = id {
            self.link.acknowledge(id);
        }
    }
}

struct Writer<S> {
    stream: WriteHalf<S>,
    link: Arc<Link>,
    keep_alive: Duration,
}

impl<S: AsyncWrite + Send> Writer<S> {
    async fn run(mut self) {
        let link = Arc::clone(&self.link);
        let reason = tokio::select! {
            reason = self.write_all() => reason,
            reason = link.ended() => reason,
        };
        link.end(reason);
        let _ = self.stream.shutdown().await;
    }

    async fn write_all(&mut self) -> Ended {
        loop {
            match self.link.next_work() {
                WriterStep::Write(bytes) => {
                    if let Err(error) = self.write(&bytes).await {
                        return Ended::Io(Arc::new(error));
                    }
                }
                WriterStep::Finish => return Ended::Disconnected,
                WriterStep::Wait => tokio::select! {
                    () = self.link.wait_for_work() => {}
                    () = wait_for_keep_alive(self.keep_alive) => {
                        if !self.link.ping() {
                            return Ended::NoPing;
                        }
                    }
                },
            }
        }
    }

    async fn write(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.stream.write_all(bytes).await?;
        self.stream.flush().await
    }
}

async fn wait_for_keep_alive(keep_alive: Duration) {
    if keep_alive.is_zero() {
        pending::<()>().await;
    }
    tokio::time::sleep(keep_alive).await;
}
