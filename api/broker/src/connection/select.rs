//! Selects the hub and device of a connect request.
//!
//! The hub is the one after the user name's last `@`, else the one that SNI names, else the first. An owner can take
//! any free name, so only a name from the operator ends that search: otherwise the later hubs are tried, too.

use roost_edge::{Edge, Refusal};
use roost_model::network::peer_address;
use roost_model::{CertificateChain, CertificateFacts, DeviceId, ErrorCode};

use super::ConnectRequest;
use crate::filter::excerpt;
use crate::task;
use crate::user_name::{device_of_user, resolve_wildcards};

/// A device that a request may mean.
#[derive(Debug, Clone)]
pub(crate) struct Candidate {
    pub(crate) edge: Edge,
    pub(crate) device: DeviceId,
}

/// Returns the device to try first, and those to try if it refuses the credential.
pub(crate) async fn select_hub(
    edge: &Edge,
    request: &ConnectRequest,
) -> Result<(Candidate, Vec<Candidate>), Refusal> {
    let (named, others) = candidates(edge, request)?;
    if others.is_empty() {
        return Ok((named, others));
    }
    let address = peer_address(&request.peer);
    let mut found = Vec::new();
    for candidate in std::iter::once(named.clone()).chain(others) {
        let is_allowed = candidate.edge.access().device_networks.allows(address);
        if is_allowed && candidate.may_have_login().await {
            found.push(candidate);
        }
    }
    let mut found = found.into_iter();
    Ok((found.next().unwrap_or(named), found.collect()))
}

/// Returns the device that the request's names select, and those that it would select if owners had not taken them.
fn candidates(
    edge: &Edge,
    request: &ConnectRequest,
) -> Result<(Candidate, Vec<Candidate>), Refusal> {
    let name = match request.username.as_deref() {
        None | Some("") => common_name(request.certificates.as_ref()).ok_or_else(|| {
            unknown("there is no user name, and no certificate with a common name".into())
        })?,
        Some(username) => username.to_owned(),
    };
    let by_sni = request
        .server_name
        .as_deref()
        .map(|host| (name.as_str(), host));
    let mut readings = Vec::new();
    let mut is_final = false;
    for (user, host) in name.rsplit_once('@').into_iter().chain(by_sni) {
        if !is_final && let Ok(hub) = edge.named(host) {
            let is_default = hub.unit().id() == edge.unit().id() && user == name;
            is_final =
                is_default || !edge.has_several_hubs() || edge.named_exclusively(host).is_some();
            readings.push(Candidate::new(hub, user));
        }
    }
    let of_first_hub = || Candidate::new(edge.pinned(), &name);
    if !is_final && !readings.is_empty() {
        readings.push(of_first_hub());
    }
    let mut readings = readings.into_iter();
    let named = readings.next().unwrap_or_else(of_first_hub)?;
    Ok((named, readings.flatten().collect()))
}

impl Candidate {
    fn new(edge: Edge, user: &str) -> Result<Candidate, Refusal> {
        let device = DeviceId::parse(user)
            .or_else(|_| device_of_user(user))
            .map_err(|error| {
                unknown(format!(
                    "the user name {:?} is no device id: {error}",
                    excerpt(user)
                ))
            })?;
        Ok(Candidate { edge, device })
    }

    /// Returns `false` if the hub is known to have no MQTT login for the device.
    async fn may_have_login(&self) -> bool {
        let client = self.edge.client().clone();
        let device = self.device.clone();
        let found = task::run(self.edge.client(), async move {
            let device = resolve_wildcards(&client, device).await?;
            let view = Box::pin(client.login(&device)).await?;
            Ok::<_, Refusal>(view.login.is_some())
        });
        found.await.unwrap_or_else(|refusal| refusal.is_transient())
    }
}

fn unknown(reason: String) -> Refusal {
    Refusal::new(ErrorCode::IotHubUnauthorized, reason)
}

fn common_name(certificates: Option<&CertificateChain>) -> Option<String> {
    CertificateFacts::read(certificates?.leaf())
        .ok()?
        .common_name
}
