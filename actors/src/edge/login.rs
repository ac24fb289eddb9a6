//! Authenticates plain MQTT devices at their edge, so that hashing passwords is spread over all nodes.

use std::time::Duration;

use roost_model::{DeviceId, ErrorCode, Identity};

use super::DeviceClient;
use super::session::THROTTLE_TIMEOUT;
use crate::ask;
use crate::node::throttle::Demand;
use crate::wire::credential::Credential;
use crate::wire::entries::ReadLogin;
use crate::wire::error::HubError;
use crate::wire::session::Claim;
use crate::wire::trouble::TroubleKind;

const READ_TIMEOUT: Duration = Duration::from_secs(8);

impl DeviceClient {
    /// Checks a device's password, or else its credential. Returns its profile, and the claim to connect with.
    ///
    /// # Errors
    /// 401003 for both an unknown device and a wrong secret. With a valid secret, 403012 if the device is disabled and
    /// 401002 if it has no profile. 503001 if the hub is busy. 429001 if a password login exceeds the connection rate
    /// limit, which is checked before the password is hashed.
    pub async fn authenticate(
        &self,
        device: &DeviceId,
        password: Option<Vec<u8>>,
        credential: Credential,
    ) -> Result<(String, Claim), HubError> {
        let is_charged = password.is_some() && self.context.is_throttling();
        if is_charged {
            let identity = Identity::device(device.clone());
            self.context
                .wait_for_rate(&Demand::connect(&identity), THROTTLE_TIMEOUT)
                .await?;
        }
        let checked = self.check_login(device, password, credential).await;
        if is_charged && checked.is_err() {
            self.context.refund_connect();
        }
        checked
    }

    async fn check_login(
        &self,
        device: &DeviceId,
        password: Option<Vec<u8>>,
        credential: Credential,
    ) -> Result<(String, Claim), HubError> {
        let context = &self.context;
        let identity = Identity::device(device.clone());
        if password.is_none() {
            self.prove(&identity, credential).await?;
        }
        let unauthorized = || {
            HubError::new(
                ErrorCode::IotHubUnauthorized,
                format!("no device named {device} has this password"),
            )
        };
        let refused = |error: HubError| {
            self.refused(&identity, TroubleKind::ConnectionRefused, &error);
            error
        };
        let partition = context.try_partition_of(&identity)?;
        let permit = context.connect_permit(partition).await?;
        let view = match ask::leader(context, partition, ReadLogin(device.clone()), READ_TIMEOUT)
            .await
        {
            Err(error) if error.code() == ErrorCode::DeviceNotFound => return Err(unauthorized()),
            read => read?,
        };
        drop(permit);
        let password = match (password, &view.login) {
            (None, _) => None,
            (Some(_), None) => return Err(refused(unauthorized())),
            (Some(password), Some(login)) => {
                let found = context
                    .node
                    .passwords
                    .verify(context.hub.id(), device, login, password)
                    .await?;
                Some(found.ok_or_else(|| refused(unauthorized()))?)
            }
        };
        if !view.is_enabled {
            return Err(refused(HubError::new(
                ErrorCode::DeviceDisabled,
                format!("{device} is disabled"),
            )));
        }
        let Some(profile) = view.login.and_then(|login| login.profile) else {
            let reason =
                format!("{device} has no profile: give it one with `roost device set-profile`");
            return Err(refused(HubError::new(
                ErrorCode::IotHubUnauthorizedAccess,
                reason,
            )));
        };
        Ok((profile.clone(), Claim::Login { profile, password }))
    }
}
