//! Prevents a caller that writes enrollments from assigning its own certificate to a device with a privileged plain
//! MQTT login.

use std::collections::BTreeMap;

use roost_actors::HubClient;
use roost_model::plain::Login;
use roost_model::{DeviceId, ErrorCode};

use super::{Administration, LoginFilter};
use crate::catalog::Catalog;
use crate::enrollment::{Enrollment, EnrollmentKind};
use crate::error::Error;
use crate::id::Id;
use crate::settings::Settings;
use crate::store::Store;

impl Administration {
    /// Refuses a change after which a new certificate can register as a device with a protected login.
    pub(super) async fn check_logins(
        &self,
        settings: &Settings,
        before: Option<&Enrollment>,
        after: &Enrollment,
    ) -> Result<(), Error> {
        let Some(filter) = self.protected_logins else {
            return Ok(());
        };
        if !self.adds_certificate(before, after)? {
            return Ok(());
        }
        for hub in settings.hubs() {
            // No device can register in a hub whose link is no longer valid.
            let Ok(hub) = settings.open(&self.edge, &hub) else {
                continue;
            };
            match after.kind {
                EnrollmentKind::Individual => {
                    self.check_individual_login(hub.client(), filter, after)
                        .await?
                }
                EnrollmentKind::Group => {
                    self.check_group_logins(hub.client(), filter, settings.overwrite)
                        .await?
                }
            }
        }
        Ok(())
    }

    fn adds_certificate(
        &self,
        before: Option<&Enrollment>,
        after: &Enrollment,
    ) -> Result<bool, Error> {
        // With an issuing CA, any credential of the enrollment can be exchanged for a certificate.
        let is_unchanged = before.is_some_and(|before| {
            before.issuing_ca() == after.issuing_ca()
                && before.attestation == after.attestation
                && before.device_id == after.device_id
        });
        if after.issuing_ca().is_some() && !is_unchanged {
            return Ok(true);
        }
        if let Some(thumbprints) = after.attestation.client_thumbprints() {
            let previous = before
                .filter(|before| before.device_id == after.device_id)
                .and_then(|before| before.attestation.client_thumbprints())
                .unwrap_or_default();
            return Ok(thumbprints
                .iter()
                .any(|thumbprint| !previous.contains(thumbprint)));
        }
        let catalog = Catalog::of(&self.edge)?;
        Ok(catalog.signers(after).any(|new| {
            before.is_none_or(|before| catalog.signers(before).all(|old| old.der != new.der))
        }))
    }

    async fn check_individual_login(
        &self,
        hub: &HubClient,
        filter: LoginFilter,
        enrollment: &Enrollment,
    ) -> Result<(), Error> {
        let configured = enrollment
            .device_id
            .clone()
            .or_else(|| DeviceId::parse(enrollment.id.as_str()).ok());
        let mut devices = Vec::from_iter(configured);
        devices.extend(self.assigned_device(&enrollment.id).await?);
        devices.dedup();
        for device in devices {
            let login = match hub.login(&device).await {
                Err(error) if error.code() == ErrorCode::DeviceNotFound => None,
                view => view?.login,
            };
            if let Some(profile) = login.and_then(|login| login.profile)
                && let Some(device) = filter(hub, &profile, vec![device]).pop()
            {
                return Err(refusal(&device));
            }
        }
        Ok(())
    }

    /// Checks every provisioned device, and with `overwrite` all other devices, because a group's CA can sign for any
    /// id.
    async fn check_group_logins(
        &self,
        hub: &HubClient,
        filter: LoginFilter,
        overwrite: bool,
    ) -> Result<(), Error> {
        for partition in Vec::from_iter(hub.partitions()) {
            let mut page = hub.list_logins(partition, None).await?;
            while let Some((last, _)) = page.last().cloned() {
                for device in protected_devices(hub, filter, page) {
                    if let Ok(id) = Id::parse("deviceId", device.as_str())
                        && (overwrite || self.assigned_device(&id).await?.is_some())
                    {
                        return Err(refusal(&device));
                    }
                }
                page = hub.list_logins(partition, Some(&last)).await?;
            }
        }
        Ok(())
    }

    async fn assigned_device(&self, id: &Id) -> Result<Option<DeviceId>, Error> {
        let row = Store(&self.edge).registration(id).await?;
        Ok(row
            .and_then(|row| row.value.assignment)
            .map(|assignment| assignment.device))
    }
}

/// Calls `filter` once per profile rather than per device, because each call parses the profile.
fn protected_devices(
    hub: &HubClient,
    filter: LoginFilter,
    logins: Vec<(DeviceId, Login)>,
) -> Vec<DeviceId> {
    let mut by_profile = BTreeMap::<String, Vec<DeviceId>>::new();
    for (device, login) in logins {
        if let Some(profile) = login.profile {
            by_profile.entry(profile).or_default().push(device);
        }
    }
    by_profile
        .into_iter()
        .flat_map(|(profile, devices)| filter(hub, &profile, devices))
        .collect()
}

fn refusal(device: &DeviceId) -> Error {
    let cause = format!(
        "the certificate could register as {device}, whose profile reaches other devices' topics, so it \
         needs the role contributor or the right ServiceConnect, and a token for the whole hub"
    );
    Error::new(ErrorCode::IotHubUnauthorizedAccess, cause)
}
