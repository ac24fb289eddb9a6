//! Delivers the event stream to back ends.
//!
//! ```text
//!  credit ─► read up to 512 events ─► buffer ─► deliveries, limited by credit and output buffer
//!               ▲                        │
//!               └── the next page, while the last is sent
//! ```

use std::time::Duration;

use roost_actors::client::{EventFollower, EventPage, HubError};
use roost_edge::Refusal;
use roost_model::{Action, ErrorCode};
use tokio::sync::oneshot;

use super::attach::{events_path, find_group};
use super::devices::integer_property;
use super::sending::too_large;
use super::{Connection, Done, HIGH_WATER};
use crate::address::EventsNode;
use crate::engine::{Attaching, LinkId, Outgoing, SendError};
use crate::grants::LinkGrant;
use crate::link::Kind;
use crate::link::reader::{EVENTS_PER_READ, Reader};
use crate::message::{ReaderInfo, event, reader_info};
use crate::selector;
use crate::{entity, metrics};

/// How long a read waits for new events.
const POLL_TIMEOUT: Duration = Duration::from_secs(20);

impl Connection {
    pub(super) fn attach_reader(
        &mut self,
        node: &EventsNode,
        attaching: Attaching,
    ) -> Result<(), Refusal> {
        self.check_stream(&node.entity)?;
        let path = events_path(node);
        let owner_level = integer_property(&attaching, "com.microsoft:epoch");
        // A reader with an owner level (epoch) evicts other readers, so it needs the stronger permission.
        let action = if owner_level.is_some() {
            Action::ConsumeEvents
        } else {
            Action::ReadEvents
        };
        let grant = self.authorize_link(&path.each_ref().map(String::as_str), action)?;
        let group = find_group(self.edge.client(), &node.group)?;
        entity::check_partition(node.partition, self.edge.client().partition_count())?;
        let filter = attaching
            .source
            .as_ref()
            .and_then(|source| source.filter.as_ref());
        let from = selector::start(filter)
            .map_err(|invalid| Refusal::new(ErrorCode::ArgumentInvalid, invalid.to_string()))?;
        let wants_info = attaching
            .desired_capabilities
            .contains("com.microsoft:enable-receiver-runtime-metric");
        let hub = self.edge.client().clone();
        let partition = node.partition;
        let name = name_of(&attaching).to_owned();
        let (pending, withdrawn) = oneshot::channel();
        self.pending_readers.insert(attaching.link, pending);
        self.start_work(async move {
            let acquiring = async {
                // Resolve the start first, so that an invalid position evicts no other reader and `@latest` is fixed
                // before the link is accepted.
                let from = hub.resolve_start(partition, from).await?;
                let lease = hub
                    .acquire_lease(partition, &group, owner_level, &name)
                    .await?;
                let progress = hub.track_reader(&group, partition, from);
                let follower = hub.follower(partition, from, EVENTS_PER_READ);
                Ok(Reader::new(
                    partition, group, follower, wants_info, lease, progress,
                ))
            };
            tokio::select! {
                biased;
                // A withdrawn attach must not take the lease from the one that replaces it.
                _ = withdrawn => Done::Nothing,
                result = acquiring => Done::LeaseAcquired {
                    result: result.map(Box::new),
                    attaching: Box::new(attaching),
                    grant: Box::new(grant),
                },
            }
        });
        Ok(())
    }

    /// Accepts the link if the lease was granted, and refuses it otherwise.
    pub(super) fn on_lease_acquired(
        &mut self,
        attaching: Attaching,
        grant: LinkGrant,
        result: Result<Box<Reader>, HubError>,
    ) {
        self.pending_readers.remove(&attaching.link);
        let reader = match result {
            Ok(reader) => reader,
            Err(error) => return self.refuse(&attaching, &error.into()),
        };
        let id = attaching.link;
        let evicted = reader.lease.evicted();
        if self.accept(attaching, Kind::Events(reader), Some(grant)) {
            self.start_work(async move {
                match evicted.await {
                    Some(reason) => Done::Evicted { link: id, reason },
                    None => Done::Nothing,
                }
            });
            self.read(id);
        }
    }

