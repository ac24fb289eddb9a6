//! Writes enrollments and groups by compare-and-swap.

use std::collections::BTreeMap;

use futures::future::join_all;
use roost_admin::provisioning as api;
use roost_model::kv::{Keyspace, Transaction};
use roost_model::{Action, ErrorCode, PartitionId, Precondition};

use super::Administration;
use crate::catalog::Catalog;
use crate::enrollment::{AllocationPolicy, Enrollment, EnrollmentKind, Parser};
use crate::enrollment_keys::{cached_keys_of, version_key};
use crate::error::Error;
use crate::id::Id;
use crate::settings::Settings;
use crate::store::{Store, key};

const MAX_GROUPS: usize = 200;
/// Maximum number of enrollments per read and per transaction.
const BATCH_SIZE: usize = 256;
/// Size in bytes at which a transaction is full.
const TRANSACTION_BYTES: usize = 512 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Create,
    Put,
    /// A `PUT` without `If-Match`. It creates the enrollment, and replaces an existing one only if the body's `etag` is
    /// that enrollment's current ETag.
    PutNew,
    Delete,
}

#[derive(Debug)]
pub(super) struct Change {
    pub(super) id: Id,
    pub(super) mode: Mode,
    pub(super) document: api::Enrollment,
    pub(super) precondition: Precondition,
}

/// The enrollment after a change, or `None` after a deletion.
type Outcome = Result<Option<Enrollment>, Error>;

impl Change {
    fn was_read_from(&self, stored: &Enrollment) -> bool {
        let etag = self.document.etag.as_deref();
        matches!(Precondition::from_if_match(etag), Precondition::Matches(etag) if etag == stored.etag())
    }

    fn evaluate(&self, parser: &Parser<'_>, stored: Option<&Enrollment>) -> Outcome {
        let name = parser.kind.name();
        let id = self.id.as_str();
        match (self.mode, stored) {
            (Mode::Delete, None) => Err(Error::not_found(name, id)),
            (Mode::Create, Some(_)) => Err(Error::new(
                ErrorCode::GenericConflict,
                format!("the {name} {id:?} exists already"),
            )),
            (Mode::PutNew, Some(stored)) if !self.was_read_from(stored) => Err(Error::new(
                ErrorCode::GenericConflict,
                format!(
                    "the {name} {id:?} exists already: to replace it, send If-Match with its ETag or *"
                ),
            )),
            _ if !self.precondition.allows(stored.map(Enrollment::etag)) => {
                Err(Error::changed(name, id))
            }
            (Mode::Delete, Some(_)) => Ok(None),
            _ => parser
                .parse(&self.id, self.document.clone(), stored)
                .map(Some),
        }
    }
}

