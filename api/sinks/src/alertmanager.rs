//! Prometheus Alertmanager's API v2: one alert for each alarm event.
//!
//! The instances of a cluster do not share alerts, so each request goes to all of them, and succeeds if one accepts it.
//! The route worker repeats open and recently cleared alarms, which brings the others up to date.

mod alert;
mod instance;
mod silences;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::{BoxFuture, join_all};
use futures::stream::FuturesUnordered;
use reqwest::header::{CONTENT_TYPE, HeaderMap};
use reqwest::{Client, RequestBuilder, StatusCode};
use roost_actors::HubClient;
use roost_actors::sink::{
    AcceptingSince, Destination, MuteSource, Report, Sink, SinkError, Step, Verdict,
};
use roost_model::routing::{Endpoint, FailureKind, RoutedMessage, Subject as _};
use roost_model::{HubName, Timestamp};
use roost_service::prelude::*;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use url::Url;

use crate::dial::{Dialer, Server};
use crate::forms::write_json;
use crate::http::{self, Credentials};
use crate::invalid::{InvalidSetting, invalid, urls};
use crate::tls::Tls;
use crate::transport::Transport;
use alert::Alert;
use instance::{AcceptingPeriod, Alerts, Instance};
use silences::Silences;

const API_PATH: &str = "/api/v2/alerts";
const NO_ALERTS: &[u8] = b"[]";
const MAX_INSTANCES: usize = 8;
/// A request is closed once it reaches this size.
const REQUEST_BYTES: usize = 256 << 10;
/// How long to wait for the other instances once one has accepted a request. One that is later than this is not
/// waited for the next time.
const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for each instance in an endpoint test.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Settings {
    /// The full URL of each instance. There is at least one, and all have the same scheme.
    urls: Vec<Url>,
    tls: Tls,
    credentials: Credentials,
    headers: HeaderMap,
}

struct Alertmanager {
    hub: HubName,
    /// Has the secrets that warnings must not show.
    endpoint: Endpoint,
    instances: Vec<Instance>,
    /// The state in which each instance may be sent cleared alarms.
    may_resolve: Vec<AcceptingSince>,
    /// Whether every instance accepted the last successful request.
    are_all_up: bool,
    /// One for each instance, until their tasks are started.
    silences: Vec<Silences>,
    silence_tasks: Vec<AbortOnDropHandle<()>>,
    warnings: Option<mpsc::Receiver<String>>,
}

