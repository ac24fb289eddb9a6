//! Keeps a silence in an instance of Alertmanager for each of the hub's mutes.
//!
//! An alert that already fires must go on being sent, or Alertmanager would report it as resolved. Only a silence stops its
//! reminders. The instances of a cluster share their silences, so a mute can get one from each; all of them are expired.
//!
//! Hubs may share a name, so a silence's comment begins with the id of its hub. `createdBy` has only the name, by which
//! a node of release 0.7 finds the silences.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder};
use roost_actors::sink::MuteSource;
use roost_model::alarm::{AlarmMute, AlarmMutes};
use roost_model::lineage::HubLineage;
use roost_model::{HubName, Timestamp};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use url::Url;

use super::{Settings, server};
use crate::http;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often unchanged mutes are compared with the silences. An instance saves those only every 15 minutes, so a crash
/// can lose a silence, or revive an expired one.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);
/// A silence starts this much earlier than its mute, in case the instance's clock is behind.
const CLOCK_MARGIN: Duration = Duration::from_secs(60);
/// How long the silence of an endpoint test lasts. It allows for an instance's clock that is ahead.
const TEST_LIFETIME: Duration = CLOCK_MARGIN;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Alertmanager lists expired silences too, for five days by default.
const MAX_LIST_BYTES: usize = 32 << 20;

/// Mutes by the comments of their silences, without the hub's id.
type Mutes = BTreeMap<String, AlarmMute>;

