//! Finds out which devices the rules on values can judge, and serves the requests that need to know.

use std::convert::Infallible;
use std::time::Duration;

use roost_model::page::SortedPage;
use roost_partition::RuleSurvey;
use tokio::time::{Instant, sleep};

use crate::leader::{Leadership, ServeAtLeader};
use crate::node::alarms::RuleGauge;
use crate::wire::alarms::{
    ListUnjudged, ListUrgentAlarms, ListUrgentAlarmsByPrefix, SurveyAlarmRules,
};
use crate::wire::error::Refused;
use crate::wire::request::Answer;

const IDLE_INTERVAL: Duration = Duration::from_millis(500);

/// Runs a survey as background work, and publishes its counts, until it fails.
pub(super) async fn run_survey(
    leadership: &Leadership,
    survey: RuleSurvey,
    rules: &[String],
) -> Result<Infallible, Refused> {
    let (hub, partition) = (leadership.context.hub.label(), leadership.partition());
    let gauges = Vec::from_iter(
        rules
            .iter()
            .map(|it| RuleGauge::of_devices(&hub, partition, it)),
    );
    loop {
        let (survey, started_at) = (survey.clone(), Instant::now());
        let (has_more, counts) = leadership
            .read(move |_| Ok((survey.step()?, survey.counts())))
            .await?;
        for ([judged, faulty, missing], (_, counts)) in gauges.iter().zip(counts) {
            judged.set(counts.judged);
            faulty.set(counts.faulty);
            missing.set(counts.unjudged - counts.faulty);
        }
        if has_more {
            leadership.budget().spend(started_at.elapsed()).await;
        } else {
            sleep(IDLE_INTERVAL).await;
        }
    }
}

impl Leadership {
    async fn alarm_surveys(&self) -> Result<Vec<RuleSurvey>, Refused> {
        self.barrier().await?;
        Ok(self.state.alarm_surveys.lock().values().cloned().collect())
    }
}

impl ServeAtLeader for SurveyAlarmRules {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let surveys = leadership.alarm_surveys().await?;
        let counts = leadership.read(move |_| {
            let counts = surveys.iter().flat_map(RuleSurvey::counts).collect();
            if let Some(rule) = self.raise {
                surveys.iter().try_for_each(|it| it.raise_existing(rule))?;
            }
            Ok(counts)
        });
        counts.await
    }
}

impl ServeAtLeader for ListUnjudged {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let surveys = leadership.alarm_surveys().await?;
        let page = leadership.read(move |_| {
            let mut page = SortedPage::new(&self.range);
            for survey in surveys {
                page.merge(survey.unjudged(self.rule, &self.range)?);
            }
            Ok(page)
        });
        page.await
    }
}

impl ServeAtLeader for ListUrgentAlarms {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        ListUrgentAlarmsByPrefix(self, String::new())
            .serve(leadership)
            .await
    }
}

impl ServeAtLeader for ListUrgentAlarmsByPrefix {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Self(request, prefix) = self;
        leadership
            .use_customer_index(request.filter.customers.get())
            .await?;
        let surveys = leadership.alarm_surveys().await?;
        let page = leadership.read(move |reader| {
            let mut page = reader
                .urgent_alarms(&request.filter, &prefix, &request.range)?
                .map(|alarm| (alarm, None));
            for survey in surveys.iter().filter(|_| request.with_latest_values) {
                survey.add_latest_values(&mut page, !request.filter.customers.is_empty())?;
            }
            if let Some(customers) = request
                .filter
                .customers
                .get()
                .filter(|_| !page.items.is_empty())
            {
                let devices = Vec::from_iter(
                    page.items
                        .iter()
                        .map(|(_, (alarm, _))| alarm.device.clone()),
                );
                let own = reader.own_devices(customers, &devices)?;
                for (_, (alarm, latest)) in &mut page.items {
                    latest.take_if(|it| {
                        own.get(&alarm.device)
                            .is_none_or(|own| it.message_at < own.since)
                    });
                }
            }
            Ok(page)
        });
        page.await
    }
}
