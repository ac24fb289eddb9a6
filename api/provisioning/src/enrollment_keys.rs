//! Finds the devices whose keys can obtain a certificate.
//!
//! A device that registers without a signing request gets the keys of its enrollment. If that names an issuing CA,
//! whoever reads them in the registry can obtain the device's certificate, and so lock the device out.
//!
//! | enrollment | its keys are |
//! |---|---|
//! | a group | derived from the device's id, also in the letter case of its registration |
//! | individual, with the device's id | read by that id |
//! | individual, with another `deviceId` | in the [`KeyCache`], because nothing leads from the device to it |

use std::collections::{BTreeMap, BTreeSet};

use futures::future::try_join_all;
use roost_edge::Edge;
use roost_model::kv::{Key, Keyspace};
use roost_model::{
    Authentication, DeviceId, IdentityRecord, KeyFingerprint, PartitionId, SymmetricKeys,
};
use roost_service::prelude::*;

use crate::attest::derive_key;
use crate::catalog::{Catalog, KeyCache};
use crate::enrollment::{Attestation, Enrollment};
use crate::error::Error;
use crate::id::Id;
use crate::issuance::run_blocking;
use crate::registration::Registration;
use crate::store::{Store, decode, key};

const PAGE_ENTRIES: usize = 1000;

type Fingerprints = BTreeSet<KeyFingerprint>;

/// Returns the entry that a transaction must write if it changes the [`cached_keys_of`] an enrollment.
pub(crate) fn version_key() -> Key {
    Key::new(Keyspace::EnrollmentVersion, "")
}

/// Returns the keys of an individual enrollment that belong in the [`KeyCache`].
pub(crate) fn cached_keys_of(enrollment: &Enrollment) -> Option<&SymmetricKeys> {
    let device = enrollment.device_id.as_ref()?;
    issuing_keys(enrollment).filter(|_| !enrollment.id.matches(device.as_str()))
}

/// Returns those devices of `hub` that have a key of an enrollment with an issuing CA. The enrollment may be disabled,
/// or belong to another hub that is linked to this one.
pub async fn devices_with_enrollment_keys(
    hub: &Edge,
    records: Vec<&IdentityRecord>,
) -> Result<BTreeSet<DeviceId>, Error> {
    let devices = Vec::from_iter(records.iter().filter_map(
        |record| match &record.authentication {
            Authentication::Sas(keys) if !record.identity.is_module() => {
                Some((&record.identity.device, keys))
            }
            _ => None,
        },
    ));
    let mut enrolled = Fingerprints::new();
    for source in hub.all_hubs() {
        let catalog = Catalog::of(&source)?;
        let settings = catalog.settings().ok();
        let assigns_here =
            settings.is_some_and(|it| it.find_hub(&source, hub.hub().as_str()).is_some());
        let groups = catalog.groups.values();
        let groups = Vec::from_iter(groups.filter_map(|group| issuing_keys(group).cloned()));
        let may_issue = hub.client().has_issuing_authority() || !groups.is_empty();
        if assigns_here && may_issue && !devices.is_empty() {
            enrolled.extend(keys_by_id(&source, groups, &devices).await?);
            enrolled.extend(keys_in_cache(&catalog.keys, &source, &devices).await?);
        }
    }
    let found = devices
        .into_iter()
        .filter(|(_, keys)| fingerprints(keys).iter().any(|it| enrolled.contains(it)));
    Ok(found.map(|(device, _)| device.clone()).collect())
}

/// Returns the keys with which the ids of `devices` can obtain a certificate at the provisioning hub `source`.
async fn keys_by_id(
    source: &Edge,
    groups: Vec<SymmetricKeys>,
    devices: &[(&DeviceId, &SymmetricKeys)],
) -> Result<Fingerprints, Error> {
    let store = Store(source);
    let mut names = BTreeSet::new();
    let mut wanted = BTreeMap::<PartitionId, Vec<Key>>::new();
    for (device, _) in devices {
        if let Ok(id) = Id::parse("deviceId", device.as_str()) {
            let keys = [Keyspace::Enrollment, Keyspace::Registration].map(|space| key(space, &id));
            wanted.entry(store.partition(&id)).or_default().extend(keys);
            names.insert(device.to_string());
        }
    }
    let reads = wanted
        .into_iter()
        .map(|(partition, keys)| store.read(partition, keys));
    let mut found = Fingerprints::new();
    for entry in try_join_all(reads).await?.iter().flatten().flatten() {
        if entry.key.keyspace == Keyspace::Registration {
            names.insert(decode::<Registration>(entry)?.value.id.as_str().to_owned());
        } else if let Some(keys) = issuing_keys(&decode(entry)?.value) {
            found.extend(fingerprints(keys));
        }
    }
    let derive = move || {
        for group_key in groups.iter().flat_map(SymmetricKeys::both) {
            found.extend(
                names
                    .iter()
                    .map(|name| derive_key(group_key, name).fingerprint()),
            );
        }
        Ok(found)
    };
    Ok(run_blocking(derive).await?)
}

/// Brings the cache up to date, and returns the keys of `devices` that it contains.
async fn keys_in_cache(
    cache: &KeyCache,
    source: &Edge,
    devices: &[(&DeviceId, &SymmetricKeys)],
) -> Result<Fingerprints, Error> {
    let partitions = Vec::from_iter(source.client().partitions());
    let reads = partitions
        .iter()
        .map(|id| Store(source).read(*id, vec![version_key()]));
    let versions = try_join_all(reads).await?;
    let held = Fingerprints::from_iter(devices.iter().flat_map(|(_, keys)| fingerprints(keys)));
    let mut cache = cache.lock().await;
    let mut found = Fingerprints::new();
    for (partition, mut entries) in partitions.into_iter().zip(versions) {
        let version = entries.pop().flatten().map(|entry| entry.etag);
        let keys = match cache.remove(&partition) {
            Some((cached, keys)) if cached == version => keys,
            _ => scan(source, partition).await?,
        };
        found.extend(keys.intersection(&held));
        cache.insert(partition, (version, keys));
    }
    Ok(found)
}

async fn scan(source: &Edge, partition: PartitionId) -> Result<Fingerprints, Error> {
    let mut found = Fingerprints::new();
    let mut after = None;
    loop {
        let mut page = Store(source)
            .list_partition(partition, Keyspace::Enrollment, &[], after, PAGE_ENTRIES)
            .await?;
        for entry in &page {
            found.extend(
                cached_keys_of(&decode(entry)?.value)
                    .into_iter()
                    .flat_map(fingerprints),
            );
        }
        after = page.pop().map(|last| last.key.bytes);
        if after.is_none() {
            return Ok(found);
        }
    }
}

/// Returns the keys of an enrollment that names an issuing CA.
fn issuing_keys(enrollment: &Enrollment) -> Option<&SymmetricKeys> {
    match &enrollment.attestation {
        Attestation::Keys(keys) => enrollment.issuing_ca().map(|_| keys),
        _ => None,
    }
}

fn fingerprints(keys: &SymmetricKeys) -> [KeyFingerprint; 2] {
    keys.both().map(|key| key.fingerprint())
}