impl Administration {
    pub(super) fn parser<'a>(
        &'a self,
        kind: EnrollmentKind,
        settings: &'a Settings,
        catalog: &'a Catalog,
    ) -> Parser<'a> {
        Parser {
            edge: &self.edge,
            settings,
            authorities: &catalog.authorities,
            issuers: &self.issuers,
            kind,
            may_read_twin: self.may_read_twin(),
            may_set_twin: self.may_set_twin(),
            may_set_webhook: self.is_owner(),
        }
    }

    /// Returns the enrollment as it would be after the change. Fails if the least-privilege rules forbid the change.
    async fn authorize_change(
        &self,
        parser: &Parser<'_>,
        change: &Change,
        stored: Option<&Enrollment>,
    ) -> Outcome {
        let after = change.evaluate(parser, stored)?;
        if let Some(after) = &after {
            self.check_logins(parser.settings, stored, after).await?;
        } else if stored.is_some_and(|stored| stored.policy == AllocationPolicy::Custom)
            && !self.is_owner()
            && self
                .edge
                .client()
                .enforces_least_privilege(self.permissions, Action::WriteEnrollments)
        {
            // Otherwise the caller could bypass the webhook by deleting the enrollment and recreating it without one.
            return Err(Error::not_permitted(
                "only an owner can delete an enrollment with a webhook: disable it instead",
            ));
        }
        Ok(after)
    }

    pub(super) async fn apply_one(&self, kind: EnrollmentKind, change: Change) -> Outcome {
        let changes = [change];
        let outcome = self.apply(kind, &changes).await?.pop();
        outcome.map_or(Ok(None), |(_, outcome)| outcome)
    }

    /// Applies changes to distinct ids and returns their outcomes, in any order.
    pub(super) async fn apply<'c>(
        &self,
        kind: EnrollmentKind,
        changes: &'c [Change],
    ) -> Result<Vec<(&'c Change, Outcome)>, Error> {
        let settings = self.settings().await?;
        let catalog = Catalog::of(&self.edge)?;
        let parser = self.parser(kind, &settings, &catalog);
        if kind == EnrollmentKind::Group {
            let mut outcomes = Vec::new();
            for change in changes {
                outcomes.push((change, self.change_group(&parser, change).await));
            }
            return Ok(outcomes);
        }
        let mut by_partition: BTreeMap<PartitionId, Vec<&Change>> = BTreeMap::new();
        for change in changes {
            by_partition
                .entry(Store(&self.edge).partition(&change.id))
                .or_default()
                .push(change);
        }
        let mut futures = Vec::new();
        for (partition, changes) in &by_partition {
            futures.push(self.change_partition(&parser, *partition, changes));
        }
        Ok(join_all(futures).await.into_iter().flatten().collect())
    }

    async fn change_partition<'c>(
        &self,
        parser: &Parser<'_>,
        partition: PartitionId,
        changes: &[&'c Change],
    ) -> Vec<(&'c Change, Outcome)> {
        let mut outcomes: Vec<Outcome> = Vec::new();
        while let Some(rest) = changes
            .get(outcomes.len()..)
            .filter(|rest| !rest.is_empty())
        {
            match self
                .commit_batch(parser, partition, rest.get(..BATCH_SIZE).unwrap_or(rest))
                .await
            {
                Ok(committed) => outcomes.extend(committed),
                Err(error) if error.is_conflict() => {}
                Err(error) => outcomes.resize(changes.len(), Err(error)),
            }
        }
        changes.iter().copied().zip(outcomes).collect()
    }

    /// Applies as many of the changes as fit into one transaction, and returns their outcomes.
    async fn commit_batch(
        &self,
        parser: &Parser<'_>,
        partition: PartitionId,
        changes: &[&Change],
    ) -> Result<Vec<Outcome>, Error> {
        let store = Store(&self.edge);
        let keys: Vec<_> = changes
            .iter()
            .map(|change| key(Keyspace::Enrollment, &change.id))
            .collect();
        let rows = store.rows::<Enrollment>(partition, keys.clone()).await?;
        let mut transaction = Transaction::default();
        let mut outcomes = Vec::new();
        let mut bytes = 0;
        let mut changes_cached_keys = false;
        for ((change, key), row) in changes.iter().zip(keys).zip(rows) {
            if bytes >= TRANSACTION_BYTES {
                break;
            }
            let stored = row.as_ref().map(|row| &row.value);
            let outcome = self.authorize_change(parser, change, stored).await;
            if let Ok(after) = &outcome {
                changes_cached_keys |=
                    stored.and_then(cached_keys_of) != after.as_ref().and_then(cached_keys_of);
                let value = after.as_ref().map(Enrollment::to_bytes);
                bytes += value.as_ref().map_or(0, Vec::len);
                transaction = transaction.expect(key.clone(), row.map(|row| row.etag));
                transaction = match value {
                    Some(value) => transaction.put(key, value),
                    None => transaction.delete(key),
                };
            }
            outcomes.push(outcome);
        }
        if changes_cached_keys {
            transaction = transaction.put(version_key(), Vec::new());
        }
        if !transaction.writes.is_empty() {
            store.commit(partition, transaction).await?;
        }
        Ok(outcomes)
    }

    async fn change_group(&self, parser: &Parser<'_>, change: &Change) -> Outcome {
        let id = change.id.key();
        loop {
            let (stored, etag) = self.edge.client().document::<Enrollment>(&id)?.unzip();
            let after = self
                .authorize_change(parser, change, stored.as_ref())
                .await?;
            if let Some(group) = &after {
                check_group_conflicts(&*Catalog::of(&self.edge)?, group)?;
            }
            if self.swap_document(&id, etag, after.as_ref()).await? {
                return Ok(after);
            }
        }
    }
}

/// Fails if the group would exceed the limit on groups, or uses the same certificate as another group.
fn check_group_conflicts(catalog: &Catalog, group: &Enrollment) -> Result<(), Error> {
    let others = || {
        catalog
            .groups
            .values()
            .filter(|other| !other.id.matches(group.id.as_str()))
    };
    if others().count() >= MAX_GROUPS {
        let cause = format!("the hub has reached the limit of {MAX_GROUPS} enrollment groups");
        return Err(Error::new(ErrorCode::IotHubQuotaExceeded, cause));
    }
    let has_certificate = |other: &Enrollment| {
        catalog.signers(group).any(|signer| {
            catalog
                .signers(other)
                .any(|other_signer| other_signer.der == signer.der)
        })
    };
    if let Some(other) = others().find(|other| has_certificate(other)) {
        let cause = format!(
            "the group {:?} already uses this certificate: groups cannot share a certificate",
            other.id.as_str()
        );
        return Err(Error::new(ErrorCode::GenericConflict, cause));
    }
    Ok(())
}
