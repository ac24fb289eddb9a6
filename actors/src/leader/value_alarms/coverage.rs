//! Finds out which devices the rules on values can judge, and serves the requests that need to know.

use std::convert::Infallible;
use std::time::Duration;

use roost_model::document::AlarmRules;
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
    rules: &AlarmRules,
) -> Result<Infallible, Refused> {
    let (hub, partition) = (leadership.context.hub.label(), leadership.partition());
    let on_values = rules
        .by_name
        .iter()
        .filter(|(_, rule)| rule.value.is_some());
    let gauges =
        Vec::from_iter(on_values.map(|(name, _)| RuleGauge::of_devices(&hub, partition, name)));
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
    async fn alarm_survey(&self) -> Result<Option<RuleSurvey>, Refused> {
        self.barrier().await?;
        Ok(self.state.alarm_survey.lock().clone())
    }
}

impl ServeAtLeader for SurveyAlarmRules {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Some(survey) = leadership.alarm_survey().await? else {
            return Ok(Vec::new());
        };
        let counts = leadership.read(move |_| {
            let counts = survey.counts();
            self.raise
                .map_or(Ok(()), |rule| survey.raise_existing(rule))?;
            Ok(counts)
        });
        counts.await
    }
}

impl ServeAtLeader for ListUnjudged {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        match leadership.alarm_survey().await? {
            Some(survey) => {
                leadership
                    .read(move |_| survey.unjudged(self.rule, &self.range))
                    .await
            }
            None => Ok(SortedPage::new(&self.range)),
        }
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
        let survey = leadership.alarm_survey().await?;
        let page = leadership.read(move |reader| {
            let mut page = reader
                .urgent_alarms(&request.filter, &prefix, &request.range)?
                .map(|alarm| (alarm, None));
            if let Some(survey) = survey.filter(|_| request.with_latest_values) {
                survey.add_latest_values(&mut page)?;
            }
            Ok(page)
        });
        page.await
    }
}
