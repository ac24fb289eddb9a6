//! Serves the requests that issue and revoke device certificates.

use roost_model::{DeviceId, ErrorCode, Identity};
use roost_partition::EndedSession;
use roost_partition::operation::{
    DeleteWithCertificates, Operation, RecordCertificate, RevokeCertificates, TypedOperation,
};

use super::credential::{request_credential, revalidate_device, session_credential};
use super::device_stream::revalidate_streams;
use super::gateway::{gateways_among, revoke_descendants};
use super::{Leadership, ServeAtLeader};
use crate::wire::credential::{ReadGrant, Requester};
use crate::wire::error::{HubError, Refused, storage_error};
use crate::wire::request::Answer;
use crate::wire::session::CloseReason;

impl ServeAtLeader for ReadGrant {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Self(identity, requester) = self;
        leadership.barrier().await?;
        let credential = match requester {
            Requester::Credential(presented) => {
                request_credential(leadership, &identity, &presented).await?
            }
            Requester::Session(epoch) => {
                let reader = leadership.reader();
                let session = reader
                    .session(&identity)
                    .filter(|session| session.epoch == epoch)
                    .ok_or_else(|| HubError::unavailable("the session is over"))?;
                session_credential(reader, &identity, &session).map_err(storage_error)?
            }
        };
        revalidate_device(leadership, &identity, &credential).await?;
        Ok(credential.grant)
    }
}

impl ServeAtLeader for RecordCertificate {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        propose_and_disconnect(leadership, self.device.clone(), self).await
    }
}

impl ServeAtLeader for RevokeCertificates {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        propose_and_disconnect(leadership, self.device.clone(), self).await
    }
}

/// Proposes an operation that may revoke certificates, and closes their connections and streams. Uploads check their
/// credential with each request.
async fn propose_and_disconnect(
    leadership: &Leadership,
    device: DeviceId,
    operation: impl TypedOperation<Output: Into<Option<Vec<EndedSession>>>>,
) -> Result<(), Refused> {
    let identity = Identity::device(device);
    let gateways = gateways_among(leadership, [&identity])?;
    let Some(ended) = leadership.propose(operation).await?.into() else {
        return Ok(());
    };
    let reason = CloseReason::Revoked(ErrorCode::IotHubUnauthorized);
    leadership.close_sessions(ended, reason).await;
    revalidate_streams(leadership, vec![identity.device]).await;
    revoke_descendants(leadership, gateways).await
}

/// Returns a function that converts each deletion to a [`DeleteWithCertificates`], if the hub has an issuing CA.
pub(super) fn deleting_certificates(
    leadership: &Leadership,
) -> impl Fn(Operation) -> Operation + use<> {
    let (issuers, last_expiry) = leadership.context.certificate_issuers();
    let applies = !issuers.is_empty();
    move |operation| match operation {
        Operation::DeleteIdentity(delete) if applies => Operation::from(DeleteWithCertificates {
            delete: *delete,
            issuers: issuers.clone(),
            last_expiry,
        }),
        other => other,
    }
}
