//! Selects the hub and device of a connect request.
//!
//! Hubs are tried in this order: the hub after the user name's last `@`, the hub in the SNI name, and the first hub. A
//! hub's owner can claim any unused name, so the search stops early only at a name that the operator assigned.

use roost_edge::{Edge, Refusal};
use roost_model::network::peer_address;
use roost_model::{CertificateChain, CertificateFacts, DeviceId, ErrorCode};

use super::ConnectRequest;
use crate::filter::excerpt;
use crate::task;
use crate::user_name::{device_of_user, resolve_wildcards};

/// A device that a request may refer to.
#[derive(Debug, Clone)]
pub(crate) struct Candidate {
    pub(crate) edge: Edge,
    pub(crate) device: DeviceId,
}

/// Returns the device to try first, and the fallbacks to try if authentication fails.
pub(crate) async fn select_hub(
    edge: &Edge,
    request: &ConnectRequest,
) -> Result<(Candidate, Vec<Candidate>), Refusal> {
    let (named, fallbacks) = candidates(edge, request)?;
    if fallbacks.is_empty() {
        return Ok((named, fallbacks));
    }
    let address = peer_address(&request.peer);
    let mut found = Vec::new();
    // A standby refuses every client, so it comes last. Otherwise it would hide the hubs after it.
    let (primaries, standbys): (Vec<_>, Vec<_>) = std::iter::once(named.clone())
        .chain(fallbacks)
        .partition(|candidate| candidate.edge.is_primary());
    for candidate in primaries {
        let is_allowed = candidate.edge.access().device_networks.allows(address);
        if is_allowed && candidate.may_have_login().await {
            found.push(candidate);
        }
    }
    let mut found = found.into_iter().chain(standbys);
    Ok((found.next().unwrap_or(named), found.collect()))
}

/// Returns the device that the request's names select, and the fallbacks that would apply if no hub owner had claimed
/// those names.
fn candidates(
    edge: &Edge,
    request: &ConnectRequest,
) -> Result<(Candidate, Vec<Candidate>), Refusal> {
    let name = match request.username.as_deref() {
        None | Some("") => common_name(request.certificates.as_ref()).ok_or_else(|| {
            unauthorized("there is no user name, and no certificate with a common name".into())
        })?,
        Some(username) => username.to_owned(),
    };
    let by_sni = request
        .server_name
        .as_deref()
        .map(|host| (name.as_str(), host));
    let mut matches = Vec::new();
    let mut is_final = false;
    for (user, host) in name.rsplit_once('@').into_iter().chain(by_sni) {
        if !is_final && let Ok(hub) = edge.named(host) {
            let is_default = hub.cluster_hub().id() == edge.cluster_hub().id() && user == name;
            is_final =
                is_default || !edge.has_several_hubs() || edge.named_exclusively(host).is_some();
            matches.push(Candidate::new(hub, user));
        }
    }
    let in_first_hub = || Candidate::new(edge.pinned(), &name);
    if !is_final && !matches.is_empty() {
        matches.push(in_first_hub());
    }
    let mut matches = matches.into_iter();
    let named = matches.next().unwrap_or_else(in_first_hub)?;
    Ok((named, matches.flatten().collect()))
}

impl Candidate {
    fn new(edge: Edge, user: &str) -> Result<Candidate, Refusal> {
        let device = DeviceId::parse(user)
            .or_else(|_| device_of_user(user))
            .map_err(|error| {
                unauthorized(format!(
                    "the user name {:?} is not a valid device id: {error}",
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

fn unauthorized(reason: String) -> Refusal {
    Refusal::new(ErrorCode::IotHubUnauthorized, reason)
}

fn common_name(certificates: Option<&CertificateChain>) -> Option<String> {
    CertificateFacts::read(certificates?.leaf())
        .ok()?
        .common_name
}
