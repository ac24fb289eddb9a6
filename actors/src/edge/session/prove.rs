//! Verifies credentials on an existing connection. AMQP sends them separately from its links.

use std::time::Duration;

use roost_model::{ConnectionEpoch, Identity, Timestamp};

use crate::ask;
use crate::edge::{DeviceClient, close_if_superseded};
use crate::node::auth::stranger::conceal_identity;
use crate::node::session::EdgeSession;
use crate::wire::credential::Credential;
use crate::wire::error::HubError;
use crate::wire::session::{ProveCredential, Proved};
use crate::wire::trouble::TroubleKind;

const PROVE_DEADLINE: Duration = Duration::from_secs(8);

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
        let proved = self.prove_at_leader(identity, credential, None).await?;
        Ok(proved.expires_at)
    }

    /// Replaces a session's credential, and returns the new one's expiry. Nothing else changes.
    ///
    /// # Errors
    /// As [`DeviceClient::attach`], in which case the session keeps its old credential; 400027 if it has ended.
    pub async fn renew(
        &self,
        slot: &EdgeSession,
        credential: Credential,
    ) -> Result<Timestamp, HubError> {
        let session = Some(slot.epoch);
        let proved = self
            .prove_at_leader(&slot.identity, credential, session)
            .await;
        let proved = proved.inspect_err(|error| close_if_superseded(slot, error))?;
        slot.renewed(proved.auth, Some(proved.expires_at));
        self.context.sessions.note_expiry(slot);
        Ok(proved.expires_at)
    }

    async fn prove_at_leader(
        &self,
        identity: &Identity,
        credential: Credential,
        session: Option<ConnectionEpoch>,
    ) -> Result<Proved, HubError> {
        let partition = self.context.home(identity)?;
        let _turn = match session {
            Some(_) => self.context.attached_turn(partition).await,
            None => self.context.newcomer_turn(partition).await?,
        };
        let request = ProveCredential {
            identity: identity.clone(),
            credential: credential.clone(),
            session,
        };
        let answer = ask::leader(&self.context, partition, request, PROVE_DEADLINE).await;
        let refused = |error| {
            self.refused(identity, TroubleKind::ConnectionRefused, &error);
            conceal_identity(&self.context, identity, &credential, error)
        };
        answer.map_err(refused)
    }
}
