//! Handles PUBLISH packets from a client.

use std::num::NonZeroU16;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::FutureExt as _;
use roost_actors::HubClient;
use roost_edge::{Refusal, Session};
use roost_model::ErrorCode;
use roost_model::plain::{Publish, PublishDigest};
use tokio::task::JoinHandle;

use super::Connection;
use super::receipts::Attempt;
use crate::command::{command_targets, enqueue_commands};
use crate::filter::{check_topic, excerpt};
use crate::hub::Settings;
use crate::message::{COMMAND_PROPERTY, take_tags};
use crate::task;

/// Maximum number of bytes that a command's tag adds to a record, excluding the device id: the property name, two
/// numbers and their framing.
const TAG_BYTES: usize = COMMAND_PROPERTY.len() + 48;

/// Resolves when a publish is durable and has been merged into the twins that its topic maps to.
#[derive(Debug)]
pub struct Receipt {
    /// Resolves when the event is durable. `None` if the message was stored before.
    stored: Option<roost_edge::Receipt>,
    reports: Vec<JoinHandle<()>>,
    /// The topic of a retained message, which the log can still refuse.
    retained_topic: Option<Box<str>>,
}

impl Connection {
    /// Queues a publish after the earlier ones. Waits while the hub's queue is full.
    ///
    /// With QoS 2, the packet identifier [is unreleased](Self::is_unreleased) until [`Self::release`] or, after a
    /// refusal, [`Self::forget_unreleased`]. A publish with an unreleased identifier
    /// [is a duplicate](Receipt::is_duplicate), unless it has no DUP flag and its topic or payload differs. The
    /// receipt of an earlier publish with that identifier must have resolved.
    ///
    /// # Errors
    /// 400004 for an invalid topic, 401002 for a topic that the profile does not allow, 413001 for a message that is
    /// too large, 403002 and 429001 past a limit; the close reason if the session has ended.
    pub async fn publish(
        &mut self,
        mut publish: Publish,
        packet_id: Option<NonZeroU16>,
        has_dup: bool,
    ) -> Result<Receipt, Refusal> {
        let attempt = packet_id.filter(|_| publish.qos == 2).map(|id| Attempt {
            id,
            digest: PublishDigest::of(&publish),
            has_dup,
        });
        if let Some(attempt) = attempt
            && self.is_repeated(attempt, &publish)?
        {
            return Ok(Receipt {
                stored: None,
                reports: Vec::new(),
                retained_topic: None,
            });
        }
        take_tags(&mut publish);
        let settings = self.hub.settings();
        self.check_profile()?;
        check_topic_name(&publish.topic, &settings)?;
        self.rights.check_publish(&publish.topic)?;
        self.profile.tag_reply(self.hub.edge.client(), &mut publish);
        let topic: Box<str> = excerpt(&publish.topic).into();
        let retain = publish.retain;
        let queued = self.queue(publish, attempt, &settings).await;
        let (stored, reports) = queued.map_err(|refusal| with_topic(&topic, &refusal))?;
        Ok(Receipt {
            stored,
            reports,
            retained_topic: retain.then_some(topic),
        })
    }

    async fn queue(
        &mut self,
        mut publish: Publish,
        attempt: Option<Attempt>,
        settings: &Arc<Settings>,
    ) -> Result<(Option<roost_edge::Receipt>, Vec<JoinHandle<()>>), Refusal> {
        let profile = Arc::clone(&self.profile);
        let session = Arc::clone(&self.session);
        let device = &session.identity().device;
        let child = profile.child_of(device, &publish.topic);
        let sender = match child {
            Some(child) => Box::pin(self.child_session(child)).await?,
            None => None,
        };
        let is_notice = sender.is_some()
            && child.is_some_and(|child| profile.is_notice(device, child, &publish.topic));
        if let (Some(attempt), Some(child)) = (attempt, &sender) {
            Box::pin(self.load_child_receipts(&child.identity().device)).await?;
            if self.is_repeated(attempt, &publish)? {
                return Ok((None, Vec::new()));
            }
        }
        let sender = sender.as_ref().unwrap_or(&session);
        let is_command =
            publish.qos > 0 && command_targets(settings, &publish.topic).next().is_some();
        if is_command {
            // A publish that is refused must not leave a command in a queue.
            let edge = &self.hub.edge;
            Box::pin(admit_command(edge.client(), sender, &publish, settings)).await?;
            let from = sender.identity().clone();
            let enqueued =
                enqueue_commands(edge.clone(), Arc::clone(settings), from, publish.clone());
            let enqueued = task::run(edge.client(), enqueued).await?;
            for refusal in &enqueued.refusals {
                self.note_refused_message(refusal);
            }
            publish.user_properties.extend(enqueued.tags);
        }
        let is_mapped = self.methods.expects_response_on(&publish.topic)
            || profile
                .reported
                .iter()
                .any(|reported| reported.topic.capture(&publish.topic).is_some());
        let mapped = is_mapped.then(|| publish.clone());
        let mut event = if is_notice {
            publish.into_notice()
        } else {
            publish.into_event()
        };
        if let Some(attempt) = attempt {
            self.track_unreleased(attempt, sender.identity(), &mut event);
        }
        let stored = Some(if is_notice {
            sender.send_notice(event, is_command).await?
        } else if is_command {
            sender.send_admitted(event).await?
        } else {
            sender.send(event).await?
        });
        let Some(publish) = mapped else {
            return Ok((stored, Vec::new()));
        };
        self.methods.complete(&publish);
        Ok((stored, Box::pin(self.update_reported(&publish)).await))
    }

