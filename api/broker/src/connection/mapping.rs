//! Topics that are mapped to twins and direct methods.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use roost_actors::TroubleKind;
use roost_edge::{MethodReply, MethodRequest, Refusal, Session};
use roost_model::plain::Publish;
use roost_model::{Channel, Channels, ErrorCode, Identity};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::children::ATTACH_CONCURRENCY;
use super::{Connection, note_refusal};
use crate::filter::{Filter, excerpt};
use crate::message::topic_level;
use crate::template::{CHILD, DEVICE, METHOD, RID, Template};

/// The status of a method for which the client has no subscription.
const NOT_IMPLEMENTED: i32 = 501;
/// How long a SUBSCRIBE waits for the twin. The connection handles no other packet meanwhile, and cannot be stopped.
const TWIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The method calls that wait for a response, the oldest first.
#[derive(Debug, Default)]
pub(super) struct PendingMethods {
    calls: Vec<PendingMethod>,
    last_rid: u64,
}

#[derive(Debug)]
struct PendingMethod {
    rid: String,
    response_topic: String,
    reply: MethodReply,
}

impl PendingMethods {
    pub(super) fn expects_response_on(&self, topic: &str) -> bool {
        self.calls.iter().any(|call| call.response_topic == topic)
    }

    /// Completes the call that a publish responds to. Without correlation data, completes the oldest call with that
    /// response topic.
    pub(super) fn complete(&mut self, publish: &Publish) {
        self.calls.retain(|call| !call.reply.is_over());
        let is_match = |call: &PendingMethod| {
            call.response_topic == publish.topic
                && publish
                    .correlation_data
                    .as_deref()
                    .is_none_or(|data| data == call.rid.as_bytes())
        };
        let Some(index) = self.calls.iter().position(is_match) else {
            return;
        };
        let status = publish
            .user_properties
            .iter()
            .find(|(name, _)| name == "status");
        let status = status.map_or(200, |(_, status)| status.trim().parse().unwrap_or(500));
        let payload = if publish.payload.is_empty() {
            Vec::new()
        } else {
            as_json(&String::from_utf8_lossy(&publish.payload)).into_bytes()
        };
        self.calls.remove(index).reply.send(status, payload);
    }
}

/// Returns valid JSON unchanged, and any other text as a JSON string.
fn as_json(text: &str) -> String {
    match serde_json::from_str::<&RawValue>(text) {
        Ok(json) => json.get().to_owned(),
        Err(_) => Value::from(text).to_string(),
    }
}

impl Connection {
    /// Merges a payload into the twins that its topic maps to. The tasks end when the update is durable or was refused.
    pub(super) async fn update_reported(&mut self, publish: &Publish) -> Vec<JoinHandle<()>> {
        let profile = Arc::clone(&self.profile);
        let own = Arc::clone(&self.session);
        let mut reports = Vec::new();
        for reported in &profile.reported {
            let Some(captures) = reported
                .topic
                .capture_for(own.identity().device.as_str(), &publish.topic)
            else {
                continue;
            };
            let target = match captures.child {
                Some(child) => self.child_session(child).await,
                None => Ok(Some(Arc::clone(&own))),
            };
            let started = match target {
                Ok(Some(session)) => {
                    start_reported_update(&session, &reported.path, &publish.payload).await
                }
                Ok(None) => continue,
                Err(refusal) => Err(refusal),
            };
            let own = Arc::clone(&own);
            let topic = excerpt(&publish.topic).to_owned();
            reports.push(self.hub.edge.client().spawn(async move {
                let reported = async { started?.await };
                if let Err(refusal) = reported.await {
                    let reason = format!(
                        "the message on {topic:?} is stored, but not in the twin: {refusal}"
                    );
                    note_refusal(
                        &own,
                        TroubleKind::RequestRefused,
                        &Refusal::new(refusal.code(), reason),
                    );
                }
            }));
        }
        reports
    }

