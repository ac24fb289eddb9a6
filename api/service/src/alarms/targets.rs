//! The devices that an alarm rule watches, and which of them it can judge.

use std::collections::BTreeMap;
use std::time::Duration;

use easy_ext::ext;
use roost_actors::wire::alarms::{ListUnjudged, SurveyAlarmRules};
use roost_actors::{HubClient, HubError};
use roost_model::alarm::{CoverageCounts, UnjudgedDevice};
use roost_model::job::JobTargets;
use roost_model::page::{PageRange, SortedPage};
use roost_model::query::Source;
use roost_model::{ETag, ErrorCode};
use tokio::time::{Instant, sleep};

use super::AlarmsExt as _;
use crate::jobs::preview_targets;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a request to raise existing alarms waits for them. It is less than the command's timeout.
const RAISE_TIMEOUT: Duration = Duration::from_secs(50);
/// How much of that it first waits for the survey of the devices, so that it can count them.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(20);

/// The coverage of alarm rules.
#[ext(AlarmTargetsExt)]
pub impl HubClient {
    /// Counts the devices that meet a rule's stored target condition, including disabled ones. Scans the registry.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn count_alarm_targets(&self, condition: &str) -> Result<u64, HubError> {
        let is_empty = condition.trim().is_empty();
        let targets = JobTargets::Condition(if is_empty { "*" } else { condition }.to_owned());
        let preview = preview_targets(self, &targets, Source::Devices, [None, None], None);
        Ok(preview.await?.devices)
    }

    /// Returns how many devices each rule on values can judge, by the rule's name. Waits up to `timeout` for counts that
    /// are not partial.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn alarm_coverage(
        &self,
        timeout: Duration,
    ) -> Result<BTreeMap<String, CoverageCounts>, HubError> {
        let deadline = Instant::now() + timeout;
        loop {
            let all = survey_alarm_rules(self, None).await?;
            if Instant::now() >= deadline || all.values().all(|counts| !counts.is_partial) {
                return Ok(all);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns a page of the devices that a rule cannot judge, those with a fault first.
    ///
    /// # Errors
    /// 404000 for an unknown rule, 503001 when a partition has no leader.
    async fn unjudged_devices(
        &self,
        rule: &str,
        range: PageRange,
    ) -> Result<SortedPage<UnjudgedDevice>, HubError> {
        let (rule, mut page) = (self.alarm_rule(rule)?.etag(), SortedPage::new(&range));
        self.ask_all(ListUnjudged { rule, range })
            .await?
            .into_iter()
            .for_each(|part| page.merge(part));
        Ok(page)
    }

    /// Starts the alarms of the devices that [already meet](CoverageCounts::meeting) a rule, and returns the number of
    /// those devices.
    ///
    /// # Errors
    /// As [`AlarmTargetsExt::unjudged_devices`]. 400004 for a rule on silence. 503001 if time runs out; a repeated
    /// request continues the work.
    async fn raise_existing_alarms(&self, name: &str) -> Result<u64, HubError> {
        let rule = self.alarm_rule(name)?;
        if rule.trigger().is_none() {
            let reason = "a rule with silentFor raises its alarms without a request";
            return Err(HubError::new(ErrorCode::ArgumentInvalid, reason));
        }
        let deadline = Instant::now() + RAISE_TIMEOUT;
        self.alarm_coverage(SURVEY_TIMEOUT).await?;
        let mut devices = 0;
        while Instant::now() < deadline {
            let counts = survey_alarm_rules(self, Some(rule.etag()))
                .await?
                .remove(name)
                .unwrap_or_default();
            devices = devices.max(counts.meeting);
            if counts.meeting == 0 && !counts.is_partial {
                return Ok(devices);
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(HubError::unavailable(
            "the hub has not examined all devices yet: repeat the request to raise the remaining alarms",
        ))
    }
}

async fn survey_alarm_rules(
    hub: &HubClient,
    raise: Option<ETag>,
) -> Result<BTreeMap<String, CoverageCounts>, HubError> {
    let mut rules = hub.alarm_rules()?;
    rules.retain(|_, rule| rule.value.is_some());
    if rules.is_empty() {
        return Ok(BTreeMap::new());
    }
    let parts = hub.ask_all(SurveyAlarmRules { raise }).await?;
    let sums = rules.into_iter().map(|(name, rule)| {
        let (etag, mut sum) = (rule.etag(), CoverageCounts::default());
        for part in &parts {
            match part.iter().find(|(other, _)| *other == etag) {
                Some((_, counts)) => sum.merge(*counts),
                None => sum.is_partial = true,
            }
        }
        (name, sum)
    });
    Ok(sums.collect())
}
