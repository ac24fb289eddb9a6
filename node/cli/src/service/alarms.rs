//! Alarms and their rules.

use reqwest::{Method, RequestBuilder};
use roost_admin::alarm::{Alarm, AlarmPage, AlarmRule, AlarmRuleRequest};
use roost_model::{DeviceId, ErrorCode};
use serde::Serialize;

use super::client::{REQUEST_TIMEOUT, ServiceClient};
use super::error::ServiceError;

/// How often an update is tried while other clients change the same rule.
const MAX_ATTEMPTS: usize = 10;
const MAX_PAGE_SIZE: usize = 1000;

impl ServiceClient {
    /// Reads the pages of a list of alarms until it ends, or `limit` alarms have been read.
    pub(crate) async fn alarms(
        &self,
        path: &[&str],
        filter: &[(&str, &str)],
        limit: usize,
    ) -> Result<Vec<Alarm>, ServiceError> {
        let mut alarms = Vec::new();
        let mut cursor: Option<String> = None;
        loop {
            let max = (limit - alarms.len()).min(MAX_PAGE_SIZE).to_string();
            let mut query = vec![("max", max.as_str())];
            query.extend_from_slice(filter);
            query.extend(cursor.as_deref().map(|cursor| ("cursor", cursor)));
            let page: AlarmPage = self.get(path, &query).await?.json().await?;
            alarms.extend(page.alarms);
            cursor = page.cursor;
            if cursor.is_none() || alarms.len() >= limit {
                return Ok(alarms);
            }
        }
    }

    /// Acknowledges the open alarm of a rule for a device.
    pub(crate) async fn acknowledge_alarm(
        &self,
        device: &DeviceId,
        rule: &str,
    ) -> Result<Alarm, ServiceError> {
        let device = device.as_str();
        let path = ["alarms", "rules", rule, "devices", device, "acknowledge"];
        let response = self.send_bytes(Method::POST, &path, Vec::new()).await?;
        response.json().await
    }

    /// Reads an alarm rule, with its ETag.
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
        is_dry_run: bool,
    ) -> Result<AlarmRule, ServiceError> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let (stored, etag) = self.alarm_rule(name).await?;
            let mut request = self.rule_request(name, &merged(changes, stored), is_dry_run);
            if let Some(etag) = etag {
                request = request.header("If-Match", etag);
            }
            match self.send(request).await {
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
        rule: &(impl Serialize + Sync),
        replace: bool,
        is_dry_run: bool,
    ) -> Result<AlarmRule, ServiceError> {
        let mut request = self.rule_request(name, rule, is_dry_run);
        if !replace {
            request = request.header("If-None-Match", "*");
        }
        self.send(request).await?.json().await
    }

    fn rule_request(&self, name: &str, rule: &impl Serialize, is_dry_run: bool) -> RequestBuilder {
        let query = Vec::from_iter(is_dry_run.then_some(("dryRun", "true")));
        let request = self.request(Method::PUT, &["alarms", "rules", name], &query);
        request.json(rule).timeout(REQUEST_TIMEOUT)
    }
}

/// Completes `changes` with the stored fields. The hub itself keeps an omitted severity, and refuses a change between
/// silence and values.
fn merged(changes: &AlarmRuleRequest, stored: AlarmRule) -> AlarmRuleRequest {
    let mut rule = changes.clone();
    rule.target_condition.get_or_insert(stored.target_condition);
    if changes.raise_when.is_none() {
        rule.silent_for.get_or_insert(stored.silent_for);
    }
    if changes.silent_for.is_none() {
        rule.raise_when = rule.raise_when.or(stored.raise_when);
        rule.hold_for = rule.hold_for.or(stored.hold_for);
        rule.clear_when = rule.clear_when.or(stored.clear_when);
    }
    rule
}
