//! The device streams that this node hosts, because the first of their two ends connected to it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use roost_model::device_stream::{Side, StreamId, StreamSummary};
use tokio::sync::{oneshot, watch};

use super::pipe::StreamPipe;
use crate::wire::device_stream::StreamRecord;

#[derive(Debug, Default)]
pub(crate) struct HostedStreams {
    streams: Mutex<BTreeMap<StreamId, Arc<Hosted>>>,
    /// The first ends that are waiting for their second end, by slot number.
    waiting: Mutex<BTreeMap<u64, oneshot::Sender<SecondEnd>>>,
}

/// The stream state that is shared with handlers of other nodes' requests.
#[derive(Debug)]
pub(crate) struct Hosted {
    pub(crate) record: StreamRecord,
    /// The address of each [`Side`].
    peers: Mutex<[Option<String>; 2]>,
    /// The bytes that each [`Side`] has sent.
    sent: [AtomicU64; 2],
    pub(crate) cut: watch::Sender<Option<StreamCut>>,
}

/// The second end of a stream.
#[derive(Debug)]
pub(crate) struct SecondEnd {
    pub(crate) pipe: StreamPipe,
    pub(crate) peer: String,
}

/// Why the hub terminated a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamCut {
    /// A credential of one end is no longer valid, for this reason.
    Revoked(String),
    /// An operator has closed it.
    Closed,
}

impl HostedStreams {
    pub(crate) fn insert(&self, record: StreamRecord) -> Arc<Hosted> {
        let id = record.summary.id;
        let stream = Arc::new(Hosted {
            record,
            peers: Mutex::default(),
            sent: Default::default(),
            cut: watch::Sender::new(None),
        });
        self.streams.lock().insert(id, Arc::clone(&stream));
        stream
    }

    pub(crate) fn remove(&self, id: StreamId) {
        self.streams.lock().remove(&id);
    }

    pub(crate) fn get(&self, id: StreamId) -> Option<Arc<Hosted>> {
        self.streams.lock().get(&id).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Hosted>> {
        self.streams.lock().values().cloned().collect()
    }

    pub(crate) fn open_slot(&self, number: u64) -> oneshot::Receiver<SecondEnd> {
        let (sender, receiver) = oneshot::channel();
        self.waiting.lock().insert(number, sender);
        receiver
    }

    pub(crate) fn close_slot(&self, number: u64) {
        self.waiting.lock().remove(&number);
    }

    /// Passes the second end to the first. If the first has gone, the pipe is dropped, which the second detects.
    pub(crate) fn deliver_second_end(&self, number: u64, arrival: SecondEnd) {
        if let Some(slot) = self.waiting.lock().remove(&number) {
            let _ = slot.send(arrival);
        }
    }
}

impl Hosted {
    pub(crate) fn set_peer(&self, side: Side, peer: String) {
        self.peers.lock()[side as usize] = Some(peer);
    }

    pub(crate) fn count_bytes(&self, from: Side, bytes: u64) {
        self.sent[from as usize].fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn summary(&self) -> StreamSummary {
        let [service_peer, device_peer] = self.peers.lock().clone();
        let sent = |side: Side| self.sent[side as usize].load(Ordering::Relaxed);
        StreamSummary {
            service_peer,
            device_peer,
            bytes_to_device: sent(Side::Service),
            bytes_from_device: sent(Side::Device),
            ..self.record.summary.clone()
        }
    }

    /// Terminates the stream. Only the first reason is kept.
    pub(crate) fn cut(&self, reason: StreamCut) {
        self.cut.send_modify(|cut| {
            cut.get_or_insert(reason);
        });
    }
}
