//! Reads and writes identities for the steps of a registration. Updates are fenced: they fail if another node has
//! advanced the registration in the meantime.

use roost_actors::client::{BulkOperation, IdentityDraft, PutMode, TwinDraft};
use roost_edge::Edge;
use roost_model::identity::{MOVING_REASON, PENDING_REASON_PREFIX};
use roost_model::kv::{Entry, MoveLock, Transaction};
use roost_model::twin::{Object, ObjectRef, SectionChange, SectionJson, StoredSection};
use roost_model::{
    Authentication, ErrorCode, Identity, IdentityRecord, Limits, PartitionId, Patch, Precondition,
    Status, TwinUpdate,
};

use super::credential::{accepts_proof, issued_registrant, prepare_authentication};
use crate::assignment::Assignment;
use crate::attest::Proof;
use crate::error::Error;
use crate::id::Id;
use crate::issuance::Order;
use crate::registration::{Operation, PlacedIdentity, Registration, Substatus};
use crate::settings::Settings;
use crate::store::{Row, Store};

/// An operation, with the registration row that must be unchanged for its writes to succeed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Placement<'a> {
    pub(crate) own_hub: &'a Edge,
    pub(crate) settings: &'a Settings,
    pub(crate) id: &'a Id,
    pub(crate) row: Option<&'a Row<Registration>>,
    pub(crate) operation: &'a Operation,
    pub(crate) order: Option<&'a Order>,
}

/// Returns whether a status reason indicates that an operation has disabled the identity, and will enable it. An
/// operator's write must not keep such a reason. Otherwise, if the operator disabled a device by editing its current
/// document, the operation would enable the device again.
pub fn is_reserved_status_reason(reason: &str) -> bool {
    roost_model::identity::is_reserved_status_reason(reason)
}

pub(super) fn pending_reason(number: u64) -> String {
    format!("{PENDING_REASON_PREFIX}{number:016x}")
}

pub(super) fn is_pending(record: &IdentityRecord) -> bool {
    let reason = record.status_reason.as_deref();
    !record.is_enabled() && reason.is_some_and(|reason| reason.starts_with(PENDING_REASON_PREFIX))
}