impl Settings {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        let given = urls(endpoint)?;
        if given.len() > MAX_INSTANCES {
            let reason = format!(
                "give at most {MAX_INSTANCES} instances, not {}",
                given.len()
            );
            return Err(invalid("url", reason));
        }
        Ok(Self {
            urls: given.into_iter().map(api_url).collect::<Result<_, _>>()?,
            tls: Tls::parse(endpoint)?,
            credentials: Credentials::parse(endpoint)?,
            headers: http::headers(endpoint)?,
        })
    }

    pub(crate) fn transport(&self) -> Transport {
        Transport {
            servers: self.urls.iter().map(server).collect(),
            ..Transport::http(&self.urls[0], &self.tls)
        }
    }

    pub(crate) fn connect(
        self,
        to: &Destination,
        dialer: &Dialer,
        hub_client: Option<HubClient>,
    ) -> Result<Box<dyn Sink>, SinkError> {
        let clients = self.clients(dialer)?;
        let settings = Arc::new(self);
        let silences = settings.silences(&clients, &to.hub, hub_client.as_ref());
        let instances = (settings.urls.iter().zip(clients))
            .map(|(url, client)| Instance::start(Arc::clone(&settings), client, url.clone()));
        Ok(Box::new(Alertmanager {
            hub: to.hub.clone(),
            endpoint: to.endpoint.clone(),
            instances: instances.collect(),
            may_resolve: Vec::new(),
            are_all_up: true,
            silences,
            silence_tasks: Vec::new(),
            warnings: None,
        }))
    }

    /// Posts an empty list to each instance, which makes it check the path and the credentials, and checks its silences.
    pub(crate) async fn probe(
        self,
        hub: &HubName,
        client: Option<HubClient>,
        dialer: &Dialer,
        report: &mut Report,
    ) -> Result<(), SinkError> {
        let clients = self.clients(dialer)?;
        let requests = Vec::from_iter(self.urls.iter().zip(&clients).map(|(url, client)| {
            timeout(
                PROBE_TIMEOUT,
                self.post(client, url, NO_ALERTS, Timestamp(0)),
            )
        }));
        let (mut accepting, mut failures) = (Vec::new(), Vec::new());
        for (url, answer) in self.urls.iter().zip(join_all(requests).await) {
            match answer {
                Ok(Ok(())) => {
                    report.pass(Step::Right, format!("{} accepts alerts", server(url)));
                    accepting.push(url.clone());
                }
                Ok(Err(failure)) => failures.push(failure),
                Err(_) => failures.push(SinkError::new(
                    FailureKind::Timeout,
                    format!("{}: no answer within {PROBE_TIMEOUT:?}", server(url)),
                )),
            }
        }
        if failures.len() == self.urls.len() {
            return Err(failures.swap_remove(0));
        }
        for failure in failures {
            report.warn(Step::Right, failure.reason, &["url"]);
        }
        let mut silences = Arc::new(self).silences(&clients, hub, client.as_ref());
        silences.retain(|it| accepting.contains(&it.url));
        let (mutes, now) = client
            .map(|client| (client.alarm_mutes(), client.now()))
            .unwrap_or_default();
        let probes = Vec::from_iter(silences.iter().map(|it| it.probe(&mutes, now)));
        for warning in join_all(probes).await.into_iter().flatten() {
            report.warn(Step::Right, warning, &[]);
        }
        Ok(())
    }

    fn silences(
        self: &Arc<Self>,
        clients: &[Client],
        hub: &HubName,
        hub_client: Option<&HubClient>,
    ) -> Vec<Silences> {
        let lineage = hub_client.and_then(|client| client.context.hub.lineage());
        let instances = self.urls.iter().cloned().zip(clients.iter().cloned());
        Vec::from_iter(instances.map(|(url, client)| Silences {
            settings: Arc::clone(self),
            client,
            url,
            hub: hub.clone(),
            lineage: lineage.clone(),
        }))
    }

    fn clients(&self, dialer: &Dialer) -> Result<Vec<Client>, SinkError> {
        let client = |url| http::client(url, &self.tls, dialer);
        self.urls.iter().map(client).collect()
    }

    fn authorize(&self, request: RequestBuilder) -> RequestBuilder {
        let request = self.credentials.authorize(request, "Bearer");
        request.headers(self.headers.clone())
    }

    /// Posts a list of alerts to one instance.
    fn post(
        &self,
        client: &Client,
        url: &Url,
        body: &[u8],
        now: Timestamp,
    ) -> impl Future<Output = Result<(), SinkError>> + use<> {
        let request = client
            .post(url.clone())
            .header(CONTENT_TYPE, "application/json")
            .body(body.to_vec());
        let request = self.authorize(request);
        let server = server(url);
        async move {
            let mut failure =
                match http::post(request, |status| status == StatusCode::OK, now).await {
                    Verdict::Failed(failure) => failure,
                    // Every alert that the hub writes is valid, so a refusal is a fault of the endpoint.
                    Verdict::Refused(reason, cause) => {
                        SinkError::new(FailureKind::InternalError, reason).with_cause(cause)
                    }
                    _ => return Ok(()),
                };
            failure.reason = format!("{server}: {}", failure.reason);
            Err(failure)
        }
    }
}

/// Appends the API's path to the address of an instance, unless it is there already.
fn api_url(mut url: Url) -> Result<Url, InvalidSetting> {
    let prefix = url.path().trim_end_matches('/');
    let prefix = prefix.strip_suffix(API_PATH).unwrap_or(prefix);
    if url.query().is_some() || prefix.ends_with("/api/v1/alerts") {
        return Err(invalid(
            "url",
            "expected Alertmanager's address without a query or /api/v1, such as http://host:9093",
        ));
    }
    let path = format!("{prefix}{API_PATH}");
    url.set_path(&path);
    Ok(url)
}

fn server(url: &Url) -> Server {
    Server::of(url, if url.scheme() == "https" { 443 } else { 80 })
}

