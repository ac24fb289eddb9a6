//! Raises and clears the alarms of a partition's silent devices, and clears any alarm whose device or rule has
//! changed.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_model::Timestamp;
use roost_model::alarm::AlarmCounts;
use roost_model::document::{AlarmRule, AlarmRules, DocumentKey, StoredDocument};
use roost_model::kv::{Key, Keyspace};
use roost_partition::operation::{AcknowledgeAlarm, ChangeAlarms, HandleAlarms, RecordRelays};
use roost_partition::{AlarmChange, AlarmMonitor};
use tokio::time::{Instant, sleep};

use super::{Leadership, ServeAtLeader};
use crate::node::alarms::RuleGauge;
use crate::node::offload;
use crate::wire::alarms::{CountAlarms, ReadLastMessages, ReadPastAlarms, ReadPastAlarmsByPrefix};
use crate::wire::error::{Refused, storage_error};
use crate::wire::request::Answer;

const IDLE_INTERVAL: Duration = Duration::from_millis(500);
/// The maximum number of alarm changes per log entry.
const BATCH_ALARMS: usize = 512;

/// The alarm counts of each rule, keyed by the rule's creation time.
pub(super) type RuleCounts = parking_lot::Mutex<Vec<(Timestamp, AlarmCounts)>>;

struct AlarmDuty {
    leadership: Leadership,
    /// The start of the term, or the end of the last outage within it.
    available_since: Timestamp,
    /// By the name and the kind of the rule.
    gauges: BTreeMap<(String, &'static str), [RuleGauge; 2]>,
}

/// Leader task: monitors devices while the hub has alarm rules, or the partition has open alarms.
pub(super) async fn monitor_devices(leadership: Leadership) {
    let mut meta = leadership.context.meta.clone();
    let mut duty = AlarmDuty {
        available_since: leadership.now(),
        gauges: BTreeMap::new(),
        leadership,
    };
    loop {
        let stored = duty.leadership.alarm_rules();
        if let Err(refused) = duty.run(stored.as_ref()).await {
            duty.leadership
                .back_off("monitoring silent devices", &refused)
                .await;
            duty.available_since = duty.leadership.now();
            continue;
        }
        while duty.leadership.are_alarm_rules_current(stored.as_ref()) {
            if meta.changed().await.is_err() {
                return;
            }
        }
    }
}

pub(super) fn read_rules(stored: Option<&StoredDocument>) -> Result<AlarmRules, Refused> {
    let rules = stored.map(StoredDocument::read::<AlarmRules>).transpose();
    let rules = rules.map_err(|error| {
        tracing::error!(%error, "cannot read the alarm rules");
        Refused::Unknown
    })?;
    Ok(rules.unwrap_or_default())
}

/// Returns the label `kind` of a rule's gauge.
fn kind_of(rule: &AlarmRule) -> &'static str {
    if rule.value.is_some() {
        "value"
    } else {
        "silence"
    }
}

impl Leadership {
    pub(super) fn alarm_rules(&self) -> Option<StoredDocument> {
        let meta = self.context.meta_state();
        meta.document(self.context.hub.id(), &DocumentKey::of::<AlarmRules>(""))
            .cloned()
    }

    /// Returns whether `stored` is the current version of the rules.
    pub(super) fn are_alarm_rules_current(&self, stored: Option<&StoredDocument>) -> bool {
        self.alarm_rules().map(|document| document.etag) == stored.map(|document| document.etag)
    }

    /// Returns the hub's name as its events have it.
    pub(super) fn short_hub_name(&self) -> Result<String, Refused> {
        let settings = self.settings().ok_or(Refused::Unknown)?;
        Ok(settings.configuration.name.short().to_owned())
    }
}