pub(super) struct Silences {
    pub(super) settings: Arc<Settings>,
    pub(super) client: Client,
    /// The URL for alerts.
    pub(super) url: Url,
    pub(super) hub: HubName,
    pub(super) lineage: Option<HubLineage>,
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
        let (mut check_at, mut has_failed) = (Instant::now(), false);
        loop {
            let (stored, now) = mutes();
            let wanted = active_by_comment(&stored, now);
            // A hub that has never had a mute makes no request.
            if stored.last_id > 0 && (wanted != previous || check_at <= Instant::now()) {
                let result = match self.list().await {
                    Ok(existing) => self.update(&existing, &wanted).await,
                    // A proxy need not admit silences while there are no mutes.
                    Err(_) if wanted.is_empty() && previous.is_empty() => Ok(()),
                    Err(error) => Err(error),
                };
                let had_failed = std::mem::replace(&mut has_failed, result.is_err());
                if let Err(error) = result
                    && !had_failed
                {
                    warnings.try_send(self.describe_failure(&error)).ok();
                }
                check_at = Instant::now() + CHECK_INTERVAL;
                previous = wanted;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns a warning if the silences cannot be read, or one that is missing cannot be created.
    ///
    /// Only a missing silence is tried, because even expired ones count toward an instance's limit. It is brief, because
    /// a paused endpoint would not expire it.
    pub(super) async fn probe(&self, mutes: &AlarmMutes, now: Timestamp) -> Option<String> {
        let checked = async {
            let existing = self.list().await?;
            let wanted = active_by_comment(mutes, now);
            let Some((comment, mute)) = missing(&existing, &wanted).pop() else {
                return Ok(());
            };
            let until = mute.until.min(now.saturating_add(TEST_LIFETIME));
            self.create(&format!("Test: {comment}"), mute, until).await
        };
        checked
            .await
            .err()
            .map(|error| self.describe_failure(&error))
    }

    fn describe_failure(&self, error: &str) -> String {
        format!(
            "{}: a mute cannot stop the reminders of an alert that already fires, or end its silence, because \
             /api/v2/silences fails: {error}",
            server(&self.url)
        )
    }

    /// Creates and expires silences until they are those that are `wanted`.
    async fn update(&self, existing: &[Silence], wanted: &Mutes) -> Result<(), String> {
        let mut result = Ok(());
        for silence in existing
            .iter()
            .filter(|it| !wanted.contains_key(&it.comment))
        {
            let request = self.client.delete(self.url_of(&["silence", &silence.id]));
            result = result.and(self.send(request).await.map(drop));
        }
        for (comment, mute) in missing(existing, wanted) {
            result = result.and(self.create(comment, mute, mute.until).await);
        }
        result
    }

    async fn create(
        &self,
        comment: &str,
        mute: &AlarmMute,
        until: Timestamp,
    ) -> Result<(), String> {
        let silence = json!({
            "matchers": self.matchers(mute),
            "startsAt": mute.author.at.saturating_sub(CLOCK_MARGIN).to_iso(),
            "endsAt": until.to_iso(),
            "createdBy": self.hub.as_str(),
            "comment": with_owner(comment, self.lineage.as_ref()),
        });
        let request = self
            .client
            .post(self.url_of(&["silences"]))
            .header(CONTENT_TYPE, "application/json");
        self.send(request.body(silence.to_string())).await.map(drop)
    }

    /// Returns the hub's own silences that have not expired, without the hub's id in their comments.
    async fn list(&self) -> Result<Vec<Silence>, String> {
        let mut url = self.url_of(&["silences"]);
        url.query_pairs_mut()
            .append_pair("filter", &format!("hub=\"{}\"", self.hub));
        let body = self.send(self.client.get(url)).await?;
        let mut all: Vec<Silence> =
            serde_json::from_slice(&body).map_err(|_| "the response is not a list of silences")?;
        all.retain(|it| it.created_by == self.hub.as_str() && it.status["state"] != "expired");
        let own = all.into_iter().filter_map(|silence| {
            let comment = own_comment(&silence.comment, self.lineage.as_ref())?.to_owned();
            Some(Silence { comment, ..silence })
        });
        Ok(own.collect())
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
        let status = response.status();
        if !status.is_success() {
            let reason = http::read_body_prefix(response).await;
            return Err(format!("HTTP {status} {}", reason.trim()));
        }
        http::read_body(response, MAX_LIST_BYTES).await
    }
}

fn active_by_comment(mutes: &AlarmMutes, now: Timestamp) -> Mutes {
    let active = mutes.by_id.iter().filter_map(|(id, mute)| {
        let occurrence = AlarmMute {
            until: mute.active_until(now)?,
            ..mute.clone()
        };
        Some((comment(*id, &occurrence), occurrence))
    });
    active.collect()
}

/// Returns the mutes that have no silence.
fn missing<'m>(existing: &[Silence], wanted: &'m Mutes) -> Vec<(&'m String, &'m AlarmMute)> {
    let is_missing =
        |(comment, _): &(&String, _)| existing.iter().all(|it| it.comment != **comment);
    wanted.iter().filter(is_missing).collect()
}

/// Identifies a mute, or an occurrence of a recurring one, also after a restore has reused its id.
fn comment(id: u64, mute: &AlarmMute) -> String {
    let end = mute
        .window()
        .map(|_| format!(", until {}", mute.until.to_iso()));
    let (created, end) = (mute.author.at.to_iso(), end.unwrap_or_default());
    format!("Mute {id} of {created}{end}. {}", mute.note)
        .trim_end()
        .to_owned()
}

fn with_owner(comment: &str, lineage: Option<&HubLineage>) -> String {
    match lineage {
        Some(lineage) => format!("Hub {}: {comment}", lineage.id()),
        None => comment.to_owned(),
    }
}

/// The inverse of [`with_owner`]. Returns `None` for the silence of another hub.
///
/// A hub also owns the silences of those that it was restored from, and those of release 0.7, which have no id. Otherwise
/// they would hide alarms after their mutes have ended.
fn own_comment<'c>(comment: &'c str, lineage: Option<&HubLineage>) -> Option<&'c str> {
    let Some(tagged) = comment.strip_prefix("Hub ") else {
        return Some(comment);
    };
    let (owner, rest) = tagged.split_once(": ")?;
    let is_own = lineage?.ids().any(|id| id.to_string() == owner);
    is_own.then_some(rest)
}

#[cfg(test)]
mod tests {
    use roost_model::HubId;
    use roost_model::lineage::GlobalHubId;

    use super::*;

    #[test]
    fn a_hub_owns_its_silences_those_of_its_ancestors_and_those_without_an_id() {
        let id = |cluster| GlobalHubId {
            cluster,
            hub: HubId(0),
        };
        let (hub, namesake) = (HubLineage::root(id(1)), HubLineage::root(id(2)));
        let restored = hub.child(id(3));
        let comment = "Mute 1 of 2026-01-01T00:00:00Z. Hub a: b";
        for (creator, reader, is_own) in [
            (Some(&hub), &hub, true),
            (Some(&hub), &restored, true),
            (None, &hub, true),
            (Some(&namesake), &hub, false),
            (Some(&restored), &hub, false),
        ] {
            let written = with_owner(comment, creator);
            let read = own_comment(&written, Some(reader));
            assert_eq!(read, is_own.then_some(comment), "{written}");
        }
    }
}