impl Alertmanager {
    /// Returns what each instance is sent of a `body` that begins with the message `first`.
    fn requests(&self, first: Option<&RoutedMessage>, body: &Bytes) -> Vec<Alerts> {
        let is_cleared =
            first.map(|first| first.application_property("opType") == Some("alarmCleared"));
        let request = |index: usize| match (is_cleared, self.may_resolve.get(index)) {
            (Some(false), _) => Alerts::Firing(body.clone()),
            (Some(true), Some(Some(since))) => {
                Alerts::Resolved(body.clone(), AcceptingPeriod(*since))
            }
            _ => Alerts::None,
        };
        (0..self.instances.len()).map(request).collect()
    }

    /// Posts to all instances. Fails with the first failure if none accepts the request.
    async fn post_to_all(
        &mut self,
        requests: Vec<Alerts>,
        now: Timestamp,
    ) -> Result<(), SinkError> {
        let mut punctual = FuturesUnordered::new();
        let mut stragglers = FuturesUnordered::new();
        for (instance, alerts) in self.instances.iter().zip(requests) {
            let responses = if instance.is_straggler() {
                &mut stragglers
            } else {
                &mut punctual
            };
            responses.push(instance.enqueue(alerts, now));
        }
        let mut responses = futures::stream::select(&mut punctual, stragglers);
        let mut failures = Vec::new();
        while let Some(Err(failure)) = responses.next().await {
            failures.push(failure);
        }
        drop(responses);
        if failures.len() == self.instances.len() {
            return Err(failures.swap_remove(0));
        }
        timeout(STRAGGLER_TIMEOUT, punctual.count()).await.ok();
        let are_all_up = !self.instances.iter().any(Instance::is_straggler);
        if self.are_all_up && !are_all_up {
            tracing::warn!(
                "some instances of Alertmanager do not accept alerts; `roost endpoint test` names them"
            );
        }
        self.are_all_up = are_all_up;
        Ok(())
    }
}

impl Sink for Alertmanager {
    /// Without messages, posts an empty list, which shows whether Alertmanager is up. Either all messages are cleared
    /// alarms, or none is.
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>> {
        Box::pin(async move {
            let mut body = vec![b'['];
            let mut count = 0;
            while count < messages.len() && body.len() < REQUEST_BYTES {
                if count > 0 {
                    body.push(b',');
                }
                write_json(&mut body, &Alert::new(&self.hub, &messages[count], now));
                count += 1;
            }
            body.push(b']');
            let requests = self.requests(messages.first(), &Bytes::from(body));
            self.post_to_all(requests, now).await?;
            Ok(vec![Verdict::Accepted; count])
        })
    }

    fn instances(&self) -> Vec<AcceptingSince> {
        self.instances
            .iter()
            .map(Instance::accepting_since)
            .collect()
    }

    fn follow_mutes(&mut self, mutes: &MuteSource) {
        if self.warnings.is_none() {
            let (sender, receiver) = mpsc::channel(MAX_INSTANCES);
            self.warnings = Some(receiver);
            for silences in self.silences.drain(..) {
                let task = tokio::spawn(silences.follow(Arc::clone(mutes), sender.clone()));
                self.silence_tasks.push(AbortOnDropHandle::new(task));
            }
        }
    }

    fn take_warnings(&mut self) -> Vec<String> {
        let warnings = std::iter::from_fn(|| self.warnings.as_mut()?.try_recv().ok());
        warnings.map(|it| self.endpoint.redact(&it)).collect()
    }

    fn allow_resolving(&mut self, instances: &[AcceptingSince]) {
        self.may_resolve = instances.to_vec();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_of_the_api_is_added_once() {
        let full = |given: &str| api_url(given.parse().unwrap()).map(String::from);
        for (given, expected) in [
            ("http://a:9093", "http://a:9093/api/v2/alerts"),
            (
                "http://a:9093/api/v2/alerts/",
                "http://a:9093/api/v2/alerts",
            ),
            ("https://a/prefix/", "https://a/prefix/api/v2/alerts"),
        ] {
            assert_eq!(full(given).unwrap(), expected);
        }
        full("http://a/api/v1/alerts").unwrap_err();
        full("http://a/?key=secret").unwrap_err();
    }
}
