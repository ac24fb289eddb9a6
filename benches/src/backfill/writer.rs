//! Applies to one partition the entries that its leader would have proposed.

use std::mem::take;
use std::num::NonZeroU32;

use anyhow::{Context as _, anyhow, ensure};
use bytes::{Bytes, BytesMut};
use roost_cluster::{FIRST_HUB, partition_group};
use roost_engine::StateStore;
use roost_model::{
    AuthKind, AuthMethod, AuthScope, Authentication, ConnectionEpoch, DetachReason, DeviceId,
    Event, Generation, Grant, Identity, Incarnation, Level, MessageSource, NodeId, Origin,
    PartitionId, Status, SymmetricKey, SymmetricKeys, Timestamp, encode_record,
};
use roost_partition::operation::{Operation, OperationBatch, TypedOperation};
use roost_partition::{
    AppendEvents, Attach, CreateIdentity, Detach, NewIdentity, Partition, PartitionSettings,
    Payload, Position, RegistryLimits,
};

const SAS: AuthMethod = AuthMethod::new(AuthScope::Device, AuthKind::Sas);
/// Skipped terms and indexes. Other nodes' logs may be a little ahead of this replica, and must end before its entries.
const POSITION_GAP: u64 = 1_000;
const ENTRIES_PER_WRITE: usize = 512;

pub(super) struct Writer {
    partition: Partition,
    position: Position,
    entries: Vec<(Position, Payload)>,
    row_readings: NonZeroU32,
    /// The records of the next row, and their number.
    records: BytesMut,
    count: u32,
}

pub(super) struct Session {
    identity: Identity,
    generation: Generation,
    epoch: ConnectionEpoch,
    sequence: u64,
}

impl Writer {
    /// Returns `None` if the hub has no such partition.
    pub(super) fn open(
        store: &StateStore,
        id: PartitionId,
        row_readings: NonZeroU32,
    ) -> anyhow::Result<Option<Self>> {
        let settings = PartitionSettings {
            allow_gaps: true,
            ..PartitionSettings::default()
        };
        let partition =
            Partition::open(store.clone(), partition_group(FIRST_HUB, id), id, settings)?;
        let Some(applied) = partition.applied().position else {
            return Ok(None);
        };
        ensure!(
            partition.reader().bounds().last_enqueued_at.is_never(),
            "the hub has events, so older ones cannot be added"
        );
        Ok(Some(Self {
            partition,
            position: Position {
                index: applied.index + POSITION_GAP,
                term: applied.term + POSITION_GAP,
            },
            entries: Vec::new(),
            row_readings,
            records: BytesMut::new(),
            count: 0,
        }))
    }

    /// Creates a device, and begins its session.
    pub(super) fn connect(&mut self, device: DeviceId, at: Timestamp) -> anyhow::Result<Session> {
        let identity = Identity::device(device);
        let key = || SymmetricKey::from_bytes(rand::random::<[u8; 32]>().to_vec());
        let draft = NewIdentity {
            identity: identity.clone(),
            status: Status::Enabled,
            status_reason: None,
            authentication: Authentication::Sas(SymmetricKeys {
                primary: key()?,
                secondary: key()?,
            }),
            edge: None,
            device_scope: None,
            parent_scopes: Vec::new(),
            managed_by: None,
        };
        let limits = RegistryLimits::default();
        let record = self.execute(CreateIdentity { draft, limits }, at)?;
        let attach = Attach {
            identity: identity.clone(),
            generation: record.generation,
            identity_etag: record.etag,
            node: NodeId(1),
            incarnation: Incarnation(1),
            auth: SAS,
            grant: Grant::Own,
            clean: true,
            protocol: 0,
            model_id: None,
            key: None,
            expires_at: None,
            will: None,
        };
        Ok(Session {
            identity,
            generation: record.generation,
            epoch: self.execute(attach, at)?.epoch,
            sequence: 0,
        })
    }

    pub(super) fn append(
        &mut self,
        session: &mut Session,
        at: Timestamp,
        body: &[u8],
    ) -> anyhow::Result<()> {
        session.sequence += 1;
        let origin = Origin {
            identity: &session.identity,
            generation: session.generation,
            auth: SAS,
            source: MessageSource::Telemetry,
            epoch: session.epoch,
            sequence: session.sequence,
        };
        let event = Event {
            body: Bytes::copy_from_slice(body),
            ..Event::default()
        };
        encode_record(&mut self.records, &origin, &event);
        self.count += 1;
        if self.count == self.row_readings.get() {
            self.end_row(at);
        }
        if self.entries.len() == ENTRIES_PER_WRITE {
            self.apply_rows()?;
        }
        Ok(())
    }

    pub(super) fn apply_rows(&mut self) -> anyhow::Result<()> {
        self.partition.apply_entries(take(&mut self.entries))?;
        Ok(())
    }

    /// Stores the pending readings, and ends the session.
    pub(super) fn disconnect(&mut self, session: Session, at: Timestamp) -> anyhow::Result<()> {
        if self.count > 0 {
            self.end_row(at);
        }
        let detach = Detach {
            identity: session.identity,
            epoch: session.epoch,
            why: DetachReason::Clean,
        };
        self.execute(detach, at).map(drop)
    }

    pub(super) fn events(&self) -> u64 {
        let bounds = self.partition.reader().bounds();
        bounds.next.get() - bounds.begin.get()
    }

    fn end_row(&mut self, at: Timestamp) {
        let (count, records) = (take(&mut self.count), self.records.split().freeze());
        self.push(AppendEvents { count, records }.into(), at);
    }

    fn push(&mut self, operation: Operation, at: Timestamp) {
        let batch = OperationBatch {
            at,
            operations: vec![operation],
            hub: None,
        };
        self.position.index += 1;
        let payload = Payload::Command(batch.encode_at(Level::NEWEST));
        self.entries.push((self.position, payload));
    }

    fn execute<O: TypedOperation>(
        &mut self,
        operation: O,
        at: Timestamp,
    ) -> anyhow::Result<O::Output> {
        self.push(operation.into(), at);
        let results = self.partition.apply_entries(take(&mut self.entries))?;
        let output = results.into_iter().flatten().next_back().transpose();
        let output = output.map_err(|error| anyhow!("an operation is refused: {error:?}"))?;
        output
            .and_then(O::extract_output)
            .context("an operation has no output")
    }
}
