//! Telemetry at the edge: encoded once, and queued on the link to the leader.

mod batch;

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use roost_model::codec;
use roost_model::document::MqttSettings;
use roost_model::kv::{Entry, Key, Keyspace};
use roost_model::plain::{self, Publish, Retained, RetainedLimits};
use roost_model::throttle::OperationClass;
use roost_model::{Event, Identity, Record, encode_record};
use tokio::sync::oneshot;

pub use self::batch::OpenBatch;
pub(crate) use self::batch::with_model_id;
use super::DeviceClient;
use crate::ask;
use crate::node::auth::stranger::conceal_identity;
use crate::node::link::{LinkHandle, LinkMessage, SendFailure, Submission};
use crate::node::session::EdgeSession;
use crate::node::throttle::Demand;
use crate::wire::credential::Credential;
use crate::wire::entries::ReadEntries;
use crate::wire::error::HubError;
use crate::wire::session::CloseReason;
use crate::wire::telemetry::SendEvents;
use crate::wire::trouble::TroubleKind;

/// How long an event may wait for the hub's rate limit.
const THROTTLE_TIMEOUT: Duration = Duration::from_secs(30);
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// Resolves when an event is durable on a majority.
pub type Receipt = oneshot::Receiver<Result<(), SendFailure>>;

/// How rate limits are applied to an event.
#[derive(Debug, Clone, Copy)]
enum Throttling {
    Wait,
    /// As `Wait`, but the wait for disk space has no timeout.
    WaitForSpace,
    Refuse,
    Admitted,
}

impl DeviceClient {
    /// Counts one event against the limits ahead of [`DeviceClient::send_admitted`].
    ///
    /// # Errors
    /// As [`DeviceClient::send`].
    pub async fn admit_event(&self, session: &EdgeSession) -> Result<(), SendFailure> {
        let admitted = self.context.throttle(demand(session), THROTTLE_TIMEOUT);
        admitted.await.map_err(SendFailure::Throttled)?;
        session
            .close_reason()
            .map(SendFailure::Closed)
            .map_or(Ok(()), Err)
    }

    /// Returns whether `publish`, plus `extra_bytes`, is within the device's limits on retained messages. Waits for the
    /// session's earlier events to be stored first. No space is reserved.
    ///
    /// # Errors
    /// 503001 if the partition has no leader.
    pub async fn can_retain(
        &self,
        session: &EdgeSession,
        publish: Publish,
        extra_bytes: usize,
    ) -> Result<bool, HubError> {
        tokio::time::timeout(SEND_TIMEOUT, session.wait_until_flushed())
            .await
            .map_err(|_| HubError::unavailable("earlier messages are not stored yet"))?;
        let device = &session.identity.device;
        let request = ReadEntries(vec![
            Key::new(Keyspace::RetainedUsage, device.as_str()),
            Key::of_device(Keyspace::RetainedTopic, device, publish.topic.as_bytes()),
            Key::new(Keyspace::Retained, publish.topic.as_str()),
        ]);
        let entries = ask::leader(&self.context, session.partition, request, SEND_TIMEOUT).await?;
        let mut entries = entries.into_iter();
        let used = decode(entries.next().flatten()).unwrap_or(RetainedLimits {
            topics: 0,
            bytes: 0,
        });
        let owns_topic = entries.next().flatten().is_some();
        let replaced = decode::<Retained>(entries.next().flatten().filter(|_| owns_topic))
            .map(|row| row.record.raw().len() as u64);
        let event = with_model_id(publish.into_event(), session.model_id.as_deref());
        let size = record(session, &event, 0).len() + extra_bytes;
        let settings: MqttSettings = self.context.section().unwrap_or_default();
        Ok(settings
            .retained_limits()
            .admits(used, replaced, size as u64))
    }

    /// Like [`DeviceClient::send`], for an event that [`DeviceClient::admit_event`] has counted.
    ///
    /// # Errors
    /// Fails if the session is closed.
    pub async fn send_admitted(
        &self,
        session: &Arc<EdgeSession>,
        event: Event,
    ) -> Result<Receipt, SendFailure> {
        self.queue_event(session, event, Throttling::Admitted, false)
            .await
    }

    /// Queues an event after the session's earlier ones. Waits for queue capacity and the device and hub rate limits.
    ///
    /// # Errors
    /// Fails if the session is closed, or the wait for a rate limit timed out.
    pub async fn send(
        &self,
        session: &Arc<EdgeSession>,
        event: Event,
    ) -> Result<Receipt, SendFailure> {
        self.queue_event(session, event, Throttling::Wait, false)
            .await
    }

    /// Like [`DeviceClient::send`], but waits for disk space as long as the session lasts.
    ///
    /// # Errors
    /// As [`DeviceClient::send`].
    pub async fn send_or_hold(
        &self,
        session: &Arc<EdgeSession>,
        event: Event,
    ) -> Result<Receipt, SendFailure> {
        self.queue_event(session, event, Throttling::WaitForSpace, false)
            .await
    }

