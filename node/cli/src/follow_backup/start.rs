//! Starts a session: identifies the hub, checks that the archive is its own, and only then acquires the slot.

use anyhow::{Context as _, ensure};
use roost::archive::{Admission, Archive, Subscriber, TimelineWriter, WrongArchive};
use roost::output::one_line;
use roost_admin::slot::{Slot, SlotRequest};

use super::session::{FollowOptions, log};
use super::ship;
use crate::service::ServiceClient;

/// A hub that may write to the archive.
pub(super) struct Source<'a> {
    client: &'a ServiceClient,
    archive: &'a Archive,
    options: &'a FollowOptions,
    subscriber: Subscriber,
    pub(super) admission: Admission,
    /// The epoch in which the site is the hub's primary.
    pub(super) epoch: u64,
    /// The slot, if it exists already.
    slot: Option<Slot>,
}

impl<'a> Source<'a> {
    /// Asks the hub for its identity and its slots, and compares them with the archive. Changes neither.
    pub(super) async fn identify(
        client: &'a ServiceClient,
        archive: &'a Archive,
        options: &'a FollowOptions,
    ) -> anyhow::Result<Self> {
        let hub = ship::hub_name(client).await?;
        let identity = client.whoami().await?;
        let slots = client
            .slots()
            .await
            .with_context(|| format!("cannot use the slot {}", options.slot))?;
        // A folder that does not exist has no location yet.
        let location = archive.location().ok();
        let at_location = slots.iter().filter(|slot| {
            location
                .as_ref()
                .is_some_and(|location| writes_to(&slot.holder, location))
        });
        let subscriber = Subscriber {
            hub,
            lineage: identity.lineage.clone(),
            timeline: slots.first().map(|slot| slot.timeline.clone()),
            slot: options.slot.clone(),
            slots_at_location: at_location.map(|slot| slot.name.clone()).collect(),
        };
        Ok(Self {
            client,
            archive,
            options,
            admission: archive.check_owner(&subscriber).await?,
            epoch: identity.site_epoch.unwrap_or_default(),
            subscriber,
            slot: slots.into_iter().find(|slot| slot.name == options.slot),
        })
    }

    /// Checks the archive's contents and encryption. It precedes [`Self::acquire_slot`], which clears the slot's
    /// restorable time.
    pub(super) async fn check_target(&self, holder: &str) -> anyhow::Result<()> {
        let archived = self
            .slot
            .as_ref()
            .filter(|slot| slot.replicated_time.is_some());
        let timeline = archived.map_or("", |slot| slot.timeline.as_str());
        let name = archived.map(|slot| slot.name.as_str());
        let writer = self.writer(timeline);
        writer.check_target(name).await?;
        // An earlier archive of the same hub would advance the slot, and leave a gap in the current one.
        if let Some(slot) = archived.filter(|slot| slot.lost.is_none() && slot.holder != holder) {
            ensure!(
                writer.reaches(&slot.positions).await?,
                "{} ends before the slot {name}, which last wrote to {}: continue that archive, or first run \
                 `roost backup slot delete {name}`",
                self.archive,
                one_line(&slot.holder),
                name = slot.name
            );
        }
        Ok(())
    }

    /// Acquires the slot, and records it in the archive. A slot that the hub refuses is not recorded.
    pub(super) async fn acquire_slot(&self, holder: &str) -> anyhow::Result<Slot> {
        let name = &self.options.slot;
        let slot = self
            .client
            .put_slot(name, &SlotRequest::create(holder))
            .await
            .with_context(|| format!("cannot use the slot {name}"))?;
        if let Err(error) = self.archive.record_slot(name).await {
            // Two backups have started on a new archive at once. The loser's slot would retain the log for nothing.
            if error.is::<WrongArchive>() && self.slot.is_none() {
                drop(self.client.delete_slot(name).await);
            }
            return Err(error);
        }
        if let Some(warning) = &self.admission.warning {
            log(format!("warning: {warning}"));
        }
        Ok(slot)
    }

    pub(super) fn writer(&self, timeline: &str) -> TimelineWriter {
        TimelineWriter {
            archive: self.archive.clone(),
            timeline: timeline.to_owned(),
            hub: self.subscriber.hub.clone(),
            lineage: self.subscriber.lineage.clone(),
            site_epoch: self.epoch,
            recipients: self.options.recipients.clone(),
        }
    }
}

/// Returns whether a slot's holder writes to `location`. A bucket is the same on every machine, but a folder is not.
fn writes_to(holder: &str, location: &str) -> bool {
    let is_bucket = !location.starts_with('/');
    holder == holder_of(location) || (is_bucket && holder.ends_with(&format!(":{location}")))
}

/// Returns the slot holder's name, which is the same after a restart. It has at most 128 bytes.
pub(super) fn holder_of(location: &str) -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let holder = format!("{}:{location}", host.trim());
    if holder.len() <= 128 {
        return holder;
    }
    let mut checksum = flate2::Crc::new();
    checksum.update(holder.as_bytes());
    format!(
        "{}~{:08x}",
        &holder[..holder.floor_char_boundary(119)],
        checksum.sum()
    )
}
