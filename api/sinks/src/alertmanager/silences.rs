//! Keeps a silence in an instance of Alertmanager for each of the hub's mutes.
//!
//! An alert that already fires must go on being sent, or Alertmanager would report it as resolved. Only a silence stops its
//! reminders. The instances of a cluster share their silences, so a mute can get one from each; all of them are expired.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder};
use roost_actors::sink::MuteSource;
use roost_model::HubName;
use roost_model::alarm::AlarmMute;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use url::Url;

use super::{Settings, server};
use crate::http;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often unchanged mutes are compared with the silences, which an instance may have lost, or refused.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);
/// A silence starts this much earlier than its mute, in case the instance's clock is behind.
const CLOCK_MARGIN: Duration = Duration::from_secs(60);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Alertmanager lists expired silences too, for five days by default.
const MAX_LIST_BYTES: usize = 32 << 20;

pub(super) struct Silences {
    pub(super) settings: Arc<Settings>,
    pub(super) client: Client,
    /// The URL for alerts.
    pub(super) url: Url,
    pub(super) hub: HubName,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Silence {
    id: String,
    created_by: String,
    comment: String,
    status: Value,
}

impl Silences {
    /// Follows the mutes for ever. Sends a warning when that begins to fail.
    pub(super) async fn follow(self, mutes: MuteSource, warnings: mpsc::Sender<String>) {
        let mut previous = BTreeMap::new();
        let (mut check_at, mut has_failed) = (Some(Instant::now()), false);
        loop {
            let (stored, now) = mutes();
            let active = stored.by_id.iter().filter(|(_, mute)| mute.until > now);
            let wanted =
                BTreeMap::from_iter(active.map(|(id, mute)| (comment(*id, mute), mute.clone())));
            // A hub that has never had a mute makes no request.
            if stored.last_id > 0
                && (wanted != previous || check_at.is_some_and(|at| at <= Instant::now()))
            {
                let result = self.update(&wanted).await;
                if let Err(error) = &result
                    && !has_failed
                    && !wanted.is_empty()
                {
                    warnings.try_send(self.describe_failure(error)).ok();
                }
                has_failed = result.is_err() && !wanted.is_empty();
                check_at = (result.is_err() || !wanted.is_empty())
                    .then(|| Instant::now() + CHECK_INTERVAL);
                previous = wanted;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns a warning unless the silences can be read.
    pub(super) async fn probe(&self) -> Option<String> {
        self.list()
            .await
            .err()
            .map(|error| self.describe_failure(&error))
    }

    fn describe_failure(&self, error: &str) -> String {
        format!(
            "{}: a mute cannot stop the reminders of an alert that already fires, because /api/v2/silences fails: {error}",
            server(&self.url)
        )
    }

    /// Creates and expires silences until they are those that are `wanted`, by their comments.
    async fn update(&self, wanted: &BTreeMap<String, AlarmMute>) -> Result<(), String> {
        let existing = self.list().await?;
        let mut result = Ok(());
        for silence in existing
            .iter()
            .filter(|it| !wanted.contains_key(&it.comment))
        {
            let request = self.client.delete(self.url_of(&["silence", &silence.id]));
            result = result.and(self.send(request).await.map(drop));
        }
        for (comment, mute) in wanted
            .iter()
            .filter(|(comment, _)| existing.iter().all(|it| it.comment != **comment))
        {
            let silence = json!({
                "matchers": self.matchers(mute),
                "startsAt": mute.author.at.saturating_sub(CLOCK_MARGIN).to_iso(),
                "endsAt": mute.until.to_iso(),
                "createdBy": self.hub.as_str(),
                "comment": comment,
            });
            let request = self
                .client
                .post(self.url_of(&["silences"]))
                .header(CONTENT_TYPE, "application/json");
            result = result.and(self.send(request.body(silence.to_string())).await.map(drop));
        }
        result
    }

    /// Returns the hub's own silences that have not expired.
    async fn list(&self) -> Result<Vec<Silence>, String> {
        let mut url = self.url_of(&["silences"]);
        url.query_pairs_mut()
            .append_pair("filter", &format!("hub=\"{}\"", self.hub));
        let body = self.send(self.client.get(url)).await?;
        let mut all: Vec<Silence> =
            serde_json::from_slice(&body).map_err(|_| "the response is not a list of silences")?;
        all.retain(|it| it.created_by == self.hub.as_str() && it.status["state"] != "expired");
        Ok(all)
    }

    fn matchers(&self, mute: &AlarmMute) -> Vec<Value> {
        let labels = [
            ("hub", Some(self.hub.as_str())),
            ("rule", mute.rule.as_deref()),
            ("sensor", mute.sensor.as_deref()),
        ];
        let labels = labels.into_iter().filter_map(|(name, value)| {
            Some(json!({"name": name, "value": value?, "isRegex": false}))
        });
        // No id has a backslash, so none can end the quotation.
        let devices = Vec::from_iter(mute.devices.iter().map(|id| format!("\\Q{id}\\E")));
        let devices = (!devices.is_empty())
            .then(|| json!({"name": "device", "value": devices.join("|"), "isRegex": true}));
        labels.chain(devices).collect()
    }

    fn url_of(&self, path: &[&str]) -> Url {
        let mut url = self.url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop().extend(path);
        }
        url
    }

    async fn send(&self, request: RequestBuilder) -> Result<Vec<u8>, String> {
        let sent = self
            .settings
            .authorize(request)
            .timeout(REQUEST_TIMEOUT)
            .send()
            .await;
        let response = sent.map_err(|error| error.without_url().to_string())?;
        if !response.status().is_success() {
            return Err(format!("status {}", response.status()));
        }
        http::read_body(response, MAX_LIST_BYTES).await
    }
}

/// Identifies a mute, also after a restore has reused its id.
fn comment(id: u64, mute: &AlarmMute) -> String {
    format!("Mute {id} of {}. {}", mute.author.at.to_iso(), mute.note)
        .trim_end()
        .to_owned()
}