    /// Resumes the readers that a full output buffer had paused.
    pub(super) fn pump_readers(&mut self) {
        if self.blocked_readers.is_empty() {
            return;
        }
        for id in std::mem::take(&mut self.blocked_readers) {
            self.pump(id);
        }
    }

    /// Sends a reader's buffered events, then reads the next page if credit remains.
    pub(super) fn pump(&mut self, id: LinkId) {
        let now = self.edge.now();
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        let Kind::Events(reader) = &mut link.kind else {
            return;
        };
        while let Some(stored) = reader.buffer.front() {
            if self.engine.buffered() + self.unwritten >= HIGH_WATER {
                // Resume when the output buffer has drained.
                self.blocked_readers.push(id);
                return;
            }
            let next = stored.sequence.next();
            let payload = match event(stored) {
                Ok(payload) => payload,
                Err(error) => {
                    let sequence = stored.sequence;
                    tracing::error!(partition = %reader.partition, %sequence, %error, "an event cannot be read");
                    let reason = Refusal::new(ErrorCode::ServerError, error.to_string());
                    return self.end_link(id, &reason);
                }
            };
            let head = reader.info.map(|info| {
                let retrieved_at = now;
                reader_info(ReaderInfo { info, retrieved_at })
            });
            let outgoing = Outgoing {
                head: head.unwrap_or_default(),
                // Applies unless the client has asked for unsettled deliveries. The Go client never settles an event,
                // and renews credit only for settled ones (go-amqp, `receiver.go`).
                settled: true,
                ..Outgoing::new(payload)
            };
            match self.engine.send(id, outgoing) {
                Ok(()) => metrics::delivered("events"),
                Err(SendError::NoCredit) => return,
                // Skipping the event would lose it silently.
                Err(SendError::TooLarge) => return self.detach(id, too_large()),
                Err(SendError::Gone) => {}
            }
            reader.buffer.pop_front();
            reader.progress.advance(next);
        }
        if self.engine.available(id) > 0 {
            self.read(id);
        }
    }

    /// Reads the next page, unless a read is in flight.
    fn read(&mut self, id: LinkId) {
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        let Kind::Events(reader) = &mut link.kind else {
            return;
        };
        let Some(mut follower) = reader.follower.take() else {
            return;
        };
        self.start_work(async move {
            let result = follower.next_page(POLL_TIMEOUT).await;
            Done::Page {
                link: id,
                follower,
                result,
            }
        });
    }

    pub(super) fn on_page(
        &mut self,
        id: LinkId,
        follower: Box<EventFollower>,
        result: Result<EventPage, HubError>,
    ) {
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        let Kind::Events(reader) = &mut link.kind else {
            return;
        };
        reader.follower = Some(follower);
        match result {
            Ok(page) => {
                if reader.wants_info {
                    reader.info = Some(page.info);
                }
                if reader.buffer.is_empty() {
                    reader.progress.advance(page.start());
                }
                reader.buffer.extend(page.events);
                self.pump(id);
            }
            Err(error) if error.is_transient() => self.read(id),
            Err(error) => self.end_link(id, &error.into()),
        }
    }

    /// Detaches a reader that lost its lease to another reader or to the reader limit.
    pub(super) fn on_evicted(&mut self, id: LinkId, reason: HubError) {
        if self.links.contains_key(&id) {
            let peer = &self.peer;
            tracing::info!(hub = self.hub_label(), %peer, "a reader has lost its lease: {reason}");
            self.end_link(id, &reason.into());
        }
    }
}

/// Returns the reader's name, which competing readers see in their errors.
fn name_of(attaching: &Attaching) -> &str {
    let properties = attaching.properties.as_ref();
    let receiver_name = properties.and_then(|all| all.get("com.microsoft:receiver-name"));
    let receiver_name = receiver_name.and_then(|name| name.as_text());
    receiver_name
        .filter(|name| !name.is_empty())
        .unwrap_or(&attaching.name)
}
