//! Decides which hub and which slot may write to an archive.
//!
//! A hub is recognized by its id, so its archive survives a rename. Another hub may add a timeline only under the name
//! of the archive's hub, as after a restore.

use anyhow::Context as _;
use roost_model::lineage::{HubLineage, Relation};

use super::store::{Archive, MARKER};
use super::timeline::Timeline;

/// The object that holds the name of the archive's slot.
const SLOT_MARKER: &str = "roost-archive-slot";

/// A continuous backup that wants to write to an archive.
#[derive(Debug, Clone, Default)]
pub struct Subscriber {
    /// The hub's present name.
    pub hub: String,
    /// `None` if the hub runs a release before 0.5.
    pub lineage: Option<HubLineage>,
    /// The hub's present timeline, if it has any slot.
    pub timeline: Option<String>,
    pub slot: String,
    /// The hub's slots whose holders write to this archive's location. They identify the slot of an archive that has
    /// not recorded one.
    pub slots_at_location: Vec<String>,
}

/// The result of a successful [`Archive::check_owner`].
#[derive(Debug, Clone)]
pub struct Admission {
    /// The hub name under which the archive was or will be created, for [`Archive::lock`].
    pub first_name: String,
    /// Set if the hub only has the name of the archive's hub.
    pub warning: Option<String>,
}

/// The archive belongs to another hub or slot.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct WrongArchive(String);

impl Archive {
    /// Checks that `subscriber` may write to this archive. Writes nothing.
    ///
    /// # Errors
    /// [`WrongArchive`], or the archive is unreadable.
    pub async fn check_owner(&self, subscriber: &Subscriber) -> anyhow::Result<Admission> {
        let subscriber = subscriber.clone();
        let checked = self.run(move |archive| {
            let Some(first_name) = archive.read_text(MARKER)? else {
                return Ok(Admission {
                    first_name: subscriber.hub,
                    warning: None,
                });
            };
            let timelines = archive.scan(None)?;
            let warning = subscriber.check_hub(&first_name, &timelines)?;
            subscriber.check_slot(archive.read_text(SLOT_MARKER)?, &timelines)?;
            Ok(Admission {
                first_name,
                warning,
            })
        });
        checked
            .await
            .with_context(|| format!("cannot write to {self}"))
    }

    /// Records the archive's slot, unless it has one.
    ///
    /// # Errors
    /// [`WrongArchive`] if another slot was recorded first, or the store fails.
    pub async fn record_slot(&self, slot: &str) -> anyhow::Result<()> {
        let slot = slot.to_owned();
        let recorded = self.run(move |archive| {
            if archive.read_text(SLOT_MARKER)?.is_none() {
                archive.create(SLOT_MARKER, |out| out.write_all(slot.as_bytes()))?;
            }
            match archive.read_text(SLOT_MARKER)? {
                Some(recorded) if recorded != slot => Err(other_slot(&recorded, &slot).into()),
                _ => Ok(()),
            }
        });
        recorded
            .await
            .with_context(|| format!("cannot write to {self}"))
    }
}

impl Subscriber {
    /// Returns a warning if the hub is accepted for its name alone.
    fn check_hub(
        &self,
        first_name: &str,
        timelines: &[Timeline],
    ) -> Result<Option<String>, WrongArchive> {
        let is_own = |timeline: &Timeline| {
            let lineages = self.lineage.as_ref().zip(timeline.lineage());
            self.timeline.as_ref() == Some(&timeline.id)
                || lineages.is_some_and(|(own, other)| own.relation_to(other) == Relation::Same)
        };
        if timelines.iter().any(is_own) {
            return Ok(None);
        }
        let is_stranger = |timeline: &Timeline| {
            let lineages = self.lineage.as_ref().zip(timeline.lineage());
            lineages.is_some_and(|(own, other)| own.continues(other) == Some(false))
        };
        let newest = timelines.last().filter(|newest| !newest.hub.is_empty());
        let name = newest.map_or(first_name, |newest| newest.hub.as_str());
        let owner = match newest.and_then(Timeline::lineage) {
            Some(lineage) => format!("{name} (id {})", lineage.id()),
            None => name.to_owned(),
        };
        // A restore brings back the name that the hub had at the time. A copy under a new name is a trial.
        let has_former_name =
            self.hub == first_name || timelines.iter().any(|timeline| timeline.hub == self.hub);
        let is_successor = timelines.is_empty() || !timelines.iter().all(is_stranger);
        if has_former_name && is_successor {
            return Ok(None);
        }
        if self.hub == name {
            return Ok(Some(format!(
                "this hub was not restored from the archive's hub, {owner}; it gets a timeline of its own"
            )));
        }
        Err(WrongArchive(format!(
            "it is the archive of another hub, {owner}; give {} a folder of its own",
            self.hub
        )))
    }

    fn check_slot(
        &self,
        recorded: Option<String>,
        timelines: &[Timeline],
    ) -> Result<(), WrongArchive> {
        let has_timeline = timelines
            .iter()
            .any(|timeline| self.timeline.as_ref() == Some(&timeline.id));
        let slots = match recorded {
            Some(slot) => vec![slot],
            None if has_timeline => self.slots_at_location.clone(),
            None => Vec::new(),
        };
        match slots.first() {
            Some(other) if !slots.contains(&self.slot) => Err(other_slot(other, &self.slot)),
            _ => Ok(()),
        }
    }
}

impl Timeline {
    /// Returns the id and ancestry of its hub, unless a release before 0.5 wrote or served all its segments.
    pub fn lineage(&self) -> Option<&HubLineage> {
        let mut newest_first = self.chains.iter().rev();
        newest_first.find_map(|chain| chain.last.footer.lineage.as_ref())
    }

    /// Returns the number of devices at its end, unless a release before 0.5 wrote the last segment.
    pub fn devices(&self) -> Option<u64> {
        self.chains.last()?.last.footer.devices
    }

    /// Returns whether its hub is the hub of `other` or descends from it, or `None` if that is not recorded.
    pub fn continues(&self, other: &Timeline) -> Option<bool> {
        self.lineage()?.continues(other.lineage()?)
    }
}

fn other_slot(recorded: &str, given: &str) -> WrongArchive {
    WrongArchive(format!(
        "it is the archive of the slot {recorded}; continue it with --slot {recorded}, or give the slot {given} a \
         folder of its own"
    ))
}
