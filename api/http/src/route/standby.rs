//! `/admin/hub/standby`, `demote` and `confirm`: the routes of a pair of sites that need the rights of the hub's owner.

use actix_web::web::Bytes;
use futures::{Stream, StreamExt as _, stream};
use roost_actors::HubError;
use roost_actors::sink::SiteBody;
use roost_admin::standby::NewStandby;
#[cfg(test)]
use roost_admin::standby::{RegisteredStandby, StandbyStatus};
use roost_edge::Edge;
use roost_model::ErrorCode;
use roost_model::document::SiteRole;
use roost_model::x509::certificates_from;
use roost_service::prelude::*;

use super::backup;
use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
use crate::respond::{self, HandlerResult};

const MAX_PEER_REQUEST_BYTES: usize = 64 << 10;

/// Reports this site's role, epoch and lag to the hub's owner. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/hub/standby", operation_id = "getOwnSite",
    params(("peer" = Option<bool>, Query, description = "Also call the other site, and report obstacles and warnings")),
    responses((status = 200, body = StandbyStatus), (status = 409), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let hub = call.hub().clone();
    if !call.query.flag("peer")? {
        let read = Box::pin(async move { hub.own_site_status().await });
        return respond::document(&call.on_cluster(|_| read).await?);
    }
    let read = Box::pin(async move { hub.standby_status(false).await });
    let mut status = call.on_cluster(|_| read).await?.map_err(to_api_error)?;
    status.warnings.extend(site_warnings(call.edge()));
    respond::document(&status)
}

/// Returns what would not work for the clients of this site.
pub(super) fn site_warnings(edge: &Edge) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(problem) = edge.certificate_problem() {
        warnings.push(format!(
            "clients would refuse this site, because {problem}: replace the certificate of its nodes, or run \
             `roost hub certificate set` at the primary"
        ));
    }
    for name in roost_provisioning::missing_linked_hubs(edge) {
        warnings.push(format!(
            "the linked hub {name} is missing at this site, so its devices cannot register here: give it a standby \
             too, or run `roost provisioning unlink {name}` at the primary"
        ));
    }
    if edge.is_primary() {
        for linked in roost_provisioning::linked_standbys(edge) {
            let name = linked.hub();
            warnings.push(format!(
                "this site is not the primary of the linked hub {name}, so its devices cannot register: run \
                 `roost standby promote {name}` here"
            ));
        }
    }
    warnings
}

/// Registers a standby site at the hub's primary, for `roost standby create`. Roost extension.
///
/// Creates the policy `standby`, and the slot that retains the log for the standby.
#[cfg_attr(test, utoipa::path(put, path = "/admin/hub/standby", operation_id = "registerStandby",
    request_body = NewStandby,
    responses((status = 200, body = RegisteredStandby), (status = 409), (status = 503))))]
pub(crate) async fn register(mut call: Call) -> HandlerResult {
    let standby: NewStandby = call.json().await?;
    let addresses = standby.addresses.join(",");
    let details = format!("cluster={}; addresses={addresses}", standby.cluster);
    Record::set_details(&call.request, &details);
    check_ca(standby.ca_certificate.as_deref())?;
    let hub = call.hub().clone();
    let register = Box::pin(async move { hub.register_standby(standby).await });
    let registered = call.on_cluster(|_| register).await?;
    respond::document(&registered.map_err(to_api_error)?)
}

/// Serves a request of the hub's other site. Roost extension.
///
/// Both bodies are in an internal format. The request has at most 64 KiB, and the response is framed like that of
/// `/admin/backup/hub`.
#[cfg_attr(test, utoipa::path(post, path = "/admin/hub/standby/peer", operation_id = "servePeerSite",
    request_body(content_type = "application/octet-stream"),
    responses(
        (status = 200, content_type = "application/octet-stream"),
        (status = 409), (status = 413), (status = 503))))]
pub(crate) async fn serve_peer(mut call: Call) -> HandlerResult {
    let request = read_peer_request(&mut call).await?;
    let hub = call.hub().clone();
    let edge = call.edge().clone();
    let warnings = move || site_warnings(&edge);
    let serve = Box::pin(async move { hub.serve_site(request, warnings).await });
    let chunks = call.on_cluster(|_| serve).await?.map_err(to_api_error)?;
    let caller = call.caller();
    let chunks = with_end_marker(chunks, move |error| {
        let hub = caller.hub_label();
        tracing::warn!(hub, %error, "a response to the other site was cut short");
    });
    Ok(backup::respond(&call, chunks))
}

/// Reads the events of a partition that a new standby lacks, for `roost standby create`. Roost extension.
///
/// The request is an item of the standby's `heldEvents`, of at most 64 KiB. The response is framed like that of
/// `/admin/backup/hub`.
#[cfg_attr(test, utoipa::path(post, path = "/admin/hub/standby/events/{p}", operation_id = "copyEventsToStandby",
    request_body(content_type = "application/octet-stream"),
    responses(
        (status = 200, content_type = "application/octet-stream"),
        (status = 404), (status = 409), (status = 413), (status = 503))))]
