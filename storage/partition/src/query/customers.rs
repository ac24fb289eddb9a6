//! Finds the devices of customers. These methods block on the disk, and fail on a database error or a corrupt row.

use roost_model::customer::{Customers, OwnDevices};
use roost_model::query::{Program, Query};
use roost_model::{DeviceId, Identity};

use super::twin_row::to_partition_error;
use super::{QueryRun, QuerySlice};
use crate::error::PartitionError;
use crate::reader::Reader;

impl Reader {
    /// Returns those of `devices` that belong to the customers, or all their devices if `devices` is empty.
    pub fn own_devices(
        &self,
        customers: &Customers,
        devices: &[DeviceId],
    ) -> Result<OwnDevices, PartitionError> {
        let identities = self.named_or_own(Some(customers), devices)?;
        let recorded_from = self.handovers_since()?;
        let found = self.map_twins(&identities, |_, row| {
            row?.ownership(customers, recorded_from)
        })?;
        let pairs = identities.into_iter().zip(found);
        Ok(pairs
            .filter_map(|(identity, own)| Some((identity.device, own?)))
            .collect())
    }

    /// Returns `devices`, or if that is empty, the devices of the customers.
    pub(crate) fn named_or_own(
        &self,
        customers: Option<&Customers>,
        devices: &[DeviceId],
    ) -> Result<Vec<Identity>, PartitionError> {
        let mut identities = Vec::from_iter(devices.iter().cloned().map(Identity::device));
        if let Some(customers) = customers.filter(|_| devices.is_empty()) {
            let (program, mut cursor) = (program_of(customers)?, Some(Vec::new()));
            while let Some(after) = cursor {
                let page;
                (page, cursor) = self.select_targets(&program, &after, u32::MAX)?;
                identities.extend(page);
            }
        }
        Ok(identities)
    }

    /// Begins a search for the devices of customers, to learn which index it uses or lacks.
    pub fn plan_own_devices(&self, customers: &Customers) -> Result<QueryRun, PartitionError> {
        let slice = QuerySlice {
            after: None,
            beyond: None,
            limit: 1,
            bytes: u32::MAX,
        };
        self.query(&program_of(customers)?, &slice, &|| false)
            .map_err(to_partition_error)
    }
}

fn program_of(customers: &Customers) -> Result<Program, PartitionError> {
    let all = Query::parse_stored("SELECT deviceId FROM devices");
    let all = all.map_err(|error| PartitionError::row("query", error))?;
    Ok(Program::compile(&customers.restrict(all)))
}
