//! Applies the options of a restore to the hub's record, and describes what will expire.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use roost_cluster::HubRecord;
use roost_http::RestoreOptions;
use roost_model::document::{DocumentKey, DocumentKind, FileStoreSettings};
use roost_model::{Timestamp, duration};
use roost_partition::BackupCounts;

use super::Backup;
use crate::clock::to_the_second;

/// Applies `options` to the hub record. The hub's home (the nodes to which it is confined) and its floating IPs are
/// restored only on request, because the original hub may still hold the IPs and the nodes may differ. A copy under
/// another name starts with its endpoints paused, because they belong to the original.
pub fn adjust(hub: &mut HubRecord, options: &RestoreOptions) {
    let configuration = &mut hub.definition.settings.configuration;
    let is_renamed = options
        .name
        .as_ref()
        .is_some_and(|name| *name != configuration.name);
    if let Some(name) = &options.name {
        hub.certificate.take_if(|_| is_renamed);
        configuration.name = name.clone();
        configuration.aliases.clear();
    }
    if !options.homes {
        hub.home = options.nodes.clone();
    }
    if !options.addresses {
        hub.addresses.clear();
    }
    if let Some(routing) = hub
        .routing
        .as_mut()
        .filter(|_| options.pause_routes || is_renamed)
    {
        Arc::make_mut(routing).document.pause_all();
    }
}

/// Like a rename, rejects a hub name that is an IP address or `localhost`, because clients of a running cluster's other
/// hubs may connect to the nodes by that address.
///
/// # Errors
/// The hub would keep such a name.
pub fn check_name_is_no_address(hub: &HubRecord, options: &RestoreOptions) -> anyhow::Result<()> {
    let name = hub.definition.settings.configuration.name.as_str();
    ensure!(
        options.name.is_some() || (name != "localhost" && name.parse::<IpAddr>().is_err()),
        "the hub's name {name} is an address, which clients of other hubs may dial: give the hub a name with --name"
    );
    Ok(())
}

/// Returns the names of the CAs whose private keys are in the record.
fn issuing_authorities(hub: &HubRecord) -> Vec<&str> {
    let documents = hub.documents.of_kind(DocumentKind::Issuance);
    documents.map(|(name, _)| name).collect()
}

/// Returns the warning for an unencrypted backup of `hub`, if that has issuing CAs.
pub fn unencrypted_key_warning(hub: &HubRecord) -> Option<String> {
    let names = issuing_authorities(hub).join(", ");
    (!names.is_empty()).then(|| {
        format!("the backup has the private keys of issuing CAs ({names}), so whoever reads it can sign device certificates; use --encrypt-to")
    })
}

/// Returns a warning if `options` make a copy of a hub that has issuing CAs. Call it before [`adjust`].
pub fn shared_key_warning(hub: &HubRecord, options: &RestoreOptions) -> Option<String> {
    let original = &hub.definition.settings.configuration.name;
    let copy = options.name.as_ref().filter(|name| *name != original)?;
    let names = issuing_authorities(hub).join(", ");
    (!names.is_empty()).then(|| {
        format!("{copy} has the same issuing CAs as {original} ({names}), so both hubs accept each other's device certificates")
    })
}

/// Describes the restored data that is overdue when deletion by age resumes at `until`.
pub fn expiry_warnings(backup: &Backup, until: Timestamp) -> Vec<String> {
    let hub = &backup.hub;
    let mut counts = BackupCounts::default();
    for partition in &backup.partitions {
        partition.count(&mut counts);
    }
    let event_age = hub.definition.settings.configuration.retention.age;
    let file_age = hub
        .documents
        .get(&DocumentKey::of::<FileStoreSettings>(""))
        .and_then(|stored| stored.read::<FileStoreSettings>().ok())
        .map_or(Duration::ZERO, |settings| settings.max_age);
    let mut warnings = Vec::new();
    let mut warn =
        |count: u64, oldest: Option<Timestamp>, kind: &str, setting: &str, age: Duration| {
            let limit = until.saturating_sub(age);
            let expiring = if count == 0 || age.is_zero() {
                return;
            } else if hub.at <= limit {
                format!("{count} {kind}")
            } else if oldest.is_some_and(|oldest| oldest <= limit) {
                format!("the {kind} from before {}", to_the_second(limit))
            } else {
                return;
            };
            let (when, age) = (to_the_second(until), duration::to_text(age));
            warnings.push(format!(
                "{expiring} expire at {when}: raise {setting} ({age}) to keep them"
            ));
        };
    warn(
        counts.events,
        backup.oldest_event(),
        "events",
        "retention.age",
        event_age,
    );
    warn(
        backup.count_files().0,
        backup.oldest_file,
        "files",
        "files.max_age",
        file_age,
    );
    if counts.messages > 0 {
        let count = counts.messages;
        warnings.push(format!("{count} queued messages keep their expiry times: overdue ones are dead-lettered at once"));
    }
    warnings
}
