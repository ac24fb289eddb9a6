//! Stores a hub's profiles as documents in the meta group.

use std::collections::BTreeMap;
use std::sync::Arc;

use bincode::{Decode, Encode};
use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::document::{Document, DocumentKind, InvalidDocument};
use roost_model::{DeviceId, ETag, ErrorCode, Level, Precondition, shorten};

use super::Profile;
use super::built_in::BUILT_IN;
use super::wills::{copy_rules, encode_rules, write_rules};
use crate::grant::record_for_profile;

const MAX_NAME_CHARS: usize = 64;
/// The name that means "no profile" on the command line.
const RESERVED_NAME: &str = "none";
/// Built-in profiles whose names users could choose in an earlier release. A stored profile with such a name takes
/// precedence.
const REPLACEABLE_BUILT_INS: [&str; 1] = ["unrestricted"];

/// A profile of a hub.
#[derive(Debug, Clone)]
pub struct NamedProfile {
    pub name: String,
    pub profile: Arc<Profile>,
    /// The stored version, or `None` for a built-in profile.
    pub etag: Option<ETag>,
}

/// The JSON of a profile.
#[derive(Debug, Clone, Encode, Decode)]
struct StoredProfile(String);

impl Document for StoredProfile {
    const KIND: DocumentKind = DocumentKind::Profile;
    /// Version 1 has the same layout.
    const VERSION: u8 = 2;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.parse().map(drop).map_err(InvalidDocument::Content)
    }
}

impl StoredProfile {
    fn parse(&self) -> Result<Profile, String> {
        let json = serde_json::from_str(&self.0).map_err(|error| error.to_string())?;
        Profile::from_json(json).map_err(|error| error.to_string())
    }

    fn to_named_profile(&self, name: &str, etag: ETag) -> Result<NamedProfile, Refusal> {
        let decode_error = |error| {
            Refusal::new(
                ErrorCode::ServerError,
                format!("cannot read the profile {name:?}: {error}"),
            )
        };
        Ok(NamedProfile {
            name: name.to_owned(),
            profile: Arc::new(self.parse().map_err(decode_error)?),
            etag: Some(etag),
        })
    }
}

fn built_in((name, profile): (&String, &Arc<Profile>)) -> NamedProfile {
    NamedProfile {
        name: name.clone(),
        profile: Arc::clone(profile),
        etag: None,
    }
}

fn invalid(reason: String) -> Refusal {
    Refusal::new(ErrorCode::ArgumentInvalid, reason)
}

/// Returns this node's copy of all profiles, including the built-in ones, sorted by name. Reads each on demand, and
/// skips those that are deleted during the iteration.
pub fn iter_profiles(
    client: &HubClient,
) -> impl Iterator<Item = Result<NamedProfile, Refusal>> + Send + use<> {
    let client = client.clone();
    let names = profile_versions(&client).into_keys();
    names.filter_map(move |name| get_profile(&client, &name).transpose())
}

/// Returns the version of each profile by name, without parsing any. A built-in profile has none.
pub(crate) fn profile_versions(client: &HubClient) -> BTreeMap<String, Option<ETag>> {
    let mut versions = BTreeMap::from_iter(BUILT_IN.keys().map(|name| (name.clone(), None)));
    let stored = client.document_versions::<StoredProfile>().into_iter();
    versions.extend(stored.map(|(name, etag)| (name, Some(etag))));
    versions
}

/// Returns this node's copy of a profile.
///
/// # Errors
/// 500001 when a stored profile cannot be read.
pub fn get_profile(client: &HubClient, name: &str) -> Result<Option<NamedProfile>, Refusal> {
    match client.document::<StoredProfile>(name)? {
        Some((stored, etag)) => stored.to_named_profile(name, etag).map(Some),
        None => Ok(BUILT_IN.get_key_value(name).map(built_in)),
    }
}

