//! The leader's end of an edge's append stream.
//!
//! Frames go directly to the partition's proposer, in order and without passing through an actor: the session is
//! already granted, and the log checks every record against it.

use std::sync::Arc;

use bytes::BytesMut;
use roost_cluster::rpc::{Stream, StreamReceiver, StreamSender};
use roost_cluster::{Exceptions, ProposeError, Role};
use roost_model::throttle::OperationClass;
use roost_model::{
    ConnectionEpoch, ErrorCode, Gcra, Identity, MessageSource, Origin, encode_record,
};
use roost_partition::{AppendEvents, AppendRejection};
use tokio::sync::{mpsc, oneshot};

use super::Leadership;
use super::admission::admit_to_endpoint;
use super::device::{Device, ServeAtDevice};
use crate::node::throttle::Demand;
use crate::wire::error::{HubError, Refused};
use crate::wire::reply::ReplyPort;
use crate::wire::request::Answer;
use crate::wire::telemetry::{AppendAnswer, SendEvents, append_frame_from};

/// Frames that may wait for their commit on one stream; beyond it the stream is not read.
const IN_FLIGHT: usize = 64;

type Pending = oneshot::Receiver<Result<Exceptions, ProposeError>>;

/// Serves one stream until it ends or the leadership does.
pub(crate) async fn serve_append_stream(leadership: Option<Leadership>, stream: Stream) {
    let (mut sender, receiver) = stream.split();
    let Some(leadership) = leadership else {
        // This makes the edge look up the leader again. A send error means that the edge has gone.
        let _ = sender.send(AppendAnswer::Stop.encode()).await;
        return;
    };
    let (queue, pending) = mpsc::channel(IN_FLIGHT);
    let answering = answer_frames(sender, pending);
    let taking = propose_frames(leadership, receiver, queue);
    tokio::join!(answering, taking);
}

async fn propose_frames(
    leadership: Leadership,
    mut receiver: StreamReceiver,
    queue: mpsc::Sender<Pending>,
) {
    let mut role = leadership.handle.role();
    let led = Role::Leader {
        term: leadership.term,
    };
    loop {
        // An idle edge, too, must learn that the term is over, so that it confirms its sessions
        // again.
        let frame = tokio::select! {
            frame = receiver.recv() => frame,
            _ = role.wait_for(|role| *role != led) => return,
        };
        let Ok(Some(frame)) = frame else { return };
        let Some((count, records)) = append_frame_from(frame) else {
            tracing::error!(partition = %leadership.partition(), "a malformed append frame");
            return;
        };
        let append = AppendEvents { count, records };
        let Ok(pending) = leadership.handle.append(leadership.term, append).await else {
            return;
        };
        if queue.send(pending).await.is_err() {
            return;
        }
    }
}

/// Responds to frames in order. The first failed proposal ends the stream.
async fn answer_frames(mut sender: StreamSender, mut pending: mpsc::Receiver<Pending>) {
    while let Some(next) = pending.recv().await {
        let answer = match next.await {
            Ok(Ok(exceptions)) => AppendAnswer::Taken(exceptions),
            _ => AppendAnswer::Stop,
        };
        let stop = answer == AppendAnswer::Stop;
        if sender.send(answer.encode()).await.is_err() || stop {
            return;
        }
    }
    let _ = sender.send(AppendAnswer::Stop.encode()).await;
}

impl ServeAtDevice for SendEvents {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn serve(self, device: &mut Device, reply: ReplyPort<Self::Answer>) {
        let rate = Arc::clone(&device.telemetry_rate);
        device.answer_with(reply, store_events(device.leadership.clone(), self, rate));
    }
}

async fn store_events(
    leadership: Leadership,
    request: SendEvents,
    rate: Arc<Gcra>,
) -> Answer<SendEvents> {
    let SendEvents {
        identity,
        credential,
        events,
    } = request;
    let (record, proof) = admit_to_endpoint(&leadership, &identity, &credential).await?;
    let origin = Origin {
        identity: &identity,
        generation: record.generation,
        auth: proof.method,
        source: MessageSource::Telemetry,
        epoch: ConnectionEpoch(0),
        sequence: 0,
    };
    let count = events.len() as u32;
    let demand = Demand {
        class: OperationClass::Telemetry,
        count,
        identity: Some(&identity),
        device: Some(&rate),
    };
    leadership
        .context
        .try_throttle(demand)
        .map_err(HubError::from)?;
    let mut records = BytesMut::new();
    for event in events {
        encode_record(&mut records, &origin, &event);
    }
    let append = AppendEvents {
        count,
        records: records.freeze(),
    };
    let stored = leadership.handle.append(leadership.term, append).await?;
    let exceptions = stored.await.map_err(|_| Refused::Unknown)??;
    match exceptions.first() {
        None => Ok(()),
        Some((_, AppendRejection::Disabled)) => Err(Refused::rejected(
            ErrorCode::DeviceDisabled,
            "the device was disabled",
        )),
        Some(_) => Err(Refused::rejected(
            ErrorCode::DeviceNotFound,
            "the device was deleted",
        )),
    }
}
