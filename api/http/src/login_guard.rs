//! Prevents a caller that may only write the registry from creating a plain MQTT login with access to other devices'
//! topics.
//!
//! A caller can obtain such a login by assigning a profile to a device, or by setting the password or certificate of a
//! device that already has a profile.

use roost_actors::PutMode;
use roost_actors::client::{BulkOperation, HubClient, IdentityDraft};
use roost_broker::{LoginChange, get_profile};
use roost_model::job::TransferOrigin;
use roost_model::plain::Login;
use roost_model::{Action, Actions, Authentication, DeviceId, ErrorCode, Permissions};
use roost_provisioning::Administration;

use crate::call::Call;
use crate::error::ApiError;

/// The actions that a login with access to other devices grants. The caller that creates the login must have them too.
const LOGIN_ACTIONS: Actions =
    Actions::of(&[Action::ReadEvents, Action::ReadTwins, Action::SendMessages]);

/// Checks one caller's changes. Each check fails with IotHubUnauthorizedAccess.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LoginGuard {
    is_restricted: bool,
}

impl LoginGuard {
    pub(crate) fn for_call(call: &Call) -> Self {
        let permissions = call
            .principal
            .as_ref()
            .map_or(Permissions::NONE, |principal| principal.permissions);
        Self::new(call.hub(), permissions, || call.covers_hub())
    }

    /// Returns the guard for an import job. A job with no record of its creator (`origin`) is not restricted.
    pub(crate) fn for_job(hub: &HubClient, origin: Option<TransferOrigin>) -> Self {
        let Some(origin) = origin else {
            return Self {
                is_restricted: false,
            };
        };
        let permissions = hub.revalidate_credential(&origin.credential, origin.actions);
        Self::new(hub, permissions.unwrap_or(Permissions::NONE), || {
            origin.covers_hub
        })
    }

    fn new(hub: &HubClient, permissions: Permissions, covers_hub: impl FnOnce() -> bool) -> Self {
        let is_restricted = hub.enforces_least_privilege(permissions, Action::WriteDevices)
            && !(permissions.allows_all(LOGIN_ACTIONS) && covers_hub());
        Self { is_restricted }
    }

    /// Applies the guard to the certificates of enrollments.
    pub(crate) fn restrict(self, service: Administration) -> Administration {
        if !self.is_restricted {
            return service;
        }
        service.with_protected_logins(|hub, profile, mut devices| {
            // If the profile cannot be read, treat all its devices as protected.
            if let Ok(named) = get_profile(hub, profile) {
                devices.retain(|device| {
                    named
                        .as_ref()
                        .is_some_and(|named| named.profile.reaches_other_devices(device))
                });
            }
            devices
        })
    }

    /// Checks a change of a login. Removing a password or the profile is always allowed.
    pub(crate) async fn check_login(
        self,
        hub: &HubClient,
        device: &DeviceId,
        change: &LoginChange,
    ) -> Result<(), ApiError> {
        if !self.is_restricted {
            return Ok(());
        }
        if let Some(profile) = &change.profile
            && check_profile(hub, device, profile.as_deref()).is_ok()
        {
            return Ok(());
        }
        let old = read_login(hub, device).await?;
        let profile = change.profile.as_ref().unwrap_or(&old.profile);
        let mut passwords = change.primary.iter().chain(&change.secondary).flatten();
        if *profile == old.profile && passwords.all(|new| old.passwords().any(|known| known == new))
        {
            return Ok(());
        }
        check_profile(hub, device, profile.as_deref())
    }

    /// Checks an update of an identity, whose certificate also authenticates its MQTT login.
    pub(crate) async fn check_update(
        self,
        hub: &HubClient,
        draft: &IdentityDraft,
    ) -> Result<(), ApiError> {
        let has_certificate = matches!(
            draft.authentication,
            Some(Authentication::SelfSigned(_) | Authentication::CertificateAuthority)
        );
        if !self.is_restricted || !has_certificate || draft.identity.is_module() {
            return Ok(());
        }
        let device = &draft.identity.device;
        let login = read_login(hub, device).await?;
        let Err(refusal) = check_profile(hub, device, login.profile.as_deref()) else {
            return Ok(());
        };
        let old = hub.identity(&draft.identity).await?.record.authentication;
        (draft.authentication == Some(old))
            .then_some(())
            .ok_or(refusal)
    }

    /// Checks an operation of a bulk call.
    pub(crate) async fn check_operation(
        self,
        hub: &HubClient,
        operation: &BulkOperation,
    ) -> Result<(), ApiError> {
        match operation {
            BulkOperation::Put { draft, mode, .. } if *mode != PutMode::Create => {
                self.check_update(hub, draft).await
            }
            _ => Ok(()),
        }
    }

    /// Checks a parsed line of an import, and returns it.
    pub(crate) async fn check_line(
        self,
        hub: &HubClient,
        line: Result<(BulkOperation, Option<LoginChange>), ApiError>,
    ) -> Result<(BulkOperation, Option<LoginChange>), ApiError> {
        let (operation, change) = line?;
        self.check_operation(hub, &operation).await?;
        if let Some(change) = &change {
            self.check_login(hub, &operation.identity().device, change)
                .await?;
        }
        Ok((operation, change))
    }
}

/// Returns a device's MQTT login, or an empty login if the device has none or does not exist.
async fn read_login(hub: &HubClient, device: &DeviceId) -> Result<Login, ApiError> {
    let login = match hub.login(device).await {
        Err(error) if error.code() == ErrorCode::DeviceNotFound => None,
        view => view?.login,
    };
    Ok(login.unwrap_or(Login {
        profile: None,
        primary: None,
        secondary: None,
    }))
}

fn check_profile(hub: &HubClient, device: &DeviceId, name: Option<&str>) -> Result<(), ApiError> {
    if let Some(name) = name
        && get_profile(hub, name)?.is_some_and(|named| named.profile.reaches_other_devices(device))
    {
        let text = format!(
            "the profile {name:?} lets {device} reach other devices' topics, so its login needs \
             the role contributor or the right ServiceConnect, and a token for the whole hub"
        );
        return Err(ApiError::new(ErrorCode::IotHubUnauthorizedAccess, text));
    }
    Ok(())
}