impl Placement<'_> {
    pub(super) fn target(&self) -> Result<Edge, Error> {
        self.settings.open(self.own_hub, &self.operation.target)
    }

    fn current(&self) -> Option<&Assignment> {
        self.row?.value.assignment.as_ref()
    }

    /// Returns the previous assignment if the device is changing hubs. Ignores a hub that is deleted or unlinked.
    pub(super) fn previous_assignment(&self) -> Option<&Assignment> {
        let is_former = |assignment: &&Assignment| {
            assignment.hub != self.operation.target
                && self.settings.has_hub(self.own_hub, &assignment.hub)
        };
        self.current().filter(is_former)
    }

    /// Returns the identity of the former assignment, with its hub.
    pub(super) async fn old_identity(&self) -> Result<Option<(Edge, IdentityRecord)>, Error> {
        let Some(former) = self.previous_assignment() else {
            return Ok(None);
        };
        let hub = self.settings.open(self.own_hub, &former.hub)?;
        let record = read(&hub, &Identity::device(former.device.clone())).await?;
        let Some(record) = record else {
            return Ok(None);
        };
        // An identity that was imported again may have a new generation.
        let is_same = record.generation == former.generation
            || accepts_proof(&hub, &record, &self.operation.proof).await?;
        Ok(is_same.then_some((hub, record)))
    }

    /// Prevents a non-gateway enrollment from replacing a gateway's credential, which would expose its children.
    pub(super) async fn protect_gateway(
        &self,
        hub: &Edge,
        record: &IdentityRecord,
    ) -> Result<(), Error> {
        let is_allowed = !record.iot_edge || self.operation.iot_edge || self.settings.overwrite;
        if is_allowed || accepts_proof(hub, record, &self.operation.proof).await? {
            return Ok(());
        }
        let cause = format!(
            "{} is an IoT Edge device with another credential, and the enrollment is not for IoT Edge devices",
            record.identity
        );
        Err(Error::new(ErrorCode::GenericConflict, cause))
    }

    /// Refuses to overwrite a plain MQTT device with a certificate, which would grant access to its login.
    async fn protect_login(&self, hub: &Edge, record: &IdentityRecord) -> Result<(), Error> {
        let is_certificate = matches!(self.operation.proof, Proof::Certificate { .. });
        if !is_certificate
            || !hub.client().is_least_privilege()
            || accepts_proof(hub, record, &self.operation.proof).await?
        {
            return Ok(());
        }
        let device = &record.identity.device;
        let view = hub.client().login(device).await?;
        if view.login.is_none() {
            return Ok(());
        }
        let cause = format!(
            "{device} has an MQTT login, so provisioning does not overwrite its credential"
        );
        Err(Error::new(ErrorCode::GenericConflict, cause))
    }

    /// Returns the identity with the device's id in a hub.
    pub(super) async fn read(&self, hub: &Edge) -> Result<Option<IdentityRecord>, Error> {
        read(hub, &Identity::device(self.operation.device.clone())).await
    }

    /// Creates the identity with its twin in one log entry. The identity is disabled if `disabled_reason` is set.
    pub(super) async fn create(
        &self,
        hub: &Edge,
        twin: TwinUpdate,
        disabled_reason: Option<String>,
        was_edge: bool,
    ) -> Result<IdentityRecord, Error> {
        let device = &self.operation.device;
        let authentication = prepare_authentication(self.own_hub, hub, self.operation).await?;
        let draft = IdentityDraft {
            status: if disabled_reason.is_some() {
                Status::Disabled
            } else {
                Status::Enabled
            },
            status_reason: disabled_reason,
            authentication: Some(authentication.clone()),
            iot_edge: self.operation.iot_edge || was_edge,
            ..IdentityDraft::new(Identity::device(device.clone()))
        };
        write(hub, vec![put(draft, None, Some(twin))]).await?;
        let created = self.read(hub).await?;
        let created = created.filter(|record| record.authentication == authentication);
        created.ok_or_else(|| Error::changed("identity", device.as_str()))
    }

    /// Sets an existing identity's credential to the device's. The identity keeps its parent, modules and status, and
    /// also its twin unless `twin` is set. Also returns whether anything was written.
    pub(super) async fn adopt(
        &self,
        hub: &Edge,
        record: &IdentityRecord,
        twin: Option<TwinUpdate>,
    ) -> Result<(PlacedIdentity, bool), Error> {
        let device = &self.operation.device;
        let mut placed = PlacedIdentity {
            generation: record.generation,
            substatus: Substatus::Initial,
        };
        if self.current() == Some(&self.assignment(placed)) {
            self.protect_gateway(hub, record).await?;
            placed.substatus = Substatus::SameHub;
        } else if !self.settings.overwrite
            && !accepts_proof(hub, record, &self.operation.proof).await?
        {
            let cause = format!(
                "the hub {} has a device {device} with another credential: delete it, or set provisioning's `overwrite`",
                hub.hub()
            );
            return Err(Error::new(ErrorCode::GenericConflict, cause));
        } else {
            self.protect_login(hub, record).await?;
        }
        if is_locked(hub, record).await? {
            self.write_lock(hub, record, None).await?;
        }
        let mut authentication = prepare_authentication(self.own_hub, hub, self.operation).await?;
        let record = &Box::pin(self.revoke_replaced(hub, record, &authentication)).await?;
        // The certificates that this credential has obtained must keep working.
        if record.authentication == Authentication::CertificateAuthority
            && authentication != record.authentication
            && (self.order.is_some() || issued_registrant(hub, record).await?.is_some())
        {
            authentication = Authentication::CertificateAuthority;
        }
        let before = draft_of(record);
        let mut draft = IdentityDraft {
            authentication: Some(authentication),
            iot_edge: record.iot_edge || self.operation.iot_edge,
            ..before.clone()
        };
        if record.status_reason.as_deref() == Some(MOVING_REASON) {
            draft.status = Status::Enabled;
            draft.status_reason = None;
        }
        if draft == before && twin.is_none() {
            return Ok((placed, false));
        }
        self.write_fenced(hub, vec![put(draft, Some(record), twin)])
            .await?;
        Ok((placed, true))
    }

    pub(super) async fn set_status(
        &self,
        hub: &Edge,
        record: &IdentityRecord,
        status: Status,
        status_reason: Option<String>,
    ) -> Result<(), Error> {
        let draft = IdentityDraft {
            status,
            status_reason,
            ..draft_of(record)
        };
        self.write_fenced(hub, vec![put(draft, Some(record), None)])
            .await
    }

    pub(super) async fn delete(&self, hub: &Edge, record: &IdentityRecord) -> Result<(), Error> {
        let delete = BulkOperation::Delete {
            identity: record.identity.clone(),
            precondition: Precondition::Matches(record.etag),
        };
        self.write_fenced(hub, vec![delete]).await
    }

    /// Copies the modules of `old` with their credentials and twins.
    pub(super) async fn copy_modules(
        &self,
        from: &Edge,
        old: &Identity,
        to: &Edge,
    ) -> Result<(), Error> {
        let device = &self.operation.device;
        let target_modules = to
            .client()
            .modules(&Identity::device(device.clone()))
            .await?;
        let mut puts = Vec::new();
        for module in from.client().modules(old).await? {
            let twin = copy_of_twin(from, &module.record.identity, to).await?;
            let mut draft = draft_of(&module.record);
            draft.identity.device = device.clone();
            let mut records = target_modules.iter().map(|view| &view.record);
            let existing = records.find(|record| record.identity == draft.identity);
            puts.push(put(draft, existing, Some(twin)));
        }
        if puts.is_empty() {
            return Ok(());
        }
        self.write_fenced(to, puts).await
    }

    /// Takes or releases the lock on a device that is moving to another hub. A released lock remains as an empty entry,
    /// whose ETag makes delayed writes fail.
    pub(super) async fn write_lock(
        &self,
        hub: &Edge,
        record: &IdentityRecord,
        lock: Option<MoveLock>,
    ) -> Result<(), Error> {
        let (partition, before) = read_lock(hub, record).await?;
        self.confirm_row().await?;
        let key = MoveLock::key(&record.identity.device);
        let transaction = Transaction::default()
            .expect(key.clone(), before.map(|entry| entry.etag))
            .put(key, lock.map(|lock| lock.value).unwrap_or_default());
        hub.client().commit(partition, transaction).await?;
        Ok(())
    }

    /// Checks that the registration row is unchanged, then writes. The operations carry ETags read before that check,
    /// so they fail if another node has run this step or a later one since.
    pub(super) async fn write_fenced(
        &self,
        hub: &Edge,
        operations: Vec<BulkOperation>,
    ) -> Result<(), Error> {
        self.confirm_row().await?;
        write(hub, operations).await
    }

    pub(super) async fn confirm_row(&self) -> Result<(), Error> {
        let row = Store(self.own_hub).registration(self.id).await?;
        if row.map(|row| row.etag) != self.row.map(|row| row.etag) {
            return Err(Error::changed("registration", self.id.as_str()));
        }
        Ok(())
    }
}

