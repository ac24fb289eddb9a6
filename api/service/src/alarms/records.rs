//! The acknowledgement and the history of alarms, and dry runs of rules.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use easy_ext::ext;
use futures::future::try_join_all;
use roost_actors::wire::alarms::{
    DryRunAlarmRule, InspectAlarmRule, InspectMeasurementRule, ReadPastAlarms,
    ReadPastAlarmsByPrefix,
};
use roost_actors::{HubClient, HubError};
use roost_model::alarm::{
    Acknowledgement, AlarmAction, AlarmRecord, AlarmRefusal, DryRun, DryRunFindings,
    HistoryPosition, PastAlarm,
};
use roost_model::customer::{Customers, Ownership};
use roost_model::document::AlarmRuleSpec;
use roost_model::{DeviceId, ErrorCode, Timestamp};
use roost_partition::AcknowledgeAlarm;

use super::AlarmsExt as _;
use super::handling::{AlarmHandlingExt as _, alarms_of};
use crate::measurements::MeasurementsExt as _;

const DRY_RUN_PERIOD: Duration = Duration::from_secs(24 * 3600);
const MAX_HISTORY_PAGE: usize = 1000;

/// Acknowledgements, past alarms and dry runs.
#[ext(AlarmRecordsExt)]
pub impl HubClient {
    /// Records that `by` has acknowledged an open alarm, unless somebody has, and returns the alarm. Under a rule
    /// with `per`, acknowledges those of all of the device's sensors, and returns the first. `ownership` is given if the caller is a customer.
    ///
    /// # Errors
    /// 404000 if it is not open, 404001 for an unknown device. 412001 if `since` is given and the alarm was raised at
    /// another time.
    async fn acknowledge_alarm(
        &self,
        device: &DeviceId,
        rule: &str,
        (by, ownership): (&str, Option<&Ownership>),
        since: Option<Timestamp>,
    ) -> Result<AlarmRecord, HubError> {
        let not_open = || {
            let reason = format!("device {device} has no open alarm of the rule {rule:.64}");
            HubError::new(ErrorCode::GenericNotFound, reason)
        };
        let visible = async || {
            let all = alarms_of(self, device, rule).await?.into_iter();
            Ok::<_, HubError>(Vec::from_iter(all.filter_map(|alarm| match ownership {
                Some(owner) => alarm.open_for(owner),
                None => Some(alarm),
            })))
        };
        let mut alarms = visible().await?;
        let customers = ownership.map(Customers::from);
        alarms.first().ok_or_else(not_open)?;
        alarms.retain(|alarm| since.is_none_or(|since| since == alarm.since));
        let Some(mut alarm) = alarms.first().cloned() else {
            let reason = AlarmRefusal::RaisedAgain.to_string();
            return Err(HubError::new(ErrorCode::PreconditionFailed, reason));
        };
        if alarms.iter().all(|alarm| alarm.acknowledgement.is_some()) {
            return Ok(alarm);
        }
        let name = customers.as_ref().map(|it| it.attribute(by));
        let own = Acknowledgement::new(name.as_deref().unwrap_or(by), self.now());
        if customers.is_some() || alarms.iter().any(|alarm| !alarm.details.sensor.is_empty()) {
            let ids = alarms
                .iter()
                .map(|alarm| (alarm.id(), Some(alarm.since)))
                .collect();
            self.handle_alarms(ids, AlarmAction::Acknowledge, (by, customers.as_ref()), "")
                .await?;
        } else {
            let request = AcknowledgeAlarm {
                device: device.clone(),
                rule: rule.to_owned(),
                since: alarm.since,
                by: own.by.clone(),
            };
            let written = self
                .ask(self.partition_of_name(device.as_str()), request)
                .await;
            written.map_err(|error| match error.code() {
                ErrorCode::PreconditionFailed => not_open(),
                _ => error,
            })?;
        }
        // Somebody else may have been first, and the alarm may have been cleared by now.
        let stored = visible().await.unwrap_or_default();
        let stored = stored
            .into_iter()
            .find(|stored| stored.since == alarm.since);
        alarm.acknowledgement = stored.and_then(|it| it.acknowledgement).or(Some(own));
        Ok(alarm)
    }

    /// Returns up to `limit` cleared alarms, the most recently cleared first. If there are more, also returns the next
    /// call's `before`.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn alarm_history(
        &self,
        rule: Option<&str>,
        (device, device_prefix): (Option<&DeviceId>, &str),
        customers: Option<&Customers>,
        before: Option<HistoryPosition>,
        limit: usize,
    ) -> Result<(Vec<PastAlarm>, Option<HistoryPosition>), HubError> {
        let limit = limit.clamp(1, MAX_HISTORY_PAGE);
        let mut partitions = BTreeSet::from_iter(self.partitions());
        if let Some(device) = device {
            let count = self.partition_count().max(1);
            let ranges = self.former_partitions().ranges_of(device, count);
            partitions = ranges.into_iter().map(|(partition, _)| partition).collect();
        }
        let request = ReadPastAlarms {
            customers: customers.cloned().into(),
            rule: rule.map(str::to_owned),
            device: device.cloned(),
            before,
            limit: limit as u32 + 1,
        };
        let requests = partitions
            .into_iter()
            .map(async |partition| match device_prefix {
                "" => self.ask(partition, request.clone()).await,
                prefix => {
                    self.ask(
                        partition,
                        ReadPastAlarmsByPrefix(request.clone(), prefix.to_owned()),
                    )
                    .await
                }
            });
        let mut found = Vec::from_iter(try_join_all(requests).await?.into_iter().flatten());
        found.sort_by_key(|(position, _)| Reverse(*position));
        let last = (found.len() > limit).then(|| found[limit - 1].0);
        found.truncate(limit);
        Ok((found.into_iter().map(|(_, past)| past).collect(), last))
    }

    /// Returns the alarms that a rule on values would have raised in the last day, given the current devices and twins.
    /// Leaves out the oldest events if time runs out, and those beyond a partition's share of `max_events`.
    ///
    /// # Errors
    /// 400004 for an invalid rule or one on silence, 503001 when a
    /// partition has no leader.
    async fn dry_run_alarm_rule(
        &self,
        name: &str,
        spec: &AlarmRuleSpec,
        max_events: Option<u64>,
    ) -> Result<(DryRun, DryRunFindings), HubError> {
        let rule = self.preview_alarm_rule(name, spec)?;
        if rule.value.is_none() {
            let reason = "only a rule with raiseWhen can be tried on past events";
            return Err(HubError::new(ErrorCode::ArgumentInvalid, reason));
        }
        let partitions = u64::from(self.partition_count().max(1));
        let now = self.now();
        let measurement = rule
            .measurement()
            .map(|name| self.measurement(&name))
            .transpose()?;
        let request = DryRunAlarmRule {
            name: name.to_owned(),
            rule: Box::new(rule),
            from: now.saturating_sub(DRY_RUN_PERIOD),
            max_events: max_events.map_or(u64::MAX, |all| all.div_ceil(partitions)),
        };
        let mut result = DryRun::default();
        let mut findings = DryRunFindings::default();
        let parts = match measurement {
            Some(it) => {
                self.ask_all(InspectMeasurementRule(request, Some(Box::new(it))))
                    .await?
            }
            None => self.ask_all(InspectAlarmRule(request)).await?,
        };
        for (part, found) in parts {
            result.merge(part);
            findings.coverage.merge(found.coverage);
            findings.warnings.extend(found.warnings);
        }
        Ok((result, findings))
    }
}
