//! Verifies credentials on an existing connection. AMQP sends them separately from its links.

use std::time::Duration;

use roost_model::{ConnectionEpoch, Identity, Timestamp};

use crate::ask;
use crate::edge::{DeviceClient, close_if_superseded};
use crate::node::auth::stranger::conceal_candidate;
use crate::node::session::EdgeSession;
use crate::wire::credential::Credential;
use crate::wire::error::HubError;
use crate::wire::session::{ProveCredential, Proved};
use crate::wire::trouble::TroubleKind;

const VERIFY_TIMEOUT: Duration = Duration::from_secs(8);

impl DeviceClient {
    /// Verifies a device's credential at its leader and returns its expiry.
    ///
    /// # Errors
    /// As [`DeviceClient::attach`].
    pub async fn prove(
        &self,
        identity: &Identity,
        credential: Credential,
    ) -> Result<Timestamp, HubError> {
        let proved = self.verify_at_leader(identity, credential, None).await?;
        Ok(proved.expires_at)
    }

    /// Announces that an authenticated device is about to connect.
    ///
    /// # Errors
    /// 429001 if the hub's limits have no room for it beside the other announced devices.
    pub fn expect_connect(&self, identity: &Identity) -> Result<(), HubError> {
        Ok(self.context.expect_connect(identity)?)
    }

    /// Replaces a session's credential, and returns the new one's expiry. Nothing else changes.
    ///
    /// # Errors
    /// As [`DeviceClient::attach`], in which case the session keeps its old credential; 400027 if it has ended.
    pub async fn renew(
        &self,
        session: &EdgeSession,
        credential: Credential,
    ) -> Result<Timestamp, HubError> {
        let session_epoch = Some(session.epoch);
        let proved = self
            .verify_at_leader(&session.identity, credential, session_epoch)
            .await;
        let proved = proved.inspect_err(|error| close_if_superseded(session, error))?;
        session.set_credential(proved.auth, Some(proved.expires_at));
        self.context.sessions.track_expiry(session);
        Ok(proved.expires_at)
    }

    async fn verify_at_leader(
        &self,
        identity: &Identity,
        credential: Credential,
        session_epoch: Option<ConnectionEpoch>,
    ) -> Result<Proved, HubError> {
        let partition = self.context.try_partition_of(identity)?;
        let _permit = match session_epoch {
            Some(_) => self.context.session_permit(partition).await,
            None => self.context.connect_permit(partition).await?,
        };
        let request = ProveCredential {
            identity: identity.clone(),
            credential: credential.clone(),
            session: session_epoch,
        };
        let response = ask::leader(&self.context, partition, request, VERIFY_TIMEOUT).await;
        let refused = |error| {
            self.refused(identity, TroubleKind::ConnectionRefused, &error);
            conceal_candidate(&self.context, identity, &credential, error)
        };
        let proved = response.map_err(refused)?;
        self.context.admission.record_admission(partition);
        Ok(proved)
    }
}
