//! Alarm rules.

use reqwest::Method;
use roost_admin::alarm::{AlarmRule, AlarmRuleRequest};

use super::client::{REQUEST_TIMEOUT, ServiceClient};
use super::error::ServiceError;

impl ServiceClient {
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
