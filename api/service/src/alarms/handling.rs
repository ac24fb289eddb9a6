//! Working through open alarms: listing them by urgency, acting on many at once, and muting.
//!
//! All methods that ask a leader or change something fail with 503001 when a partition has no leader.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use easy_ext::ext;
use futures::future::{join_all, try_join_all};
use roost_actors::wire::alarms::{ListUrgentAlarms, ListUrgentAlarmsByPrefix};
use roost_actors::{HubClient, HubError};
use roost_model::alarm::{
    AlarmAction, AlarmFilter, AlarmId, AlarmMute, AlarmMutes, AlarmNote, AlarmRecord, AlarmRefusal,
    ValueCause,
};
use roost_model::customer::{Customers, OwnDevices, Ownership};
use roost_model::document::RuleOptions;
use roost_model::page::{PageRange, SortedPage};
use roost_model::{DeviceId, ErrorCode, Identity, Level, Precondition, Timestamp};
use roost_partition::operation::HandleAlarms;
use tokio::time::timeout;

use super::AlarmsExt as _;
use crate::customers::CustomersExt as _;
use crate::error::invalid;

/// How long the search for the deleted devices of mutes may take.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_HANDLED_ALARMS: usize = 1000;
/// No rule and sensor together have longer names.
const MAX_NAME_BYTES: usize = 320;
const CONCURRENT_READS: usize = 64;

/// Sorted lists of open alarms, actions on them, and mutes.
#[ext(AlarmHandlingExt)]
pub impl HubClient {
    /// Returns a page of open alarms by [urgency](AlarmRecord::urgency), if asked each with its sensor's newest values.
    ///
    /// # Errors
    /// 404000 for an unknown rule, 404001 for an unknown device.
    async fn urgent_alarms(
        &self,
        filter: AlarmFilter,
        device_prefix: &str,
        range: PageRange,
        with_latest_values: bool,
    ) -> Result<SortedPage<(AlarmRecord, Option<ValueCause>)>, HubError> {
        // Customers do not learn which rules exist.
        if let Some(rule) = &filter.rule
            && filter.customers.is_empty()
        {
            self.alarm_rule(rule)?;
        }
        let mut page = SortedPage::new(&range);
        let request = ListUrgentAlarms {
            filter,
            range,
            with_latest_values,
        };
        if let Some(device) = request.filter.device.clone() {
            let partition = self.partition_of_name(device.as_str());
            match request.filter.customers.get() {
                Some(customers) => drop(self.require_own_devices(customers, vec![device]).await?),
                None => drop(self.identity(&Identity::device(device)).await?),
            }
            return self.ask(partition, request).await;
        }
        let parts = match device_prefix {
            "" => self.ask_all(request).await?,
            prefix => {
                self.ask_all(ListUrgentAlarmsByPrefix(request, prefix.to_owned()))
                    .await?
            }
        };
        parts.into_iter().for_each(|part| page.merge(part));
        Ok(page)
    }

    /// Applies an action to alarms, each with the time at which it must have been raised, and adds `note` unless it is
    /// empty. Returns the alarms that were left unchanged. After a failure, the request can be repeated.
    /// With `customers`, the devices of others have no open alarms.
    ///
    /// # Errors
    /// 400004 for an invalid note, and for no or too many alarms.
    async fn handle_alarms(
        &self,
        alarms: Vec<(AlarmId, Option<Timestamp>)>,
        action: AlarmAction,
        (by, customers): (&str, Option<&Customers>),
        note: &str,
    ) -> Result<Vec<(AlarmId, AlarmRefusal)>, HubError> {
        let note = note.trim();
        AlarmNote::check(note).map_err(invalid)?;
        if action == AlarmAction::Note && note.is_empty() {
            return Err(invalid("the note is empty"));
        }
        if !(1..=MAX_HANDLED_ALARMS).contains(&alarms.len()) {
            return Err(invalid(format!(
                "a request names 1 to {MAX_HANDLED_ALARMS} alarms, not {}",
                alarms.len()
            )));
        }
        if alarms
            .iter()
            .any(|(id, _)| id.rule.len() + id.sensor.len() > MAX_NAME_BYTES)
        {
            return Err(invalid("the name of a rule or a sensor is too long"));
        }
        let mut own = OwnDevices::new();
        if let Some(customers) = customers {
            let devices = alarms.iter().map(|(id, _)| id.device.clone()).collect();
            own = self.own_devices(customers, devices).await?;
        }
        let (mut groups, mut refused) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
        let mut stored = BTreeMap::new();
        for (id, since) in alarms {
            let checked = match own.get(&id.device) {
                Some(owner) => check_visible(self, (&id, since), owner, &mut stored)
                    .await?
                    .map(|since| (Customers::from(owner).attribute(by), since)),
                None if customers.is_none() => Ok((by.to_owned(), since)),
                None => Err(AlarmRefusal::NotOpen),
            };
            let (by, since) = match checked {
                Ok(checked) => checked,
                Err(refusal) => {
                    refused.push((id, refusal));
                    continue;
                }
            };
            let partition = self.partition_of_name(id.device.as_str());
            groups.entry((partition, by)).or_default().push((id, since));
        }
        let requests = groups.clone().into_iter().map(|((partition, by), alarms)| {
            let (hub, note) = (String::new(), note.to_owned());
            self.ask(
                partition,
                HandleAlarms {
                    hub,
                    alarms,
                    action,
                    by,
                    note,
                },
            )
        });
        let refusals = try_join_all(requests).await?.into_iter().flatten();
        let pairs = groups.into_values().flatten().zip(refusals);
        refused.extend(pairs.filter_map(|((id, _), refusal)| Some((id, refusal?))));
        Ok(refused)
    }