impl AlarmDuty {
    /// Applies one version of the rules until it is replaced, or there is nothing left to monitor.
    async fn run(&mut self, stored: Option<&StoredDocument>) -> Result<(), Refused> {
        let leadership = self.leadership.clone();
        let rules = read_rules(stored)?;
        self.gauges
            .retain(|(name, kind), _| rules.by_name.get(name).map(kind_of) == Some(*kind));
        // Otherwise an alarm of the last rule could be raised after that rule's deletion has ended the monitoring.
        drop(leadership.state.alarm_evaluation.lock().await);
        let first = leadership
            .reader()
            .entries(&Key::new(Keyspace::Alarm, ""), None, 1);
        if first.map_err(storage_error)?.is_empty() && stored.is_none() {
            return Ok(());
        }
        leadership.barrier().await?;
        let owned_rules = rules.clone();
        let since = self.available_since;
        let mut monitor = leadership
            .read(move |reader| AlarmMonitor::new(reader, &owned_rules, since).map(Box::new))
            .await?;
        let mut last_step = leadership.now();
        while leadership.are_alarm_rules_current(stored) && !monitor.is_finished() {
            let now = leadership.now();
            if now.since(last_step) >= AlarmRule::MIN_SILENT_FOR {
                // The process was suspended or the clock has jumped, so devices get a grace period again.
                return Err(Refused::Unknown);
            }
            last_step = now;
            let started_at = Instant::now();
            let (mutes, level) = (leadership.context.stored(), leadership.level());
            let changes;
            (changes, monitor) = leadership
                .read(move |_| {
                    monitor.configure(mutes, level, now);
                    Ok((monitor.step(now)?, monitor))
                })
                .await?;
            let elapsed = started_at.elapsed();
            if !leadership.are_alarm_rules_current(stored) {
                // The step may have mistaken an alarm of the new rules for one of a deleted rule.
                break;
            }
            if let Some(counts) = monitor.counts() {
                self.publish(&rules, counts, monitor.withheld());
            }
            for batch in changes.chunks(BATCH_ALARMS) {
                self.propose(batch).await?;
                last_step = leadership.now();
            }
            if monitor.has_backlog() {
                leadership.budget().spend(elapsed).await;
            } else {
                sleep(IDLE_INTERVAL).await;
            }
        }
        Ok(())
    }

    async fn propose(&self, changes: &[AlarmChange]) -> Result<(), Refused> {
        let leadership = &self.leadership;
        let started_at = Instant::now();
        let operation = ChangeAlarms {
            hub: leadership.short_hub_name()?,
            changes: changes.to_vec(),
        };
        leadership.propose(operation).await?;
        let hub = leadership.context.hub.label();
        tracing::debug!(%hub, partition = %leadership.partition(), count = changes.len(), "changed alarms");
        leadership.budget().spend(started_at.elapsed()).await;
        Ok(())
    }

    fn publish(&mut self, rules: &AlarmRules, counts: &[AlarmCounts], withheld: &[u64]) {
        let leadership = &self.leadership;
        let mut published = Vec::new();
        for (((name, rule), counts), withheld) in rules.by_name.iter().zip(counts).zip(withheld) {
            let kind = kind_of(rule);
            let [open, muted] = self.gauges.entry((name.clone(), kind)).or_insert_with(|| {
                RuleGauge::of_alarms(
                    &leadership.context.hub.label(),
                    leadership.partition(),
                    name,
                    kind,
                )
            });
            open.set(counts.open);
            muted.set(*withheld);
            published.push((rule.created_at, *counts));
        }
        *leadership.state.alarm_counts.lock() = published;
    }
}

impl ServeAtLeader for CountAlarms {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        Ok(leadership.state.alarm_counts.lock().clone())
    }
}

impl ServeAtLeader for ReadPastAlarms {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        ReadPastAlarmsByPrefix(self, String::new())
            .serve(leadership)
            .await
    }
}

impl ServeAtLeader for ReadPastAlarmsByPrefix {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Self(request, prefix) = self;
        leadership
            .use_customer_index(request.customers.get())
            .await?;
        leadership.barrier().await?;
        leadership
            .read(move |reader| {
                let devices = (request.device.as_ref(), prefix.as_str());
                reader.past_alarms(
                    request.rule.as_deref(),
                    devices,
                    request.customers.get(),
                    request.before,
                    request.limit as usize,
                )
            })
            .await
    }
}

impl ServeAtLeader for AcknowledgeAlarm {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.propose(self).await
    }
}

impl ServeAtLeader for HandleAlarms {
    async fn serve(mut self, leadership: &Leadership) -> Answer<Self> {
        self.hub = leadership.short_hub_name()?;
        leadership.propose(self).await
    }
}

impl ServeAtLeader for RecordRelays {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.propose(self).await
    }
}

impl ServeAtLeader for ReadLastMessages {
    /// Skips the leadership check (read barrier), because the preceding read of the same devices has performed it.
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let reader = leadership.reader().clone();
        let count = self.0.len();
        let read = move || {
            self.0
                .iter()
                .map(|device| reader.last_message_at(device).map_err(storage_error))
                .collect()
        };
        offload::run(count, read).await?
    }
}