pub(crate) async fn events(mut call: Call) -> HandlerResult {
    let partition = call.partition()?;
    let held = read_peer_request(&mut call).await?;
    let hub = call.edge().cluster_hub().clone();
    let read = Box::pin(async move { hub.missing_events(partition, &held).await });
    let mut chunks = call.on_cluster(|_| read).await??;
    let chunks = stream::poll_fn(move |context| chunks.poll_recv(context));
    Ok(backup::respond(&call, chunks))
}

async fn read_peer_request(call: &mut Call) -> Result<Bytes, ApiError> {
    let request = call.body().await?;
    if request.len() > MAX_PEER_REQUEST_BYTES {
        let text = format!("the body is larger than {MAX_PEER_REQUEST_BYTES} bytes");
        return Err(ApiError::new(ErrorCode::MessageTooLarge, text));
    }
    Ok(request)
}

/// Stops serving the hub at this site, which keeps its data. Roost extension.
///
/// For a former primary that has not learnt of a forced promotion of its standby.
#[cfg_attr(test, utoipa::path(post, path = "/admin/hub/demote", operation_id = "demoteSite",
    responses((status = 204), (status = 409), (status = 503))))]
pub(crate) async fn demote(call: Call) -> HandlerResult {
    let hub = call.hub().clone();
    // Both sites have one name, so the request may have reached the wrong one.
    if hub.cluster_hub().site_role() == SiteRole::Standby {
        let text =
            "this site is the standby and serves no client: demote the site that is the primary";
        return Err(ApiError::new(ErrorCode::GenericConflict, text));
    }
    let demote = Box::pin(async move { hub.demote_site().await });
    call.on_cluster(|_| demote).await?.map_err(to_api_error)?;
    respond::no_content()
}

/// Lets a primary site that has started serve without hearing from its standby. Roost extension.
///
/// If the standby was promoted, the writes that this site then acknowledges never reach it.
#[cfg_attr(test, utoipa::path(post, path = "/admin/hub/confirm", operation_id = "confirmSite",
    responses((status = 204), (status = 409))))]
pub(crate) async fn confirm(call: Call) -> HandlerResult {
    let hub = call.hub().cluster_hub();
    let role = hub.site_role();
    if !role.is_primary() {
        let text = format!(
            "this site's role is {}, and only a primary can be confirmed",
            role.name()
        );
        return Err(ApiError::new(ErrorCode::GenericConflict, text));
    }
    hub.confirm_role();
    respond::no_content()
}

/// Converts an error and keeps the cause of a 503, which is otherwise only logged. The caller is an operator or an
/// owner, and needs to know which site is at fault.
pub(super) fn to_api_error(error: HubError) -> ApiError {
    match error.code() {
        code @ ErrorCode::ServiceUnavailable => ApiError::new(code, error.to_string()),
        _ => error.into(),
    }
}

/// Refuses CAs with which the other site could never be dialed. An empty text selects the system's CAs.
pub(super) fn check_ca(pem: Option<&str>) -> Result<(), ApiError> {
    let Some(pem) = pem.filter(|pem| !pem.is_empty()) else {
        return Ok(());
    };
    certificates_from(pem.as_bytes())
        .map(drop)
        .map_err(|error| ApiError::invalid(format!("invalid caCertificate: {error}")))
}

/// Appends the empty chunk that marks a response as complete. After an error, the stream ends without it.
fn with_end_marker(chunks: SiteBody, report: impl Fn(std::io::Error)) -> impl Stream<Item = Bytes> {
    let marked = chunks.chain(stream::iter([Ok(Bytes::new())]));
    marked.scan((), move |_, chunk| {
        std::future::ready(chunk.map_err(&report).ok())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn marked(chunks: Vec<std::io::Result<Bytes>>) -> Vec<Bytes> {
        let chunks = stream::iter(chunks).boxed();
        with_end_marker(chunks, drop).collect().await
    }

    #[actix_web::test]
    async fn only_a_response_without_an_error_is_marked_as_complete() {
        let chunk = || Ok(Bytes::from_static(b"a"));
        assert_eq!(marked(vec![chunk()]).await, ["a", ""]);
        let error = Err(std::io::Error::other("the disk failed"));
        assert_eq!(marked(vec![chunk(), error, chunk()]).await, ["a"]);
    }

    #[test]
    fn a_ca_is_a_certificate_or_absent() {
        assert!(check_ca(None).is_ok() && check_ca(Some("")).is_ok());
        assert_eq!(check_ca(Some("ca.pem")).unwrap_err().code().number, 400_004);
    }
}
