//! Decides which profile each user gets, and which profiles the hub needs for that.

use std::collections::{BTreeMap, HashMap};

use anyhow::bail;
use serde_json::Value;

use super::passwords::User;
use super::permissions::Permissions;
use super::registry::Registry;

/// The largest value of `mqtt.max_profiles`.
const MAX_PROFILES: usize = 1000;

/// The changes of an import. No profile is ever edited, since other devices may have it.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The profiles of earlier imports that are deleted to make room.
    pub(super) unused_profiles: BTreeMap<String, Value>,
    pub(super) new_profiles: BTreeMap<String, Value>,
    /// The users, by the name of their profile.
    pub(super) users: BTreeMap<String, Vec<User>>,
    /// The profile for users that no file names.
    pub(super) common_profile: Option<String>,
}

impl Plan {
    /// Gives all users an existing profile.
    pub(super) fn with_profile(name: &str, users: Vec<User>) -> Self {
        Self {
            users: BTreeMap::from([(name.to_owned(), users)]),
            ..Self::default()
        }
    }

    /// Gives each user a profile with its permissions: the one that it has, so that its connections stay open, or else
    /// the one that suits the most users.
    pub(super) fn with_permissions(
        users: &[User],
        permissions: &[Permissions],
        registry: &Registry,
    ) -> Self {
        let candidates = Vec::from_iter(permissions.iter().map(Permissions::profiles));
        let mut user_counts = HashMap::<&Value, usize>::new();
        for profile in candidates.iter().flatten() {
            *user_counts.entry(profile).or_default() += 1;
        }
        let mut plan = Self::default();
        for (user, candidates) in users.iter().zip(&candidates) {
            let device = registry.device(&user.device);
            let current = device.and_then(|device| device.mqtt.profile.clone());
            let current = current.filter(|name| {
                let content = registry.profiles.get(name);
                content.is_some_and(|content| candidates.contains(content))
            });
            let name = current.or_else(|| {
                // Of equal candidates `max_by_key` returns the last, and the first is preferred.
                let best = candidates.iter().rev().max_by_key(|profile| {
                    let exists = registry.find_profile(profile).is_some();
                    (user_counts.get(profile), exists)
                })?;
                Some(plan.find_or_add(best, registry))
            });
            if let Some(name) = name {
                plan.users.entry(name).or_default().push(user.clone());
            }
        }
        plan
    }

    /// Returns the name of a profile with this content, and adds one if there is none.
    pub(super) fn find_or_add(&mut self, content: &Value, registry: &Registry) -> String {
        let mut added = self.new_profiles.iter();
        let added = added.find(|(_, other)| *other == content);
        let added = added.map(|(name, _)| name.as_str());
        if let Some(name) = added.or_else(|| registry.find_profile(content)) {
            return name.to_owned();
        }
        let mut number = self.new_profiles.len();
        loop {
            number += 1;
            let name = format!("acl-{number}");
            if !registry.profiles.contains_key(&name) && !self.new_profiles.contains_key(&name) {
                self.new_profiles.insert(name.clone(), content.clone());
                return name;
            }
        }
    }

    /// Checks that the hub has room for the new profiles. If necessary, plans to delete unused profiles of earlier
    /// imports, except one with the content `kept`.
    pub(super) fn make_room(
        &mut self,
        registry: &Registry,
        kept: Option<&Value>,
    ) -> anyhow::Result<()> {
        let new = self.new_profiles.len();
        let Some(limit) = registry.setting("mqtt", "max_profiles").filter(|_| new > 0) else {
            return Ok(());
        };
        let stored = registry.stored_profiles;
        let total = stored + new;
        let excess = total.saturating_sub(limit);
        let mut unused = registry.unused_profiles();
        unused.retain(|(name, content)| !self.users.contains_key(*name) && Some(*content) != kept);
        if unused.len() >= excess {
            let deleted = unused.into_iter().take(excess);
            self.unused_profiles = deleted
                .map(|(name, content)| (name.clone(), content.clone()))
                .collect();
            return Ok(());
        }
        let remedy = if total <= MAX_PROFILES {
            format!("run `roost hub set mqtt.max_profiles={total}`")
        } else {
            format!(
                "it cannot exceed {MAX_PROFILES}, so give more users the same rules, for example with `pattern`"
            )
        };
        bail!(
            "nothing was imported: the hub needs {total} profiles ({stored} existing, {new} new), and \
             mqtt.max_profiles is {limit}; {remedy}"
        )
    }

    /// Returns each user with the name of its profile.
    pub(super) fn assignments(&self) -> impl Iterator<Item = (&str, &User)> {
        let groups = self.users.iter();
        groups.flat_map(|(profile, users)| users.iter().map(move |user| (profile.as_str(), user)))
    }
}
