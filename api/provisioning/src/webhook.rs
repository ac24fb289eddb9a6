//! Custom allocation: a webhook chooses the hub.
//!
//! Source: DPS documentation, "Understand custom allocation policies".

use std::fmt::Debug;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bincode::{Decode, Encode};
use futures::future::BoxFuture;
use roost_actors::sink::Confinement;
use roost_admin::provisioning as api;
use roost_edge::Edge;
use roost_model::ErrorCode;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::assignment::Assignment;
use crate::attest::{Attested, Proof};
use crate::enrollment::{Detail, EnrollmentKind, InitialTwin};
use crate::error::Error;
use crate::id::{Id, excerpt};
use crate::metrics;
use crate::settings::{HubRef, Settings};

const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_ATTEMPTS: usize = 2;
/// The size limit of a webhook's response. It is enough for a full twin and a payload.
const MAX_RESPONSE_BYTES: usize = 128 * 1024;

/// The HTTP client for webhooks.
pub trait Webhook: Debug + Send + Sync {
    /// Posts JSON, and returns the body of a successful response of at most `max_bytes`. The error text is logged, and
    /// must not contain the URL. `confinement` blocks requests to the nodes' addresses, and is set for every hub except
    /// the first.
    fn post<'a>(
        &'a self,
        url: &'a str,
        body: &'a str,
        max_bytes: usize,
        confinement: Option<Confinement>,
    ) -> BoxFuture<'a, Result<Vec<u8>, String>>;
}

/// A prepared webhook request. It is stored with the registration, so that any node can send it.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WebhookCall {
    url: String,
    body: String,
    /// The hubs that the response may name.
    hubs: Vec<HubRef>,
}

/// A webhook's validated response.
#[derive(Debug)]
pub(crate) struct Allocation {
    pub(crate) hub: HubRef,
    pub(crate) twin: Option<InitialTwin>,
    pub(crate) payload: Option<String>,
}

/// The webhook's response. Azure's C# samples use PascalCase fields, and its JavaScript samples use camelCase.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WebhookResponse {
    #[serde(alias = "IotHubHostName")]
    iot_hub_host_name: Option<String>,
    #[serde(alias = "InitialTwin")]
    initial_twin: Option<api::InitialTwin>,
    #[serde(alias = "Payload")]
    payload: Option<Value>,
}

impl WebhookCall {
    /// Returns the call for a registration, if the enrollment has a webhook.
    pub(crate) fn new(
        own_hub: &Edge,
        id: &Id,
        attested: &Attested,
        current: Option<&Assignment>,
        hubs: &[HubRef],
        payload: Option<&Value>,
    ) -> Option<WebhookCall> {
        let enrollment = &attested.enrollment;
        let url = enrollment.webhook.as_ref()?.url.clone();
        let mut context = json!({"registrationId": id.as_str()});
        if let Some(current) = current {
            context["currentIotHubHostName"] = current.hub.name(own_hub).into();
            context["currentDeviceId"] = current.device.as_str().into();
        }
        match &attested.proof {
            Proof::Key { .. } => context["symmetricKey"] = json!({}),
            Proof::Certificate { chain, .. } => {
                context["x509"] = json!({"clientCertificate": STANDARD.encode(chain.leaf())});
            }
        }
        if let Some(payload) = payload {
            context["payload"] = payload.clone();
        }
        let names: Vec<String> = hubs.iter().map(|hub| hub.name(own_hub)).collect();
        let field = match enrollment.kind {
            EnrollmentKind::Individual => "individualEnrollment",
            EnrollmentKind::Group => "enrollmentGroup",
        };
        let document = enrollment.show(
            own_hub,
            Detail {
                credentials: false,
                twin: true,
                full_url: false,
            },
        );
        let body = json!({field: document, "linkedHubs": names, "deviceRuntimeContext": context});
        Some(WebhookCall {
            url,
            body: body.to_string(),
            hubs: hubs.to_vec(),
        })
    }

    /// Calls the webhook. Every failure is reported as 400207.
    pub(crate) async fn send(
        &self,
        own_hub: &Edge,
        settings: &Settings,
        client: Option<&dyn Webhook>,
    ) -> Result<Allocation, Error> {
        let allocation = match client {
            Some(client) => self.post(own_hub, client).await,
            None => Err("webhooks are unavailable on this node".to_owned()),
        };
        let allocation = allocation.and_then(|body| self.read(own_hub, settings, &body));
        metrics::webhook_called(own_hub, allocation.is_ok());
        allocation.map_err(|cause| {
            const MESSAGE: &str = "the allocation webhook failed";
            Error::new(
                ErrorCode::CustomAllocationFailed,
                format!("{MESSAGE}: {cause}"),
            )
            .with_public_message(MESSAGE)
        })
    }

    async fn post(&self, own_hub: &Edge, client: &dyn Webhook) -> Result<Vec<u8>, String> {
        let mut cause = String::new();
        for _ in 0..MAX_ATTEMPTS {
            let request = client.post(
                &self.url,
                &self.body,
                MAX_RESPONSE_BYTES,
                confinement(own_hub),
            );
            match tokio::time::timeout(CALL_TIMEOUT, request).await {
                Ok(Ok(body)) => return Ok(body),
                Ok(Err(error)) => cause = error,
                Err(_) => cause = format!("no response within {} s", CALL_TIMEOUT.as_secs()),
            }
        }
        Err(cause)
    }

    fn read(&self, own_hub: &Edge, settings: &Settings, body: &[u8]) -> Result<Allocation, String> {
        let text =
            roost_model::text::decode(body).map_err(|error| format!("invalid answer: {error}"))?;
        let response: WebhookResponse =
            serde_json::from_str(&text).map_err(|error| format!("invalid answer: {error}"))?;
        let name = response
            .iot_hub_host_name
            .ok_or("the response is missing iotHubHostName")?;
        let hub = settings
            .find_hub(own_hub, &name)
            .filter(|hub| self.hubs.contains(hub));
        let hub = hub.ok_or_else(|| {
            format!(
                "iotHubHostName is {:?}; it must be one of linkedHubs",
                excerpt(&name)
            )
        })?;
        let twin = response
            .initial_twin
            .map(|twin| InitialTwin::parse(twin, &own_hub.limits()));
        Ok(Allocation {
            hub,
            twin: twin.transpose().map_err(|error| error.to_string())?,
            payload: response.payload.map(|payload| payload.to_string()),
        })
    }
}

/// Omits the URL, which may contain a secret.
impl Debug for WebhookCall {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WebhookCall")
            .field("hubs", &self.hubs)
            .finish_non_exhaustive()
    }
}

/// Returns the network restrictions for a hub's webhooks, which match those of its routing endpoints.
fn confinement(own_hub: &Edge) -> Option<Confinement> {
    if own_hub.cluster_hub().id() == roost_cluster::FIRST_HUB {
        return None;
    }
    let meta = own_hub.cluster_hub().cluster().meta_state();
    let nodes = meta.nodes.values().map(|node| node.address.clone());
    let floating = meta
        .addresses
        .keys()
        .map(|address| std::net::SocketAddr::new(*address, 0).to_string());
    Some(Confinement {
        nodes: nodes.chain(floating).collect(),
        is_enforced: true,
        ..Confinement::default()
    })
}
