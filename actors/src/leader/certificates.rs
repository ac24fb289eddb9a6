//! Serves the requests that issue and revoke device certificates.

use roost_model::{ErrorCode, Identity};
use roost_partition::operation::{RecordCertificate, RevokeCertificates};

use super::credential::{request_credential, revalidate_device, session_credential};
use super::device_stream::revalidate_streams;
use super::gateway::{gateways_among, revoke_descendants};
use super::{Leadership, ServeAtLeader};
use crate::wire::credential::{ReadGrant, Requester};
use crate::wire::error::{HubError, storage_error};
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
        leadership.propose(self).await
    }
}

/// Connections and streams are closed before the response is sent. Uploads check their credential with each request.
impl ServeAtLeader for RevokeCertificates {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let identity = Identity::device(self.device.clone());
        let gateways = gateways_among(leadership, [&identity])?;
        let ended = leadership.propose(self).await?;
        let reason = CloseReason::Revoked(ErrorCode::IotHubUnauthorized);
        leadership.close_sessions(ended, reason).await;
        revalidate_streams(leadership, vec![identity.device]).await;
        revoke_descendants(leadership, gateways).await
    }
}