async fn read_lock(
    hub: &Edge,
    record: &IdentityRecord,
) -> Result<(PartitionId, Option<Entry>), Error> {
    let client = hub.client();
    let device = &record.identity.device;
    let partition = client.partition_of_name(device.as_str());
    let mut entries = client
        .read_entries(partition, vec![MoveLock::key(device)])
        .await?;
    Ok((partition, entries.pop().flatten()))
}

pub(super) async fn is_locked(hub: &Edge, record: &IdentityRecord) -> Result<bool, Error> {
    let Some(lock) = MoveLock::of(record) else {
        return Ok(false);
    };
    let (_, entry) = read_lock(hub, record).await?;
    Ok(entry.is_some_and(|entry| entry.value == lock.value))
}

pub(crate) async fn read(hub: &Edge, identity: &Identity) -> Result<Option<IdentityRecord>, Error> {
    match hub.client().identity(identity).await {
        Ok(view) => Ok(Some(view.record)),
        Err(error) if error.code() == ErrorCode::DeviceNotFound => Ok(None),
        Err(error) => Err(error.into()),
    }
}

async fn write(hub: &Edge, operations: Vec<BulkOperation>) -> Result<(), Error> {
    let errors = hub.client().import(operations).await;
    errors
        .into_iter()
        .flatten()
        .next()
        .map_or(Ok(()), |error| Err(error.into()))
}

