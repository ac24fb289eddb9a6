//! The devices of [customers](roost_model::customer), and the policies that are limited to them.

use std::collections::BTreeMap;

use easy_ext::ext;
use futures::future::try_join_all;
use roost_actors::wire::fleet::ReadOwnDevices;
use roost_actors::{HubClient, HubError, check_precondition};
use roost_model::customer::{Customers, MAX_CUSTOMERS, OwnDevices};
use roost_model::document::{Document as _, LimitedPolicy};
use roost_model::limits::MAX_LIMITED_GRANTS;
use roost_model::{DeviceId, ErrorCode, Level, Permissions, Precondition, SharedAccessPolicy};
use serde_json::Value;

use crate::error::invalid;
use crate::policies::{PolicyDraft, key_or_random};

/// Access that is limited to customers.
#[ext(CustomersExt)]
pub impl HubClient {
    /// Returns those of `devices` that belong to the customers.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn own_devices(
        &self,
        customers: &Customers,
        devices: Vec<DeviceId>,
    ) -> Result<OwnDevices, HubError> {
        let mut by_partition = BTreeMap::<_, Vec<_>>::new();
        for device in devices {
            by_partition
                .entry(self.partition_of_name(device.as_str()))
                .or_default()
                .push(device);
        }
        let requests = by_partition.into_iter().map(|(partition, devices)| {
            self.ask(partition, ReadOwnDevices(customers.clone(), devices))
        });
        Ok(try_join_all(requests)
            .await?
            .into_iter()
            .flatten()
            .collect())
    }

    /// Like [`CustomersExt::own_devices`], for devices that must all belong to the customers.
    ///
    /// # Errors
    /// 404001 for another customer's device, as for an unknown one.
    async fn require_own_devices(
        &self,
        customers: &Customers,
        devices: Vec<DeviceId>,
    ) -> Result<OwnDevices, HubError> {
        let own = self.own_devices(customers, devices.clone()).await?;
        match devices.iter().find(|it| !own.contains_key(it)) {
            Some(other) => Err(HubError::new(
                ErrorCode::DeviceNotFound,
                format!("{other} is not registered"),
            )),
            None => Ok(own),
        }
    }

    /// Returns the number of the devices of these customers, and a warning for each customer that has none. The grant or
    /// policy is already stored, so a failure is a warning too.
    async fn count_customer_devices(&self, customers: &Customers) -> (Option<u64>, Vec<String>) {
        let text =
            "SELECT tags.customer AS name, COUNT() AS count FROM devices GROUP BY tags.customer";
        let page = match Box::pin(self.query_for(Some(customers), text, MAX_CUSTOMERS as u32, None))
            .await
        {
            Ok(page) => page,
            Err(error) => return (None, vec![format!("the devices were not counted: {error}")]),
        };
        let rows = Vec::from_iter(
            page.rows
                .iter()
                .flat_map(|row| serde_json::from_slice::<Value>(row)),
        );
        let unknown = customers
            .iter()
            .filter(|name| rows.iter().all(|row| row["name"] != *name));
        let warn =
            |name| format!("no device has tags.customer = '{name}'; the name is compared exactly");
        (
            Some(rows.iter().filter_map(|row| row["count"].as_u64()).sum()),
            unknown.map(warn).collect(),
        )
    }

    /// Creates or updates a policy that is limited to customers. An update without `customers` keeps them.
    ///
    /// # Errors
    /// 400004 for an invalid policy, one that exists for the whole hub, or too many; 409000 until the upgrade is
    /// finished; 412001 if the precondition fails.
    async fn put_limited_policy(
        &self,
        draft: PolicyDraft,
        customers: Option<Customers>,
        precondition: Precondition,
    ) -> Result<LimitedPolicy, HubError> {
        self.require_level(Level::V0_8, "policies that are limited to customers")?;
        if self.policy(&draft.name).is_some() {
            return Err(invalid(
                "this policy is for the whole hub, and cannot be limited: create another one",
            ));
        } else if !draft.permissions.rights().is_empty() {
            return Err(invalid(
                "a policy that is limited to customers has roles, and no rights",
            ));
        }
        let change = |before: Option<LimitedPolicy>| {
            check_precondition(
                precondition,
                before.as_ref().map(LimitedPolicy::etag),
                "the policy",
            )?;
            if before.is_none()
                && self.document_versions::<LimitedPolicy>().len() >= MAX_LIMITED_GRANTS
            {
                return Err(invalid(format!(
                    "a hub may have at most {MAX_LIMITED_GRANTS} policies that are limited to customers"
                )));
            }
            let (keys, earlier) = before
                .map(|it| ((it.signer.primary, it.signer.secondary), it.customers))
                .unzip();
            let (primary, secondary) = keys.unzip();
            let policy = LimitedPolicy {
                signer: SharedAccessPolicy {
                    name: draft.name.clone(),
                    primary: key_or_random(draft.primary.clone().or(primary))?,
                    secondary: key_or_random(draft.secondary.clone().or(secondary))?,
                    permissions: Permissions::NONE,
                },
                roles: draft.permissions.roles(),
                customers: customers.clone().or(earlier).ok_or_else(deleted)?,
            };
            policy.validate().map_err(invalid)?;
            Ok(Some(policy))
        };
        Box::pin(self.update_document(&draft.name, Precondition::None, change))
            .await?
            .ok_or_else(deleted)
    }

    /// Replaces an existing limited policy with the result of `change`, or deletes it.
    ///
    /// # Errors
    /// 404000 if it does not exist, 412001 if the precondition fails.
    async fn change_limited_policy(
        &self,
        name: &str,
        precondition: Precondition,
        change: impl Fn(LimitedPolicy) -> Option<LimitedPolicy>,
    ) -> Result<Option<LimitedPolicy>, HubError> {
        let change = |before: Option<LimitedPolicy>| {
            let before = before.ok_or_else(deleted)?;
            check_precondition(precondition, Some(before.etag()), "the policy")?;
            Ok(change(before))
        };
        Box::pin(self.update_document(name, Precondition::None, change)).await
    }
}

fn deleted() -> HubError {
    HubError::new(ErrorCode::GenericNotFound, "the policy has been deleted")
}
