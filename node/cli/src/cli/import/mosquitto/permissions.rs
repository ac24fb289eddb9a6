//! One user's permissions, and the profiles that express them.
//!
//! A user's name in a topic can be replaced by a placeholder, which lets similar users share a profile. Each
//! replacement is filled in again with the hub's own code, and is used only if that gives the original topic. All
//! profiles of a user therefore grant it exactly the same.

use std::collections::BTreeSet;

use roost_broker::{InvalidProfile, Profile, user_of_device};
use roost_model::DeviceId;
use roost_model::plain::{TopicNames, UserPart};
use serde_json::{Value, json};

/// The description of each imported profile. Later imports recognize the profiles by it.
pub(super) const DESCRIPTION: &str = "Imported from a mosquitto ACL file";
/// The maximum number of `%u` that a profile accepts in one topic.
const MAX_PLACEHOLDERS: usize = 8;
/// The maximum number of parts of one name that are tried.
const MAX_PARTS: usize = 8;
const USER: &str = "%u";

/// One of a profile's lists of permissions.
#[derive(Debug)]
pub(super) struct List {
    pub(super) field: &'static str,
    /// The filters of `topic` rules, which are literal.
    pub(super) topics: BTreeSet<String>,
    /// The filters of `pattern` rules, which can have `%u` and `%c`.
    pub(super) patterns: BTreeSet<String>,
}

/// The permissions of one user.
#[derive(Debug)]
pub(super) struct Permissions {
    device: DeviceId,
    lists: Vec<List>,
}

impl Permissions {
    /// # Errors
    /// A profile cannot hold these lists.
    pub(super) fn new(device: DeviceId, lists: Vec<List>) -> Result<Self, InvalidProfile> {
        Profile::from_json(to_profile(&lists, str::to_owned))?;
        Ok(Self { device, lists })
    }

    /// Returns the distinct profiles that give the user these permissions, the preferred ones first. There is at least
    /// one.
    pub(super) fn profiles(&self) -> Vec<Value> {
        let user = user_of_device(&self.device);
        let names = TopicNames::new(self.device.as_str(), &user, None);
        let generalize = |replace: &dyn Fn(&str) -> String| {
            to_profile(&self.lists, |topic| {
                let template = replace(topic);
                let is_equivalent = template.matches(USER).count() <= MAX_PLACEHOLDERS
                    && names.grant(&template).as_deref() == Some(topic);
                if is_equivalent {
                    template
                } else {
                    topic.to_owned()
                }
            })
        };
        let mut profiles = vec![
            generalize(&|topic| replace_levels(topic, &user)),
            generalize(&|topic| split_at_word(topic, &user).join(USER)),
            to_profile(&self.lists, str::to_owned),
        ];
        for (part, placeholder) in self.parts_of(&user) {
            profiles.push(generalize(&|topic| {
                let pieces = split_at_word(topic, &user).into_iter();
                let pieces = pieces.map(|piece| split_at_word(piece, part).join(&placeholder));
                Vec::from_iter(pieces).join(USER)
            }));
        }
        let mut distinct = Vec::new();
        for profile in profiles {
            if !distinct.contains(&profile) && Profile::from_json(profile.clone()).is_ok() {
                distinct.push(profile);
            }
        }
        distinct
    }

    /// Returns the longest parts of the user's name that its topics contain, each with its placeholder.
    fn parts_of<'a>(&'a self, user: &str) -> Vec<(&'a str, String)> {
        let topics = self.lists.iter().flat_map(|list| &list.topics);
        let mut parts = BTreeSet::new();
        for piece in topics.flat_map(|topic| split_at_word(topic, user)) {
            for (start, _) in piece.match_indices(char::is_alphanumeric) {
                if !is_word_boundary(piece, start) {
                    continue;
                }
                let ends = (start + 1..=piece.len()).filter(|end| is_word_boundary(piece, *end));
                let words = ends.map(|end| &piece[start..end]);
                let words = words.take_while(|word| user.contains(word));
                parts.extend(words.filter(|word| word.ends_with(char::is_alphanumeric)));
            }
        }
        let is_longest = |part: &&str| {
            !parts
                .iter()
                .any(|other| other != part && other.contains(part))
        };
        let longest = parts.iter().copied().filter(is_longest);
        let with_placeholders = longest.filter_map(|part| {
            let (prefix, suffix) = user.rsplit_once(part)?;
            Some((part, UserPart::new(prefix, suffix)?.to_string()))
        });
        with_placeholders.take(MAX_PARTS).collect()
    }
}

