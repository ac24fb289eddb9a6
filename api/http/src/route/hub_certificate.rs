//! `/admin/hub/certificate`: the server certificate that clients see when they connect to the hub's host name.

use roost_admin::{HubCertificate, NewHubCertificate};
use roost_edge::CertificateSummary;

use crate::audit::Record;
use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::respond::{self, HandlerResult};

/// Describes the hub's own server certificate; its key is never shown. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/hub/certificate", operation_id = "getHubCertificate",
    responses((status = 200, body = HubCertificate), (status = 404))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let text = "the hub has no certificate of its own: clients see the node's";
    let summary = call
        .edge()
        .certificate()
        .ok_or_else(|| ApiError::new(Code::NOT_FOUND, text))?;
    respond::document(&to_document(summary))
}

/// Describes the hub's own server certificate, or else that of the responding node. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/hub/served-certificate", operation_id = "getServedCertificate",
    responses((status = 200, body = HubCertificate), (status = 404))))]
pub(crate) async fn get_served(call: Call) -> HandlerResult {
    let summary = call.edge().served_certificate();
    let summary =
        summary.ok_or_else(|| ApiError::new(Code::NOT_FOUND, "this node has no certificate"))?;
    respond::document(&to_document(summary))
}

/// Sets the hub's own server certificate. Roost extension.
///
/// New handshakes see it if their server name (SNI) is the hub's name, or an alias that the node's certificate does not
/// cover. It must be valid now and for one of these; with its key it has at most 32 KiB.
#[cfg_attr(test, utoipa::path(put, path = "/admin/hub/certificate", operation_id = "putHubCertificate",
    request_body = NewHubCertificate,
    responses((status = 200, body = HubCertificate), (status = 409), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let request: NewHubCertificate = call.json().await?;
    let (Some(chain_pem), Some(key_pem)) = (request.certificate, request.key) else {
        return Err(ApiError::missing(
            "the body needs certificate and key, both as PEM",
        ));
    };
    let certificate = roost_cluster::HubCertificate { chain_pem, key_pem };
    let summary = call.edge().check_certificate(&certificate)?;
    let details = format!(
        "not_after={}; names={}",
        summary.not_after,
        summary.names.join(", ")
    );
    Record::set_details(&call.request, &details);
    store_certificate(&call, Some(certificate)).await?;
    respond::document(&to_document(summary))
}

/// Removes the hub's own server certificate, if it has one; new handshakes see the node's. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/hub/certificate", operation_id = "deleteHubCertificate",
    responses((status = 204), (status = 409), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    store_certificate(&call, None).await?;
    respond::no_content()
}

async fn store_certificate(
    call: &Call,
    certificate: Option<roost_cluster::HubCertificate>,
) -> Result<(), ApiError> {
    let hub = call.edge().cluster_hub().id();
    let stored = call
        .on_cluster(|cluster| async move { cluster.set_hub_certificate(hub, certificate).await });
    Ok(stored.await??)
}

fn to_document(summary: CertificateSummary) -> HubCertificate {
    HubCertificate {
        names: summary.names,
        not_after: summary.not_after.to_string(),
    }
}
