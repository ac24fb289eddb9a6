//! Alarm rules.

use reqwest::Method;
use roost_admin::alarm::{AlarmRule, AlarmRuleRequest};
use roost_model::ErrorCode;

use super::client::{REQUEST_TIMEOUT, ServiceClient};
use super::error::ServiceError;

/// How often an update is tried while other clients change the same rule.
const MAX_ATTEMPTS: usize = 10;

impl ServiceClient {
    /// Reads an alarm rule, with its ETag unless the node runs an earlier release.
    pub(crate) async fn alarm_rule(
        &self,
        name: &str,
    ) -> Result<(AlarmRule, Option<String>), ServiceError> {
        let response = self.get(&["alarms", "rules", name], &[]).await?;
        let etag = response.header("etag").map(str::to_owned);
        Ok((response.json().await?, etag))
    }

    /// Changes the fields of an alarm rule that `changes` has. Never undoes a concurrent change of the others.
    pub(crate) async fn update_alarm_rule(
        &self,
        name: &str,
        changes: &AlarmRuleRequest,
    ) -> Result<AlarmRule, ServiceError> {
        let path = ["alarms", "rules", name];
        let mut attempts = 0;
        loop {
            attempts += 1;
            let (stored, etag) = self.alarm_rule(name).await?;
            let mut rule = changes.clone();
            rule.silent_for.get_or_insert(stored.silent_for);
            rule.target_condition.get_or_insert(stored.target_condition);
            match self
                .send_json_if(Method::PUT, &path, &rule, etag.as_deref())
                .await
            {
                Err(error)
                    if error.is(ErrorCode::PreconditionFailed) && attempts < MAX_ATTEMPTS => {}
                response => return response?.json().await,
            }
        }
    }

    /// Creates an alarm rule. Fails if it exists, unless `replace` is set.
    pub(crate) async fn put_alarm_rule(
        &self,
        name: &str,
        rule: &AlarmRuleRequest,
        replace: bool,
    ) -> Result<AlarmRule, ServiceError> {
        let mut request = self
            .request(Method::PUT, &["alarms", "rules", name], &[])
            .json(rule);
        if !replace {
            request = request.header("If-None-Match", "*");
        }
        self.send(request.timeout(REQUEST_TIMEOUT))
            .await?
            .json()
            .await
    }
}
