//! A persistent connection to the daemon, so that a node that is out of file descriptors can renew its addresses.
//!
//! A frame is a request number, a length, and an encoded [request](super::order) or response. Requests are executed in
//! order, and responses are sent as they become ready.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::net::unix::{ReadHalf, WriteHalf};
use tokio::sync::{mpsc, oneshot};

use super::order::MAX_BYTES;

/// The capacity of the write queue. Senders wait when it is full.
const QUEUE_CAPACITY: usize = 64;

/// An encoded request, and the channel for its encoded response.
pub(super) type Request = (Vec<u8>, oneshot::Sender<Vec<u8>>);

/// The node's end. Clones share it; the connection closes with the last one.
#[derive(Debug, Clone)]
pub(super) struct Session(mpsc::Sender<Request>);

/// Returns the path at which the daemon listens, given `addresses.socket`. The suffix is the version of the protocol.
pub(super) fn socket_path(socket: &Path) -> PathBuf {
    socket.with_added_extension("2")
}

impl Session {
    pub(super) fn start(mut stream: UnixStream) -> Self {
        let (session, mut requests) = mpsc::channel::<Request>(QUEUE_CAPACITY);
        tokio::spawn(async move {
            let (mut reader, mut writer) = stream.split();
            let pending = Mutex::new(HashMap::<u64, oneshot::Sender<Vec<u8>>>::new());
            let write = async {
                let mut number = 0;
                while let Some((request, reply)) = requests.recv().await {
                    // Skip a request that timed out in the queue.
                    if !reply.is_closed() {
                        number += 1;
                        pending.lock().insert(number, reply);
                        write_frame(&mut writer, number, &request).await?;
                    }
                }
                io::Result::Ok(())
            };
            let read = async {
                while let Ok((number, response)) = read_frame(&mut reader).await {
                    if let Some(reply) = pending.lock().remove(&number) {
                        let _ = reply.send(response);
                    }
                }
            };
            // When either half ends, dropping the reply channels wakes the waiting callers.
            tokio::select! {
                _ = write => {}
                () = read => {}
            }
        });
        Session(session)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    /// Sends a request and returns its response, or `None` if the session ends first.
    pub(super) async fn call(&self, request: Vec<u8>) -> Option<Vec<u8>> {
        let (reply, response) = oneshot::channel();
        self.0.send((request, reply)).await.ok()?;
        response.await.ok()
    }
}

/// The daemon's end: passes a connection's requests to `execute` in order, until it closes.
pub(super) async fn serve<F>(mut stream: UnixStream, execute: impl Fn(Request) -> F)
where
    F: Future<Output = ()>,
{
    let (mut reader, mut writer) = stream.split();
    let (response_tx, mut response_rx) = mpsc::channel::<(u64, Vec<u8>)>(QUEUE_CAPACITY);
    let read = async {
        while let Ok((number, request)) = read_frame(&mut reader).await {
            let (reply, response) = oneshot::channel();
            execute((request, reply)).await;
            let response_tx = response_tx.clone();
            tokio::spawn(async move {
                // A request that cannot be decoded gets an empty response.
                let _ = response_tx
                    .send((number, response.await.unwrap_or_default()))
                    .await;
            });
        }
    };
    let write = async {
        while let Some((number, response)) = response_rx.recv().await {
            write_frame(&mut writer, number, &response).await?;
        }
        io::Result::Ok(())
    };
    tokio::select! {
        () = read => {}
        _ = write => {}
    }
}

async fn write_frame(writer: &mut WriteHalf<'_>, number: u64, bytes: &[u8]) -> io::Result<()> {
    let length = bytes.len() as u64;
    let frame = [&number.to_be_bytes(), &length.to_be_bytes(), bytes].concat();
    writer.write_all(&frame).await
}

async fn read_frame(reader: &mut ReadHalf<'_>) -> io::Result<(u64, Vec<u8>)> {
    let number = reader.read_u64().await?;
    let length = reader.read_u64().await?;
    if length > MAX_BYTES {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut bytes = vec![0; length as usize];
    reader.read_exact(&mut bytes).await?;
    Ok((number, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_slow_request_blocks_no_other_and_gets_its_own_response() {
        let (client, server) = UnixStream::pair().unwrap();
        let (request_tx, mut request_rx) = mpsc::channel(QUEUE_CAPACITY);
        let daemon = tokio::spawn(serve(server, move |request| {
            let request_tx = request_tx.clone();
            async move { request_tx.send(request).await.unwrap() }
        }));
        let session = Session::start(client);
        let call = |request: &'static [u8]| {
            let session = session.clone();
            tokio::spawn(async move { session.call(request.to_vec()).await })
        };
        let probe = call(b"probe");
        let (_, slow) = request_rx.recv().await.unwrap();
        let hold = call(b"hold");
        let (request, quick) = request_rx.recv().await.unwrap();
        quick.send(request).unwrap();
        assert_eq!(hold.await.unwrap().unwrap(), b"hold");
        slow.send(b"nobody".to_vec()).unwrap();
        assert_eq!(probe.await.unwrap().unwrap(), b"nobody");

        daemon.abort();
        assert_eq!(call(b"hold").await.unwrap(), None);
    }
}