    /// Like [`DeviceClient::send`], for a gateway's notice about the session's device. It does not count as the
    /// device's last message. `is_admitted` tells that [`DeviceClient::admit_event`] has counted it.
    ///
    /// # Errors
    /// As [`DeviceClient::send`].
    pub async fn send_notice(
        &self,
        session: &Arc<EdgeSession>,
        event: Event,
        is_admitted: bool,
    ) -> Result<Receipt, SendFailure> {
        let throttling = if is_admitted {
            Throttling::Admitted
        } else {
            Throttling::Wait
        };
        self.queue_event(session, event, throttling, true).await
    }

    /// Like [`DeviceClient::send`], but fails immediately if a rate limit is exceeded.
    ///
    /// # Errors
    /// As [`DeviceClient::send`].
    pub async fn try_send(
        &self,
        session: &Arc<EdgeSession>,
        event: Event,
    ) -> Result<Receipt, SendFailure> {
        self.queue_event(session, event, Throttling::Refuse, false)
            .await
    }

    /// Starts a batch of events that follow the session's earlier ones, and returns it with the receipt that they share.
    ///
    /// Returns `None` if [`DeviceClient::send`] might wait or fail: the hub has rate limits or full disks, an earlier event is
    /// waiting, the queue is full, or the session is closed.
    pub fn open_batch<'a>(
        &self,
        session: &'a Arc<EdgeSession>,
    ) -> Option<(OpenBatch<'a>, Receipt)> {
        if self.context.may_delay_events() {
            return None;
        }
        OpenBatch::new(
            session,
            LinkHandle::of(&self.context, session.partition).queue,
        )
    }

    async fn queue_event(
        &self,
        session: &Arc<EdgeSession>,
        event: Event,
        throttling: Throttling,
        is_notice: bool,
    ) -> Result<Receipt, SendFailure> {
        let event = with_model_id(event, session.model_id.as_deref());
        let link = LinkHandle::of(&self.context, session.partition);
        // Held until the record is queued, so that events are stored in the order of calls.
        let mut sequence = session.sequence.lock().await;
        if let Some(reason) = session.close_reason() {
            return Err(SendFailure::Closed(reason));
        }
        let demand = demand(session);
        if matches!(throttling, Throttling::WaitForSpace)
            && self.context.check_space(&demand).is_err()
        {
            tokio::select! {
                biased;
                reason = Box::pin(session.closed()) => return Err(SendFailure::Closed(reason)),
                () = Box::pin(self.context.hub.wait_for_space()) => {}
            }
        }
        let admitted = match throttling {
            Throttling::Admitted => Ok(()),
            // Boxed, so that the future of a send without limits stays small.
            Throttling::Wait | Throttling::WaitForSpace if self.context.may_delay_events() => {
                Box::pin(self.context.throttle(demand, THROTTLE_TIMEOUT)).await
            }
            _ => self.context.try_throttle(demand),
        };
        admitted.map_err(SendFailure::Throttled)?;
        let permit = link
            .reserve()
            .await
            .ok_or(SendFailure::Closed(CloseReason::Shutdown))?;
        *sequence += 1;
        let (done, receipt) = oneshot::channel();
        let mut record = record(session, &event, *sequence);
        if is_notice {
            Record::flag_as_notice(&mut record);
        }
        permit.send(LinkMessage::Append(Submission {
            session: session.track_record(),
            record: record.freeze(),
            count: 1,
            done,
        }));
        Ok(receipt)
    }

    /// Atomically stores the events of a device that has no session.
    ///
    /// # Errors
    /// As [`DeviceClient::attach`].
    pub async fn send_once(
        &self,
        identity: &Identity,
        credential: Credential,
        events: &[Event],
    ) -> Result<(), HubError> {
        let partition = self.context.try_partition_of(identity)?;
        let events = events.to_vec();
        let request = SendEvents {
            identity: identity.clone(),
            credential: credential.clone(),
            events,
        };
        let response = ask::leader(&self.context, partition, request, SEND_TIMEOUT).await;
        let refused = |error| {
            self.refused(identity, TroubleKind::MessageRefused, &error);
            conceal_identity(&self.context, identity, &credential, error)
        };
        response.map_err(refused)
    }
}

/// Decodes an entry. A corrupt entry yields `None`, and is reported when the partition applies the event.
fn decode<T: bincode::Decode<()>>(entry: Option<Entry>) -> Option<T> {
    let (_, value) = codec::decode(plain::VERSION, &entry?.value).ok()?;
    Some(value)
}

fn demand(session: &EdgeSession) -> Demand<'_> {
    Demand {
        class: OperationClass::Telemetry,
        count: 1,
        identity: Some(&session.identity),
        device: Some(&session.telemetry_rate),
    }
}

fn record(session: &EdgeSession, event: &Event, sequence: u64) -> BytesMut {
    let mut out = BytesMut::new();
    encode_record(&mut out, &batch::origin(session, sequence), event);
    out
}
