//! Service API requests for registrations.

use roost_admin::provisioning::RegistrationState;
use roost_model::kv::Keyspace;
use roost_model::{ErrorCode, Precondition};

use super::{Administration, Page};
use crate::error::Error;
use crate::id::Id;
use crate::registration::Registration;
use crate::store::{Cursor, Row, Store, decode, group_prefix};

const NAME: &str = "registration";

impl Administration {
    /// Returns the state of a device's last registration.
    ///
    /// # Errors
    /// 404201 if there is none.
    pub async fn registration(&self, id: &str) -> Result<RegistrationState, Error> {
        let row = self
            .registration_row(&Id::parse("registrationId", id)?)
            .await?;
        Ok(row.value.state(&self.edge))
    }

    /// Deletes a registration, but not its identity.
    ///
    /// # Errors
    /// 404201 if there is none, 412001 when the precondition fails, 409000 while it is being assigned.
    pub async fn delete_registration(
        &self,
        id: &str,
        precondition: Precondition,
    ) -> Result<(), Error> {
        let id = Id::parse("registrationId", id)?;
        loop {
            let row = self.registration_row(&id).await?;
            if !precondition.allows(Some(row.value.etag())) {
                return Err(Error::changed(NAME, id.as_str()));
            }
            if row.value.operation().is_some() {
                let cause = format!(
                    "the registration {:?} is being assigned: try again after the assignment finishes",
                    id.as_str()
                );
                return Err(Error::new(ErrorCode::GenericConflict, cause));
            }
            match Store(&self.edge)
                .replace_registration(&id, Some(&row), None)
                .await
            {
                Err(error) if error.is_conflict() => {}
                result => return result,
            }
        }
    }

    /// Returns a page of all registrations, or of those of a group, which may have been deleted since.
    ///
    /// # Errors
    /// 400004 for a malformed id or token.
    pub async fn registrations(
        &self,
        group: Option<&str>,
        continuation: Option<&str>,
        max: usize,
    ) -> Result<Page<RegistrationState>, Error> {
        let store = Store(&self.edge);
        let cursor = Cursor::parse(continuation)?;
        let group = group
            .map(|id| Id::parse("enrollmentGroupId", id))
            .transpose()?;
        let (keyspace, prefix) = match &group {
            Some(group) => (Keyspace::GroupRegistration, group_prefix(group)),
            None => (Keyspace::Registration, String::new()),
        };
        let (batches, next) = store.list(keyspace, prefix.as_bytes(), cursor, max).await?;
        let mut registrations: Vec<Registration> = Vec::new();
        for batch in &batches {
            if group.is_some() {
                registrations.extend(
                    store
                        .registrations_of(batch, prefix.len())
                        .await?
                        .into_iter()
                        .flatten(),
                );
            } else {
                for entry in &batch.entries {
                    registrations.push(decode(entry)?.value);
                }
            }
        }
        Ok(Page {
            items: registrations
                .iter()
                .map(|registration| registration.state(&self.edge))
                .collect(),
            continuation: next.map(|cursor| cursor.token()),
        })
    }

    async fn registration_row(&self, id: &Id) -> Result<Row<Registration>, Error> {
        let row = Store(&self.edge).registration(id).await?;
        row.ok_or_else(|| Error::not_found(NAME, id.as_str()))
    }
}
