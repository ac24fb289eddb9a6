//! Commands: messages with a topic in a device's cloud-to-device queue.

use std::collections::VecDeque;
use std::sync::Arc;

use roost_actors::{HubClient, MessageDraft};
use roost_edge::{ReceivedMessage, Refusal};
use roost_model::plain::{Publish, TOPIC_PROPERTY};
use roost_model::{Acknowledge, DeviceId, ErrorCode, Event, Identity, LockToken, Timestamp};

use crate::filter::{check_topic, excerpt};
use crate::hub::Settings;
use crate::message::to_publish;
use crate::profile::{Rights, get_profile};

/// The number of locks to remember for deduplication, because a new leader resends in-flight messages.
const REMEMBERED_LOCKS: usize = 128;

/// The commands that a connection has received.
#[derive(Debug, Default)]
pub(crate) struct Commands {
    seen: VecDeque<LockToken>,
    /// Commands that no filter matches yet, in queue order.
    held: Vec<ReceivedMessage>,
}

impl Commands {
    /// Records a delivery and returns `true` if its lock is new. Drops any held copy with an expired lock.
    pub(crate) fn is_new(&mut self, command: &ReceivedMessage) -> bool {
        if self.seen.contains(&command.lock) {
            return false;
        }
        if self.seen.len() == REMEMBERED_LOCKS {
            let oldest = self.seen.pop_front();
            self.held.retain(|held| Some(held.lock) != oldest);
        }
        self.seen.push_back(command.lock);
        self.held.retain(|held| held.sequence != command.sequence);
        true
    }

    pub(crate) fn hold(&mut self, command: ReceivedMessage, now: Timestamp) {
        self.held.retain(|held| held.expires_at > now);
        let index = self
            .held
            .partition_point(|held| held.sequence < command.sequence);
        self.held.insert(index, command);
    }

    pub(crate) fn take_held(&mut self, now: Timestamp) -> Vec<ReceivedMessage> {
        let mut held = std::mem::take(&mut self.held);
        held.retain(|held| held.expires_at > now);
        held
    }
}

/// Checks a cloud-to-device message with the property `mqtt-topic` against the profile of its device. Other messages,
/// and those to devices without a profile, pass.
///
/// # Errors
/// 400004 for an invalid topic, or one that the device cannot subscribe to.
pub async fn check_command(
    client: &HubClient,
    target: &Identity,
    message: &Event,
) -> Result<(), Refusal> {
    let Some(topic) = topic_of(message) else {
        return Ok(());
    };
    let Some(name) = profile_of(client, &target.device).await? else {
        return Ok(());
    };
    let invalid = |problem: String| {
        let reason = format!("invalid {TOPIC_PROPERTY} {:?}: {problem}", excerpt(topic));
        Refusal::new(ErrorCode::ArgumentInvalid, reason)
    };
    check_topic(topic).map_err(|error| invalid(error.to_string()))?;
    let named = get_profile(client, &name)?;
    let profile = named
        .ok_or_else(|| invalid(format!("the profile {name:?} does not exist")))?
        .profile;
    if profile.many_connections {
        return Err(invalid(format!(
            "a command requires \"connections\": \"one\", and the profile {name:?} has \"many\""
        )));
    }
    let rights =
        Rights::new(&profile, &target.device).map_err(|refusal| invalid(refusal.to_string()))?;
    if rights.may_receive(topic) {
        Ok(())
    } else {
        Err(invalid(format!(
            "must match a template in \"subscribe\" of the profile {name:?}"
        )))
    }
}

async fn profile_of(client: &HubClient, device: &DeviceId) -> Result<Option<String>, Refusal> {
    match client.login(device).await {
        Ok(view) => Ok(view.login.and_then(|login| login.profile)),
        Err(error) if error.code() == ErrorCode::DeviceNotFound => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn topic_of(message: &Event) -> Option<&str> {
    let (_, topic) = message
        .properties
        .iter()
        .find(|(name, _)| name == TOPIC_PROPERTY)?;
    Some(topic.as_deref().unwrap_or_default())
}

/// A queued message as a publish; none if it has no valid topic.
pub(crate) fn command_message(mut message: Event) -> Option<Publish> {
    let topic = topic_of(&message)
        .filter(|topic| check_topic(topic).is_ok())?
        .to_owned();
    if let Some(publish) = Publish::of_event(message.clone()) {
        return Some(publish);
    }
    message
        .properties
        .retain(|(name, _)| name != TOPIC_PROPERTY);
    Some(to_publish(topic, message))
}

/// Returns the (profile, device id) pairs whose command templates match `topic`. The caller must check that the device
/// has that profile.
pub(crate) fn queueing_devices<'a>(
    settings: &'a Settings,
    topic: &'a str,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let profiles = settings
        .queueing
        .iter()
        .filter_map(|name| settings.profiles.get_key_value(name));
    profiles.flat_map(move |(name, active)| {
        let commands = active.profile.commands.iter();
        commands.filter_map(move |command| Some((name.as_str(), command.capture(topic)?.device?)))
    })
}

/// Puts a publish into the queues of the devices for which it is a command.
pub(crate) async fn enqueue_commands(
    client: HubClient,
    settings: Arc<Settings>,
    sender: Identity,
    publish: Publish,
) -> Result<(), Refusal> {
    let mut candidates: Vec<_> = queueing_devices(&settings, &publish.topic).collect();
    candidates.sort_unstable();
    candidates.dedup();
    for (profile, device) in candidates {
        let Ok(target) = DeviceId::parse(device).map(Identity::device) else {
            continue;
        };
        if target == sender
            || profile_of(&client, &target.device).await?.as_deref() != Some(profile)
        {
            continue;
        }
        let draft = MessageDraft {
            content: publish.clone().into_event(),
            acknowledge: Acknowledge::None,
            expires_at: None,
        };
        client.enqueue(&target, draft).await?;
    }
    Ok(())
}