    /// Returns the values of the placeholders for this connection or one of its children, or `None` if the template
    /// does not apply to `target`.
    fn placeholders<'a>(
        &'a self,
        template: &Template,
        target: &'a Identity,
    ) -> Option<[(&'static str, &'a str); 2]> {
        let own = self.identity();
        let id = target.device.as_str();
        let applies =
            template.has(CHILD) == (target != own) && (target == own || !id.contains(['+', '#']));
        applies.then_some([(DEVICE, own.device.as_str()), (CHILD, id)])
    }

    /// Returns the channels of this connection, or of a child, for which there is a matching filter.
    pub(super) fn subscribed_channels(&self, target: &Identity) -> Channels {
        let is_subscribed = |template: &Template| {
            let mapped = self
                .placeholders(template, target)
                .and_then(|values| template.filter(&values));
            mapped.is_some_and(|mapped| {
                self.subscriptions
                    .iter()
                    .any(|subscription| subscription.filter.intersect(&mapped).is_some())
            })
        };
        let receives_commands =
            target == self.identity() && !target.is_module() && !self.subscriptions.is_empty();
        let channels = [
            (Channel::DeviceBound, receives_commands),
            (
                Channel::DesiredProperties,
                self.profile.desired.iter().any(is_subscribed),
            ),
            (
                Channel::Methods,
                self.profile
                    .methods
                    .iter()
                    .any(|methods| is_subscribed(&methods.request)),
            ),
        ];
        channels
            .into_iter()
            .filter_map(|(channel, is_subscribed)| is_subscribed.then_some(channel))
            .collect()
    }

    /// Updates the channel subscriptions of `targets`. A target is sent its full desired properties if it newly
    /// subscribes to them or one of `new_filters` matches their topic.
    pub(super) async fn sync_channels(
        &mut self,
        targets: Vec<Identity>,
        new_filters: &[Filter],
    ) -> Result<(), Refusal> {
        let mut changes = Vec::new();
        for target in targets {
            let wanted = self.subscribed_channels(&target);
            let topics = self.desired_topics(&target);
            let is_resubscribed = topics
                .iter()
                .any(|topic| new_filters.iter().any(|filter| filter.matches(topic)));
            let Some((session, channels, _)) = self.outbound_state(&target) else {
                continue;
            };
            let wants_desired = |channels: Channels| channels.contains(Channel::DesiredProperties);
            let fetch_desired =
                wants_desired(wanted) && (is_resubscribed || !wants_desired(*channels));
            let change = (std::mem::replace(channels, wanted) != wanted).then_some(wanted);
            changes.push(change_channels(Arc::clone(session), change, fetch_desired));
        }
        let mut changes = stream::iter(changes).buffered(ATTACH_CONCURRENCY);
        while let Some((target, changed)) = changes.next().await {
            match changed {
                Ok(Some((version, desired))) => self.send_desired(&target, version, desired),
                Err(refusal) if target == *self.identity() || refusal.is_transient() => {
                    return Err(refusal);
                }
                // The child's session has ended; its next message attaches it again.
                Ok(None) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// Returns the session, channels and last desired version of this connection or a child.
    fn outbound_state(
        &mut self,
        target: &Identity,
    ) -> Option<(&Arc<Session>, &mut Channels, &mut u64)> {
        if target == self.session.identity() {
            return Some((&self.session, &mut self.channels, &mut self.desired_version));
        }
        let child = self.children.as_mut()?.attached.get_mut(&target.device)?;
        Some((
            &child.session,
            &mut child.channels,
            &mut child.desired_version,
        ))
    }

    fn desired_topics(&self, target: &Identity) -> Vec<String> {
        let topic =
            |template: &Template| Some(template.render(&self.placeholders(template, target)?));
        self.profile.desired.iter().filter_map(topic).collect()
    }

    /// Sends a patch of the desired properties, unless the client has that version already.
    pub(super) fn on_desired(&mut self, target: &Identity, version: u64, patch: Bytes) {
        if self
            .outbound_state(target)
            .is_some_and(|(_, _, sent)| *sent < version)
        {
            self.send_desired(target, version, patch);
        }
    }

    fn send_desired(&mut self, target: &Identity, version: u64, json: Bytes) {
        if let Some((_, _, sent)) = self.outbound_state(target) {
            *sent = version;
        }
        for topic in self.desired_topics(target) {
            self.send_direct(json_message(topic, json.clone()));
        }
    }

    pub(super) fn on_method(&mut self, target: &Identity, request: MethodRequest) {
        self.methods.calls.retain(|call| !call.reply.is_over());
        self.methods.last_rid += 1;
        // The epoch keeps late responses to an earlier connection from matching this one's calls.
        let rid = format!(
            "{:x}-{:x}",
            self.session.epoch().get(),
            self.methods.last_rid
        );
        let profile = Arc::clone(&self.profile);
        let name = topic_level(&request.name);
        for methods in &profile.methods {
            let Some([device, child]) = self.placeholders(&methods.request, target) else {
                continue;
            };
            let values = [device, child, (METHOD, name.as_str()), (RID, rid.as_str())];
            let response_topic = methods.response.render(&values);
            let publish = Publish {
                response_topic: Some(response_topic.clone()),
                correlation_data: Some(rid.clone().into()),
                ..json_message(methods.request.render(&values), request.payload.clone())
            };
            if self.send_direct(publish) {
                let reply = request.reply;
                return self.methods.calls.push(PendingMethod {
                    rid,
                    response_topic,
                    reply,
                });
            }
        }
        let reason = Value::from("the device has no subscription that matches this method");
        request
            .reply
            .send(NOT_IMPLEMENTED, reason.to_string().into_bytes());
    }
}

fn json_message(topic: String, payload: Bytes) -> Publish {
    Publish {
        topic,
        qos: 1,
        payload,
        is_utf8: true,
        content_type: Some("application/json".to_owned()),
        ..Publish::default()
    }
}

/// Queues an update that merges `payload` into the reported properties at `path`, after the session's earlier updates.
async fn start_reported_update(
    session: &Session,
    path: &[String],
    payload: &[u8],
) -> Result<impl Future<Output = Result<u64, Refusal>> + use<>, Refusal> {
    let text = std::str::from_utf8(payload).map_err(|_| {
        Refusal::new(
            ErrorCode::ArgumentInvalid,
            "the payload is neither JSON nor UTF-8 text",
        )
    })?;
    // An earlier release stored profiles with paths of any length.
    if path.len() > roost_model::limits::MAX_CONFIGURABLE_TWIN_DEPTH + 1 {
        let reason = "the path in the profile's \"reported\" exceeds the maximum twin depth";
        return Err(Refusal::new(ErrorCode::ArgumentInvalid, reason));
    }
    let mut json = String::new();
    json.extend(
        path.iter()
            .map(|name| format!("{{{}:", Value::from(name.as_str()))),
    );
    json.extend([as_json(text), "}".repeat(path.len())]);
    let patch = session.parse_report(json.into()).await?;
    Ok(session.report_patch(patch, None))
}

/// Changes a session's channels, then fetches its desired properties with their version.
async fn change_channels(
    session: Arc<Session>,
    change: Option<Channels>,
    fetch_desired: bool,
) -> (Identity, Result<Option<(u64, Bytes)>, Refusal>) {
    let changed = async {
        if let Some(wanted) = change {
            session.subscribe(move |_| wanted).await?;
        }
        if !fetch_desired {
            return Ok(None);
        }
        let twin = timeout(TWIN_TIMEOUT, session.twin()).await.map_err(|_| {
            Refusal::new(
                ErrorCode::ServiceUnavailable,
                "the twin was not read in time",
            )
        })?;
        let desired = desired_of(&twin?);
        desired
            .map(Some)
            .map_err(|error| Refusal::new(ErrorCode::ServerError, error.to_string()))
    };
    let changed = changed.await;
    (session.identity().clone(), changed)
}

fn desired_of(twin: &[u8]) -> serde_json::Result<(u64, Bytes)> {
    #[derive(Deserialize)]
    struct Twin {
        desired: Box<RawValue>,
    }
    #[derive(Deserialize)]
    struct Section {
        #[serde(rename = "$version")]
        version: u64,
    }
    let Twin { desired } = serde_json::from_slice(twin)?;
    let Section { version } = serde_json::from_str(desired.get())?;
    Ok((version, Bytes::copy_from_slice(desired.get().as_bytes())))
}
