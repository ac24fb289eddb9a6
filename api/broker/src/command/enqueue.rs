//! Queues a publish as a command for each device with a matching command template.

use std::sync::Arc;

use futures::future::BoxFuture;
use roost_actors::MessageDraft;
use roost_edge::{Edge, Refusal};
use roost_model::plain::Publish;
use roost_model::throttle::OperationClass;
use roost_model::{Acknowledge, DeviceId, ErrorCode, Identity, Level, Timestamp};

use super::command_targets;
use super::tag::Tag;
use crate::filter::{Filter, excerpt};
use crate::hub::Settings;
use crate::kept::StoredSession;
use crate::login::profile_of;
use crate::message::{COMMAND_PROPERTY, take_tags};
use crate::profile::Profile;

/// The result of [`enqueue_commands`].
#[derive(Debug, Default)]
pub(crate) struct Enqueued {
    /// The properties to add to the event.
    pub(crate) tags: Vec<(String, String)>,
    /// One error for each device whose command could not be queued. These errors do not fail the publish.
    pub(crate) refusals: Vec<Refusal>,
}

/// Adds a publish to the queue of each device with a matching command template. Boxed, so that the MQTT crate does
/// not compile it.
///
/// # Errors
/// 503001 without a leader.
pub(crate) fn enqueue_commands(
    edge: Edge,
    settings: Arc<Settings>,
    sender: Identity,
    publish: Publish,
) -> BoxFuture<'static, Result<Enqueued, Refusal>> {
    Box::pin(enqueue_for_all(edge, settings, sender, publish))
}

async fn enqueue_for_all(
    edge: Edge,
    settings: Arc<Settings>,
    sender: Identity,
    publish: Publish,
) -> Result<Enqueued, Refusal> {
    let mut candidates: Vec<_> = command_targets(&settings, &publish.topic).collect();
    candidates.sort_unstable();
    candidates.dedup();
    let mut enqueued = Enqueued::default();
    let tags = take_tags(&mut publish.clone());
    for (name, device) in candidates {
        let target = DeviceId::parse(device).map(Identity::device);
        let (Ok(target), Some(active)) = (target, settings.profiles.get(name)) else {
            continue;
        };
        let profile = &active.profile;
        if target == sender
            || profile.withholds(
                edge.client(),
                &target.device,
                &sender,
                &publish.topic,
                &tags,
            )
            || profile_of(edge.client(), &target.device).await?.as_deref() != Some(name)
        {
            continue;
        }
        match Box::pin(enqueue_for(&edge, profile, &target, &publish)).await {
            Ok(tag) => enqueued.tags.extend(tag.map(property)),
            Err(refusal) if refusal.is_transient() && !is_throttled(&refusal) => {
                return Err(refusal);
            }
            Err(refusal) => {
                let topic = excerpt(&publish.topic);
                let reason =
                    format!("cannot queue the message on {topic:?} for {target}: {refusal}");
                let refusal = Refusal::new(refusal.code(), reason);
                edge.note_undelivered(&target, &refusal);
                enqueued.refusals.push(refusal);
            }
        }
    }
    Ok(enqueued)
}

/// Queues the command for one device, if its session and profile call for that. Returns the tag to add to the event if
/// the device's session should read the command from the event log.
async fn enqueue_for<'a>(
    edge: &Edge,
    profile: &Profile,
    target: &'a Identity,
    publish: &Publish,
) -> Result<Option<Tag<'a>>, Refusal> {
    let stored = StoredSession::read(edge.client(), target).await?;
    let stored = stored.filter(|stored| stored.expires_at > edge.now());
    // A command that is not queued is tagged too, because the session may subscribe before the event is stored.
    let tag = stored
        .as_ref()
        .and_then(StoredSession::id)
        .map(|session| Tag {
            session,
            number: None,
            device: target.device.as_str(),
        });
    let Some(stored) = stored.filter(|stored| !stored.subscriptions.is_empty()) else {
        if profile.queues_without_session() {
            enqueue(edge, target, publish, None, true).await?;
            return Ok(None);
        }
        return Ok(tag);
    };
    let Some(qos) = granted_qos(&stored, &publish.topic) else {
        return Ok(tag);
    };
    let Some(mut tag) = tag else {
        enqueue(edge, target, publish, None, true).await?;
        return Ok(None);
    };
    let may_queue = stored.is_persistent() || profile.queues_without_session();
    if may_queue && (qos > 0 || profile.queues_qos0()) {
        // A node of release 0.7 can skip the commands of a backlog that have no copy.
        let needs_copy = !stored.is_connected() && edge.client().level() < Level::V0_8;
        match enqueue(edge, target, publish, Some(tag), needs_copy).await {
            Ok(sequence) => tag.number = Some(sequence),
            Err(refusal) if needs_copy => return Err(refusal),
            // The session still reads the command from the log.
            Err(_) => {}
        }
    }
    Ok(Some(tag))
}

/// Adds a copy of the publish to the device's queue and returns its sequence number. If the queue is full and
/// `needs_copy` is set, the copy is dead-lettered.
async fn enqueue(
    edge: &Edge,
    target: &Identity,
    publish: &Publish,
    tag: Option<Tag<'_>>,
    needs_copy: bool,
) -> Result<u64, Refusal> {
    let client = edge.client();
    client.pace(OperationClass::Message).await;
    let draft = |publish: Publish, expires_at: Option<Timestamp>| MessageDraft {
        content: publish.into_event(),
        acknowledge: Acknowledge::None,
        expires_at,
    };
    let mut copy = publish.clone();
    let number = Some(edge.now().0);
    copy.user_properties
        .extend(tag.map(|tag| property(Tag { number, ..tag })));
    let refusal = match client.enqueue(target, draft(copy, None)).await {
        Ok(enqueued) => return Ok(enqueued.sequence),
        Err(error) => Refusal::from(error),
    };
    if needs_copy && is_full(&refusal) {
        // An already expired message is dead-lettered even if the queue is full. If this fails too, the caller still
        // records the refusal.
        let _ = client
            .enqueue(target, draft(publish.clone(), Some(Timestamp(0))))
            .await;
    }
    Err(refusal)
}

fn granted_qos(stored: &StoredSession, topic: &str) -> Option<u8> {
    let matching = stored
        .subscriptions
        .iter()
        .filter(|kept| Filter::parse(&kept.filter).is_ok_and(|filter| filter.matches(topic)));
    matching.map(|kept| kept.options.qos).max()
}

fn property(tag: Tag<'_>) -> (String, String) {
    (COMMAND_PROPERTY.to_owned(), tag.to_string())
}

fn is_full(refusal: &Refusal) -> bool {
    refusal.code() == ErrorCode::DeviceMaximumQueueDepthExceeded
}

fn is_throttled(refusal: &Refusal) -> bool {
    matches!(
        refusal.code(),
        ErrorCode::ThrottlingException | ErrorCode::DeviceThrottlingLimitExceeded
    )
}