    /// Returns the mutes that have not ended.
    fn alarm_mutes(&self) -> AlarmMutes {
        let now = self.now();
        let mut mutes = self.context.stored::<AlarmMutes>();
        mutes.by_id.retain(|_, mute| mute.until > now);
        mutes
    }

    /// Like [`Self::alarm_mutes`], without the devices that have been deleted, and the mutes that name only those. With
    /// `customers`, returns only the mutes whose devices are all theirs.
    ///
    /// # Errors
    /// Only with `customers`.
    async fn effective_mutes(&self, customers: Option<&Customers>) -> Result<AlarmMutes, HubError> {
        let mut mutes = self.alarm_mutes();
        let Some(customers) = customers else {
            mutes.remove_devices(&deleted_devices(self, &mutes).await);
            return Ok(mutes);
        };
        let named = BTreeSet::from_iter(mutes.by_id.values().flat_map(|it| &it.devices));
        let own = self
            .own_devices(customers, named.into_iter().cloned().collect())
            .await?;
        mutes
            .by_id
            .retain(|_, mute| mute.devices.iter().any(|it| own.contains_key(it)));
        if mutes
            .by_id
            .values()
            .flat_map(|it| &it.devices)
            .any(|it| !own.contains_key(it))
        {
            mutes.remove_devices(&deleted_devices(self, &mutes).await);
        }
        mutes
            .by_id
            .retain(|_, mute| mute.devices.iter().all(|it| own.contains_key(it)));
        for mute in mutes.by_id.values_mut() {
            // A mute moves with its device, but the words of the former customer do not.
            if mute
                .devices
                .iter()
                .any(|it| mute.author.at < own[it].start())
            {
                (mute.author.by, mute.note) = Default::default();
            }
        }
        Ok(mutes)
    }

    /// Stores a mute, whose `author` has the present time, and returns its id.
    ///
    /// # Errors
    /// 400004 for an invalid mute and past a limit, 409000 past one on customers, 404000 for an unknown rule, 404001 for an unknown device.
    async fn mute_alarms(&self, mute: &AlarmMute) -> Result<u64, HubError> {
        if mute.window().is_some() {
            self.require_level(Level::V0_8, "recurring mutes")?;
        }
        let deleted = deleted_devices(self, &self.alarm_mutes()).await;
        let add = |mutes: &mut AlarmMutes| {
            mutes.remove_devices(&deleted);
            let room = mutes.check_room_for(mute);
            room.map_err(|reason| HubError::new(ErrorCode::GenericConflict, reason))?;
            mutes.add(mute.clone()).map_err(invalid)
        };
        add(&mut self.alarm_mutes())?;
        if mute
            .rule
            .as_ref()
            .is_some_and(|it| it.len() > MAX_NAME_BYTES)
        {
            return Err(invalid("the name of the rule is too long"));
        }
        if let Some(rule) = &mute.rule
            && mute.customers.is_empty()
            && !self.alarm_rule(rule)?.has_sensors()
            && mute.sensor.is_some()
        {
            return Err(invalid(format!(
                "the rule {rule} has no per and no measurement, so its alarms have no sensor"
            )));
        }
        let identities = Vec::from_iter(mute.devices.iter().cloned().map(Identity::device));
        for some in identities.chunks(CONCURRENT_READS) {
            try_join_all(some.iter().map(|identity| self.identity(identity))).await?;
        }
        change_mutes(self, &add).await
    }

