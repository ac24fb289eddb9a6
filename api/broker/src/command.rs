//! Commands, which are cloud-to-device messages that carry an MQTT topic and wait in the device's queue.

mod enqueue;
mod inbox;
mod purge;
mod tag;

use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::plain::{Publish, TOPIC_PROPERTY};
use roost_model::{ErrorCode, Event, Identity};

pub(crate) use self::enqueue::enqueue_commands;
pub(crate) use self::inbox::{Command, Commands, MAX_HELD};
pub(crate) use self::purge::last_purge;
pub use self::purge::record_purge;
pub(crate) use self::tag::{Tag, WILL_TAG};
use crate::filter::{check_topic, excerpt};
use crate::hub::Settings;
use crate::login::profile_of;
use crate::message::to_publish;
use crate::profile::{Rights, get_profile};

/// Checks a cloud-to-device message with the property `mqtt-topic` against the profile of its device. Other messages,
/// and messages to devices without a profile, are always accepted.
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

fn topic_of(message: &Event) -> Option<&str> {
    let (_, topic) = message
        .properties
        .iter()
        .find(|(name, _)| name == TOPIC_PROPERTY)?;
    Some(topic.as_deref().unwrap_or_default())
}

/// Converts a queued message to a publish. Returns `None` if it has no valid topic.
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
pub(crate) fn command_targets<'a>(
    settings: &'a Settings,
    topic: &'a str,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let profiles = settings
        .queueing_profiles
        .iter()
        .filter_map(|name| settings.profiles.get_key_value(name));
    profiles.flat_map(move |(name, active)| {
        let commands = active.profile.commands.iter();
        commands.filter_map(move |command| Some((name.as_str(), command.capture(topic)?.device?)))
    })
}