/// Builds an update that is conditional on the version of `existing`, or a creation if that is `None`.
pub(super) fn put(
    draft: IdentityDraft,
    existing: Option<&IdentityRecord>,
    twin: Option<TwinUpdate>,
) -> BulkOperation {
    let twin = twin
        .filter(|update| !update.is_empty())
        .map(|update| TwinDraft {
            precondition: Precondition::None,
            update,
        });
    BulkOperation::Put {
        draft: Box::new(draft),
        mode: existing.map_or(PutMode::Create, |_| PutMode::Update),
        precondition: existing.map_or(Precondition::None, |record| {
            Precondition::Matches(record.etag)
        }),
        twin: twin.map(Box::new),
    }
}

/// Returns a draft with the record's current values.
pub(crate) fn draft_of(record: &IdentityRecord) -> IdentityDraft {
    IdentityDraft {
        identity: record.identity.clone(),
        status: record.status,
        status_reason: record.status_reason.clone(),
        authentication: Some(record.authentication.clone()),
        iot_edge: record.iot_edge,
        device_scope: record.device_scope.clone(),
        parent_scopes: record.parent_scopes.clone(),
        managed_by: record.managed_by.clone(),
    }
}

/// Returns the update that reproduces a twin in another hub, with its versions and timestamps.
pub(super) async fn copy_of_twin(
    from: &Edge,
    identity: &Identity,
    to: &Edge,
) -> Result<TwinUpdate, Error> {
    let twin = from.client().twin(identity).await?.twin;
    let view = twin.view();
    let limits = to.limits();
    let invalid = |problem: String| {
        Error::invalid(format!(
            "the twin of {identity} does not fit the hub {}: {problem}",
            to.hub()
        ))
    };
    let tags =
        Patch::new(Object::from(view.tags), &limits).map_err(|error| invalid(error.to_string()))?;
    Ok(TwinUpdate {
        tags: Some(SectionChange::Replace(tags)),
        desired: Some(
            restored(view.desired, view.desired_version, true, &limits).map_err(invalid)?,
        ),
        reported: Some(
            restored(view.reported, view.reported_version, false, &limits).map_err(invalid)?,
        ),
    })
}

fn restored(
    object: ObjectRef<'_>,
    version: u64,
    is_desired: bool,
    limits: &Limits,
) -> Result<SectionChange, String> {
    let section = SectionJson {
        object,
        version,
        metadata: true,
    };
    let exported = serde_json::to_value(section).and_then(serde_json::from_value::<Object>);
    let exported = exported.map_err(|error| error.to_string())?;
    let change = match StoredSection::read(exported, is_desired, limits) {
        Ok(Some(section)) => Ok(SectionChange::Restore(section)),
        Ok(None) => Patch::new(Object::from(object), limits).map(SectionChange::Replace),
        Err(violation) => Err(violation),
    };
    change.map_err(|violation| violation.to_string())
}