    /// Ends a mute.
    ///
    /// # Errors
    /// 404000 if it does not exist.
    async fn unmute_alarms(&self, id: u64) -> Result<(), HubError> {
        let not_found =
            || HubError::new(ErrorCode::GenericNotFound, format!("there is no mute {id}"));
        change_mutes(self, &|mutes| {
            mutes.by_id.remove(&id).map(drop).ok_or_else(not_found)
        })
        .await
        .map(drop)
    }
}

/// Ends the mutes of a rule, so that they do not apply to a later rule with its name.
pub(super) async fn unmute_rule(hub: &HubClient, rule: &str) -> Result<(), HubError> {
    for (id, mute) in hub.alarm_mutes().by_id {
        if mute.rule.as_deref() == Some(rule) {
            hub.unmute_alarms(id).await?;
        }
    }
    Ok(())
}

/// Returns the devices of these mutes that are known to be deleted. A partition without a leader must not hold up a mute.
async fn deleted_devices(hub: &HubClient, mutes: &AlarmMutes) -> BTreeSet<DeviceId> {
    let named = BTreeSet::from_iter(mutes.by_id.values().flat_map(|mute| &mute.devices));
    let identities = Vec::from_iter(named.into_iter().cloned().map(Identity::device));
    let mut deleted = BTreeSet::new();
    let search = async {
        for some in identities.chunks(CONCURRENT_READS) {
            let found = join_all(some.iter().map(|identity| hub.identity(identity))).await;
            for (identity, result) in some.iter().zip(found) {
                if result.is_err_and(|error| error.code() == ErrorCode::DeviceNotFound) {
                    deleted.insert(identity.device.clone());
                }
            }
        }
    };
    let _ = timeout(SEARCH_TIMEOUT, search).await;
    deleted
}

/// Returns the id of the newest mute.
async fn change_mutes(
    hub: &HubClient,
    change: &(dyn Fn(&mut AlarmMutes) -> Result<(), HubError> + Sync),
) -> Result<u64, HubError> {
    let update = hub.update_document("", Precondition::None, |mutes: Option<AlarmMutes>| {
        let mut mutes = mutes.unwrap_or_default();
        change(&mut mutes).map(|()| Some(mutes))
    });
    Ok(Box::pin(update).await?.unwrap_or_default().last_id)
}

/// Checks that a customer sees an alarm with this start, and returns its true start. `stored` caches the open alarms of each
/// device and rule.
async fn check_visible(
    hub: &HubClient,
    (id, since): (&AlarmId, Option<Timestamp>),
    owner: &Ownership,
    stored: &mut BTreeMap<(DeviceId, String), Vec<AlarmRecord>>,
) -> Result<Result<Option<Timestamp>, AlarmRefusal>, HubError> {
    if owner.since.is_never() {
        return Ok(Ok(since));
    }
    let alarms = match stored.entry((id.device.clone(), id.rule.clone())) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => entry.insert(match alarms_of(hub, &id.device, &id.rule).await {
            // Customers do not learn which rules exist.
            Err(error) if error.code() == ErrorCode::GenericNotFound => Vec::new(),
            other => other?,
        }),
    };
    let alarm = alarms.iter().find(|it| it.details.sensor == id.sensor);
    Ok(
        match alarm.and_then(|it| Some((it.since, it.clone().open_for(owner)?))) {
            None => Err(AlarmRefusal::NotOpen),
            Some((_, shown)) if since.is_some_and(|it| it != shown.since) => {
                Err(AlarmRefusal::RaisedAgain)
            }
            Some((start, _)) => Ok(Some(start)),
        },
    )
}

/// Returns the open alarms of a device and a rule.
pub(super) async fn alarms_of(
    hub: &HubClient,
    device: &DeviceId,
    rule: &str,
) -> Result<Vec<AlarmRecord>, HubError> {
    let read = hub.open_alarms(Some(rule), Some(device), None, RuleOptions::MAX_SENSORS);
    Ok(read.await?.0)
}