    /// Checks that the session has not ended.
    ///
    /// # Errors
    /// As [`Self::wait`].
    pub fn check(&self) -> Result<(), Refusal> {
        match self.session.closed().now_or_never() {
            Some(reason) => Err(reason.into()),
            None => self.check_profile(),
        }
    }

    fn check_profile(&self) -> Result<(), Refusal> {
        if self.revoked.is_cancelled() {
            Err(profile_changed())
        } else {
            Ok(())
        }
    }
}

/// Checks the event limits in advance, so that a publish is not refused after its command has been queued.
async fn admit_command(
    client: &HubClient,
    sender: &Arc<Session>,
    publish: &Publish,
    settings: &Settings,
) -> Result<(), Refusal> {
    if publish.retain {
        let tag_bytes: usize = command_targets(settings, &publish.topic)
            .map(|(_, device)| TAG_BYTES + device.len())
            .sum();
        let sender = Arc::clone(sender);
        let publish = publish.clone();
        let check = Box::pin(async move { sender.check_retained(publish, tag_bytes).await });
        task::run(client, check).await?;
    }
    sender.admit(&publish.clone().into_event()).await
}

pub(super) fn profile_changed() -> Refusal {
    let reason = "its profile or the setting mqtt.plaintext has changed";
    Refusal::new(ErrorCode::IotHubUnauthorized, reason)
}

pub(super) fn check_topic_name(topic: &str, settings: &Settings) -> Result<(), Refusal> {
    check_topic(topic).map_err(|error| {
        let reason = format!("invalid topic {:?}: {error}", excerpt(topic));
        Refusal::new(ErrorCode::ArgumentInvalid, reason)
    })?;
    check_length(topic, settings)
}

pub(super) fn check_length(topic: &str, settings: &Settings) -> Result<(), Refusal> {
    let bytes = topic.len();
    let limit = settings.mqtt.max_topic_bytes;
    if bytes <= limit as usize {
        return Ok(());
    }
    let reason = format!(
        "the topic {:?} has {bytes} bytes; at most {limit} are allowed (mqtt.max_topic_bytes)",
        excerpt(topic)
    );
    Err(Refusal::new(ErrorCode::IotHubQuotaExceeded, reason))
}

fn with_topic(topic: &str, refusal: &Refusal) -> Refusal {
    Refusal::new(
        refusal.code(),
        format!("cannot publish to {topic:?}: {refusal}"),
    )
}

impl Receipt {
    /// Returns whether the publish repeats one that is already stored.
    pub fn is_duplicate(&self) -> bool {
        self.stored.is_none()
    }
}

impl Future for Receipt {
    type Output = Result<(), Refusal>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        while let Some(report) = self.reports.last_mut() {
            // A failed twin update logs its own error and does not undo the event.
            let _ = ready!(Pin::new(report).poll(context));
            self.reports.pop();
        }
        let stored = match &mut self.stored {
            Some(stored) => ready!(Pin::new(stored).poll(context)),
            None => Ok(()),
        };
        Poll::Ready(stored.map_err(|refusal| match &self.retained_topic {
            Some(topic) => with_topic(topic, &refusal),
            None => refusal,
        }))
    }
}