/// Creates or replaces a profile. All nodes have it when this returns.
///
/// # Errors
/// 400004 for an invalid or built-in name and past `mqtt.max_profiles`, 412001 when the precondition fails.
pub async fn put_profile(
    client: &HubClient,
    name: &str,
    profile: &Profile,
    precondition: Precondition,
) -> Result<(), Refusal> {
    let is_allowed =
        |character: char| character.is_ascii_alphanumeric() || matches!(character, '-' | '.' | '_');
    if !(1..=MAX_NAME_CHARS).contains(&name.len())
        || !name.chars().all(is_allowed)
        || name == RESERVED_NAME
    {
        let name = shorten(name, 2 * MAX_NAME_CHARS);
        return Err(invalid(format!(
            "invalid profile name {name:?}: must be 1 to {MAX_NAME_CHARS} characters of A-Z, a-z, 0-9, `-._`, and not {RESERVED_NAME:?}"
        )));
    }
    if !REPLACEABLE_BUILT_INS.contains(&name) {
        refuse_built_in(name)?;
    }
    profile
        .check_patterns()
        .and_then(|()| profile.check_paths(&client.limits()))
        .map_err(|error| invalid(error.to_string()))?;
    for field in ["sharedSubscriptions", "replies"] {
        if profile.to_json().get(field).is_some() {
            client.require_level(Level::V0_8, &format!("profiles with {field:?}"))?;
        }
    }
    let limit = client.mqtt_settings().max_profiles as usize;
    let stored = client.document_versions::<StoredProfile>();
    if stored.len() >= limit && stored.iter().all(|(other, ..)| other != name) {
        return Err(invalid(format!(
            "the hub has {limit} profiles already (mqtt.max_profiles): delete one, or raise that setting"
        )));
    }
    let replaced = get_profile(client, name)?;
    if let Some(old) = &replaced
        && !old.profile.has_same_rules(profile)
        && precondition.allows(old.etag)
    {
        record_for_profile(client, name).await?;
        // The change closes connections, which triggers their wills, so the partitions need the new rules first. An
        // unavailable partition must not prevent the change, and is tried again below.
        let _ = write_rules(client, name, &|| Ok(Some(encode_rules(profile)))).await;
    }
    let document = StoredProfile(profile.to_json().to_string());
    let updated = client
        .update_document(name, precondition, |_| Ok(Some(document.clone())))
        .await;
    let copied = if replaced.is_some() {
        write_rules(client, name, &|| current_rules(client, name)).await
    } else {
        Ok(())
    };
    updated?;
    copied.map_err(|refusal| {
        let reason = format!(
            "the profile {name:?} is stored, but some wills may still follow its old rules: store it again ({refusal})"
        );
        Refusal::new(refusal.code(), reason)
    })
}

/// Ensures that a device's partition has the rules of the profile that the device is about to get.
pub(crate) async fn copy_rules_for(
    client: &HubClient,
    device: &DeviceId,
    name: &str,
) -> Result<(), Refusal> {
    let partition = client.partition_of_name(device.as_str());
    copy_rules(
        client,
        partition,
        name,
        &|| current_rules(client, name),
        false,
    )
    .await
}

fn current_rules(client: &HubClient, name: &str) -> Result<Option<Vec<u8>>, Refusal> {
    Ok(get_profile(client, name)?.map(|named| encode_rules(&named.profile)))
}

/// Deletes a profile.
///
/// # Errors
/// 400004 for a profile that is built in or in use, 412001 when the precondition fails.
pub async fn delete_profile(
    client: &HubClient,
    name: &str,
    precondition: Precondition,
) -> Result<(), Refusal> {
    if client.document::<StoredProfile>(name)?.is_none() {
        refuse_built_in(name)?;
    }
    let devices = client.profile_use(name).await?;
    if devices > 0 {
        return Err(invalid(format!(
            "the profile {name:?} is in use (devices: {devices}): give them another profile first"
        )));
    }
    // No will needs the rules of an unused profile. The rules are deleted first, so that a failure leaves the profile
    // in place.
    write_rules(client, name, &|| Ok(None)).await?;
    let deleted = client
        .update_document::<StoredProfile>(name, precondition, |_| Ok(None))
        .await;
    // This only matters if another request has changed or assigned the profile meanwhile.
    if let Err(refusal) = write_rules(client, name, &|| current_rules(client, name)).await {
        tracing::warn!(
            profile = name,
            "cannot update a profile's rules for wills: {refusal}"
        );
    }
    deleted?;
    Ok(())
}

fn refuse_built_in(name: &str) -> Result<(), Refusal> {
    if BUILT_IN.contains_key(name) {
        Err(invalid(format!(
            "the profile {name:?} is built in: make a copy under another name"
        )))
    } else {
        Ok(())
    }
}
