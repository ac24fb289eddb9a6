//! The streams that were requested through this node, with their tokens.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::device_stream::StreamId;
use roost_model::limits::STREAM_HANDSHAKE_SECONDS;
use roost_model::{DeviceId, NodeId, Timestamp};
use tokio::time::Instant;

use crate::wire::device_stream::{
    ClaimStream, Claimed, Slot, StreamCounts, StreamRecord, StreamToken,
};

const RATE_WINDOW: Duration = Duration::from_secs(1);

/// Tracks stream requests from their arrival until their tokens expire.
#[derive(Debug, Default)]
pub(crate) struct Rendezvous(Mutex<Requests>);

#[derive(Debug, Default)]
struct Requests {
    last_tick: u64,
    entries: BTreeMap<StreamId, Entry>,
    /// The requests of the last second, without those that a limit refused.
    recent: VecDeque<(Instant, StreamId)>,
}

#[derive(Debug)]
struct Entry {
    device: DeviceId,
    /// Set before the stream is offered to the device.
    issued: Option<Issued>,
    /// The node and slot at which the first end to connect waits for the second.
    host: Option<Slot>,
}

#[derive(Debug)]
struct Issued {
    record: StreamRecord,
    /// The token of each [`Side`](roost_model::device_stream::Side), and whether it was used.
    tokens: [(StreamToken, bool); 2],
}

impl Rendezvous {
    /// Records a request. Its id is the time in 64ths of a millisecond, followed by the low bits of the node's id.
    pub(crate) fn reserve(&self, device: DeviceId, node: NodeId, now: Timestamp) -> StreamId {
        let mut requests = self.0.lock();
        requests.last_tick = (requests.last_tick + 1).max(now.as_millis() << 6);
        let id = StreamId(requests.last_tick << 16 | node.0 & 0xffff);
        let entry = Entry {
            device,
            issued: None,
            host: None,
        };
        requests.entries.insert(id, entry);
        requests.recent.push_back((Instant::now(), id));
        id
    }

    /// Excludes a refused request from the rate limit.
    pub(crate) fn refund_rate(&self, id: StreamId) {
        self.0.lock().recent.retain(|(_, recent)| *recent != id);
    }

    /// Makes the tokens of the service and the device valid.
    pub(crate) fn issue(&self, record: StreamRecord, tokens: [StreamToken; 2]) {
        if let Some(entry) = self.0.lock().entries.get_mut(&record.summary.id) {
            let tokens = tokens.map(|token| (token, false));
            entry.issued = Some(Issued { record, tokens });
        }
    }

    pub(crate) fn remove(&self, id: StreamId) {
        self.0.lock().entries.remove(&id);
    }

    /// Counts earlier requests that no node hosts yet. Ignoring later ones lets the first of concurrent requests pass.
    pub(crate) fn count(&self, device: &DeviceId, before: StreamId) -> StreamCounts {
        let mut requests = self.0.lock();
        requests.recent.retain(|(at, _)| at.elapsed() < RATE_WINDOW);
        let mut counts = StreamCounts::default();
        for (_, id) in &requests.recent {
            counts.last_second += u32::from(*id < before);
        }
        let earlier = requests.entries.range(..before).map(|(_, entry)| entry);
        for entry in earlier.filter(|entry| entry.host.is_none()) {
            counts.open += 1;
            counts.of_device += u32::from(entry.device == *device);
        }
        counts
    }

    /// Redeems a token. The error says why it was refused.
    pub(crate) fn claim(&self, claim: &ClaimStream) -> Result<Claimed, String> {
        let id = claim.path.stream;
        let side = claim.path.side;
        let mut requests = self.0.lock();
        let Some(Entry {
            issued: Some(issued),
            host,
            ..
        }) = requests.entries.get_mut(&id)
        else {
            return Err(format!(
                "stream {id} is unknown, was rejected or has expired: its tokens are valid for \
                {STREAM_HANDSHAKE_SECONDS} seconds"
            ));
        };
        let (token, is_used) = &mut issued.tokens[side as usize];
        if !token.matches(&claim.token) {
            return Err(format!(
                "wrong token for the {} of stream {id}",
                side.name()
            ));
        }
        if std::mem::replace(is_used, true) {
            return Err("the token was already used: request a new stream".to_owned());
        }
        let first = *host;
        host.get_or_insert(claim.slot);
        Ok(Claimed {
            record: issued.record.clone(),
            host: first,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stream_counts_include_only_earlier_requests() {
        let rendezvous = Rendezvous::default();
        let now = Timestamp(1000);
        let [lamp, door]: [DeviceId; 2] = ["lamp", "door"].map(|id| id.parse().unwrap());
        let ids = [&lamp, &door, &lamp].map(|id| rendezvous.reserve(id.clone(), NodeId(1), now));
        let count = |id| {
            let counts = rendezvous.count(&lamp, id);
            (counts.open, counts.of_device, counts.last_second)
        };
        assert_eq!(ids.map(count), [(0, 0, 0), (1, 1, 1), (2, 1, 2)]);
        rendezvous.remove(ids[0]);
        assert_eq!(count(ids[2]), (1, 0, 2));
        rendezvous.refund_rate(ids[0]);
        assert_eq!(count(ids[2]), (1, 0, 1));
        tokio::time::advance(RATE_WINDOW).await;
        assert_eq!(count(ids[2]), (1, 0, 0));
    }
}