/// Returns the JSON of a profile. `template` translates the filters of `topic` rules.
pub(super) fn to_profile(lists: &[List], template: impl Fn(&str) -> String) -> Value {
    let mut profile = json!({
        "description": DESCRIPTION,
        "connections": "many",
        "offline": "stream",
        "onDenied": "drop",
        "queueQos0": false,
        "queueWithoutSession": false,
    });
    for list in lists {
        let mut templates = list.patterns.clone();
        templates.extend(list.topics.iter().map(|topic| template(topic)));
        if !templates.is_empty() {
            profile[list.field] = json!(templates);
        }
    }
    profile
}

/// Returns a topic with `%u` in each level that is the user's name.
fn replace_levels(topic: &str, user: &str) -> String {
    let levels = topic.split('/');
    let levels = levels.map(|level| if level == user { USER } else { level });
    Vec::from_iter(levels).join("/")
}

/// Splits `text` at each occurrence of `word` that neither begins nor ends within a word or number.
fn split_at_word<'a>(text: &'a str, word: &str) -> Vec<&'a str> {
    let mut pieces = Vec::new();
    let mut rest = 0;
    for (start, _) in text.match_indices(word) {
        let end = start + word.len();
        if is_word_boundary(text, start) && is_word_boundary(text, end) {
            pieces.push(&text[rest..start]);
            rest = end;
        }
    }
    pieces.push(&text[rest..]);
    pieces
}

/// Returns whether a byte offset lies between characters, and not between two letters or two digits.
fn is_word_boundary(text: &str, offset: usize) -> bool {
    let Some((before, after)) = text.split_at_checked(offset) else {
        return false;
    };
    let is_within = |class: fn(char) -> bool| before.ends_with(class) && after.starts_with(class);
    !is_within(char::is_alphabetic) && !is_within(char::is_numeric)
}

#[cfg(test)]
mod tests {
    use roost_broker::{Rights, device_of_user};

    use super::*;

    fn profiles(user: &str, topics: &[&str]) -> Vec<Value> {
        let list = List {
            field: "publish",
            topics: topics.iter().map(|topic| (*topic).to_owned()).collect(),
            patterns: BTreeSet::new(),
        };
        let permissions = Permissions::new(device_of_user(user).unwrap(), vec![list]);
        permissions.unwrap().profiles()
    }

    #[test]
    fn a_name_or_its_part_becomes_a_placeholder() {
        for (user, topic, template) in [
            ("Big Lamp", "home/Big Lamp/#", "home/%u/#"),
            ("a1", "shelly-a1/data", "shelly-%u/data"),
            ("printer_SN001", "SN001/status", "{user:printer_*}/status"),
            ("sensor12", "room12/120", "room{user:sensor*}/120"),
            ("7@example.com", "m/7", "m/{user:*@example.com}"),
            ("p_7", "p_7/7", "%u/{user:p_*}"),
            ("gerät_ä1", "x/ä1", "x/{user:gerät_*}"),
        ] {
            let found = profiles(user, &[topic]);
            assert!(
                found
                    .iter()
                    .any(|profile| profile["publish"][0] == template),
                "{user}: {found:?}"
            );
        }
    }

    #[test]
    fn every_profile_of_a_user_grants_exactly_its_topics() {
        let words = [
            "a",
            "1",
            "p_1",
            "p_a",
            "devices",
            "p_devices",
            "$x",
            "p_$x",
            "a/1",
            "a%",
            "u",
            "1*1",
            "ä",
        ];
        let pairs = words
            .iter()
            .flat_map(|first| words.map(|second| format!("{first}/{second}")));
        let topics = Vec::from_iter(pairs);
        for user in words.into_iter().chain(["a+1", "p_#", "a%20b"]) {
            let device = device_of_user(user).unwrap();
            for granted in &topics {
                for profile in profiles(user, &[granted]) {
                    let rights =
                        Rights::new(&Profile::from_json(profile).unwrap(), &device).unwrap();
                    let allowed = topics
                        .iter()
                        .filter(|topic| rights.check_publish(topic).is_ok());
                    assert_eq!(Vec::from_iter(allowed), [granted], "{user}");
                }
            }
        }
    }
}
