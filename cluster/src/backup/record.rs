//! A hub's meta state in a backup: its encoding, and its validation on restore.
//!
//! A record is one chunk of the backup. A record too large for a frame is split into fragments, each
//! `[0][FIRST, MIDDLE or LAST][bytes]`; no record begins with version 0.
//!
//! `roost backup` of release 0.3 decodes the record that it saves, and fails on roles and on newer kinds of documents.
//! A record that contains either is therefore nested: it becomes the only document of an outer record that has neither.
//! Release 0.3 saves such a record intact, and refuses to restore it because of the document's version. For the
//! same reason, a routing that release 0.4 cannot decode is moved into a document.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use bincode::Decode;
use bincode::de::Decoder;
use bincode::error::DecodeError;
use bytes::Bytes;
use roost_model::codec::{self, CodecError, Version};
use roost_model::document::{
    Ceilings, ContinuousBackup, DocumentKey, DocumentKind, FormerPartitions, StoredDocument,
};
use roost_model::limits::{
    MAX_AUTHORITIES, MAX_CONSUMER_GROUP_CHARS, MAX_PARTITIONS, MAX_REPLICATION,
};
use roost_model::lineage::HubLineage;
use roost_model::routing::HubRouting;
use roost_model::{
    CertificateAuthority, ETag, Level, NodeId, Permissions, SequenceNumber, Timestamp,
};

use crate::meta::{self, Documents, HubCertificate, NewUnit};

/// Maximum chunk size. Leaves room for the RPC frame headers.
const CHUNK_BYTES: usize = 15 << 20;
/// Maximum size of a reassembled record.
const MAX_RECORD_BYTES: usize = 512 << 20;
const FIRST: u8 = 0;
const MIDDLE: u8 = 1;
const LAST: u8 = 2;
/// The first byte of the document that holds a nested record or a routing.
const NESTED_VERSION: u8 = u8::MAX;

/// A hub's record in the meta group, without its placement.
#[derive(Debug, Clone, PartialEq)]
pub struct HubRecord {
    /// The identity of the cluster that it was read from.
    pub cluster: u128,
    /// When it was read, in that cluster's time. In the backup of a standby, the replicated time.
    pub at: Timestamp,
    /// Partitions, replicas, settings, policies, CAs and consumer groups.
    pub unit: NewUnit,
    /// The hub's own certificate with its key.
    pub certificate: Option<HubCertificate>,
    /// Its routes and endpoints, with their secrets.
    pub routing: Option<Arc<HubRouting>>,
    /// Its documents.
    pub documents: Arc<Documents>,
    /// The nodes to which it is confined; empty if it may use all.
    pub home: BTreeSet<NodeId>,
    /// Its floating IPs.
    pub addresses: BTreeSet<IpAddr>,
}

/// Reassembles records from backup chunks.
#[derive(Debug, Default)]
pub struct HubRecordReader {
    fragments: Vec<u8>,
}

/// A record contains a value that the API would have rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("its hub has an invalid {part}: {reason}")]
pub struct InvalidHubRecord {
    part: String,
    reason: String,
}

// === impl HubRecord ===

impl HubRecord {
    /// Encodes the record in the oldest meta state version that can represent it.
    pub fn to_bytes(&self) -> Bytes {
        if let Some(routing) = &self.routing
            && routing.document.level() > Level::V0_4
        {
            let document = StoredDocument {
                etag: ETag::default(),
                bytes: codec::encode(NESTED_VERSION, routing).into(),
            };
            let mut record = self.clone();
            record.routing = None;
            Arc::make_mut(&mut record.documents).insert(routing_key(), document);
            return record.to_bytes();
        }
        let bytes = self.encode_fields();
        if !self.needs_nesting() {
            return bytes;
        }
        let nested = StoredDocument {
            etag: ETag::default(),
            bytes: std::iter::once(NESTED_VERSION).chain(bytes).collect(),
        };
        let mut outer = self.clone();
        outer.remove_roles();
        outer.documents = Arc::new(Documents::single(nested_key(), nested));
        outer.encode_fields()
    }

    /// Changes the number of partitions, and records where the event stream of each former partition ends.
    pub fn set_partitions(&mut self, count: u16, ends: Vec<SequenceNumber>) {
        let stored = self.documents.get(&DocumentKey::of::<FormerPartitions>(""));
        let mut former = stored
            .and_then(|stored| stored.read::<FormerPartitions>().ok())
            .unwrap_or_default();
        former.push(ends);
        Arc::make_mut(&mut self.documents).set(&former);
        self.unit.partitions = count;
    }

    /// Returns the id and ancestry of the hub. Backups that were taken below level 8, or by a command of an earlier
    /// release, have none.
    pub fn lineage(&self) -> Option<HubLineage> {
        self.documents.lineage()
    }

    /// Makes the hub that is restored from this record expect a backup slot.
    pub fn expect_slot(&mut self) {
        Arc::make_mut(&mut self.documents).set(&ContinuousBackup);
    }

    fn needs_nesting(&self) -> bool {
        let policies = self.unit.settings.policies.values();
        policies
            .map(|policy| policy.permissions.level())
            .chain(self.documents.iter().map(|(key, _)| key.kind.level()))
            .any(|level| level > Level::DOCUMENTS)
    }

    /// Removes all roles, and the policies that have only roles.
    pub(super) fn remove_roles(&mut self) {
        self.unit.settings.policies.retain(|_, policy| {
            policy.permissions = policy.permissions.rights();
            !policy.permissions.is_empty()
        });
    }

    fn encode_fields(&self) -> Bytes {
        let fields = (self.cluster, self.at, &self.unit);
        let later = (&self.documents, &self.home, &self.addresses);
        let has_level_6_fields = self.documents.iter().next().is_some()
            || !self.home.is_empty()
            || !self.addresses.is_empty();
        match (&self.certificate, &self.routing) {
            both if has_level_6_fields => {
                // The layout is the same, but release 0.4 then reports a later release instead of an unknown kind.
                let kinds = self.documents.iter().map(|(key, _)| key.kind.level());
                let level = kinds.max().filter(|level| *level > Level::V0_4);
                let version = meta::version_of(level.unwrap_or(Level::DOCUMENTS));
                codec::encode(version, &(fields, both, later))
            }
            (None, None) => codec::encode(meta::version_of(Level::UPGRADES), &fields),
            (own, None) => codec::encode(meta::version_of(Level::HUBS), &(fields, own)),
            both => codec::encode(meta::version_of(Level::ROUTES), &(fields, both)),
        }
        .into()
    }

    /// # Errors
    /// Fails if the bytes are corrupt or were written by a later release.
    pub fn from_bytes(bytes: &[u8]) -> Result<HubRecord, CodecError> {
        let mut record: HubRecord = codec::decode_versioned(meta::VERSION, bytes)?;
        if let Some(document) = record.documents.get(&nested_key())
            && let [NESTED_VERSION, nested @ ..] = &document.bytes[..]
        {
            record = codec::decode_versioned(meta::VERSION, nested)?;
        }
        if let Some(document) = Arc::make_mut(&mut record.documents).remove(&routing_key()) {
            record.routing = Some(codec::decode_versioned(NESTED_VERSION, &document.bytes)?);
        }
        // A restored hub is no site of its source's pair, and a file must not choose a peer for it.
        Arc::make_mut(&mut record.documents).remove_kind(DocumentKind::SiteRecord);
        Ok(record)
    }

    /// Encodes the record in chunks that fit a frame.
    pub fn to_pieces(&self) -> Vec<Bytes> {
        let bytes = self.to_bytes();
        let last = match bytes.len().div_ceil(CHUNK_BYTES) {
            ..=1 => return vec![bytes],
            count => count - 1,
        };
        let fragments = bytes
            .chunks(CHUNK_BYTES)
            .enumerate()
            .map(|(index, fragment)| {
                let tag = match index {
                    0 => FIRST,
                    _ if index == last => LAST,
                    _ => MIDDLE,
                };
                [&[0, tag], fragment].concat().into()
            });
        fragments.collect()
    }

    /// Runs the same validation as the API, because a hub's owner can submit any file as a backup.
    ///
    /// # Errors
    /// Names the first invalid part.
    pub fn validate(&self) -> Result<(), InvalidHubRecord> {
        let NewUnit {
            partitions,
            replication,
            settings,
        } = &self.unit;
        let is_in_range = (1..=MAX_PARTITIONS).contains(partitions)
            && (1..=MAX_REPLICATION).contains(replication);
        require(
            is_in_range,
            "shape",
            "the number of partitions or replicas is out of range",
        )?;
        require(
            settings.revision < u64::MAX / 2,
            "revision",
            "it is out of range",
        )?;
        settings
            .configuration
            .validate()
            .map_err(invalid("setting"))?;
        for (name, policy) in &settings.policies {
            policy.validate().map_err(invalid("policy"))?;
            require(
                *name == policy.name,
                "policy",
                "it is listed under another name",
            )?;
        }
        let has_owner = settings
            .policies
            .values()
            .any(|policy| policy.permissions.contains(Permissions::ALL));
        require(has_owner, "list of policies", "none has all permissions")?;
        require(
            settings.authorities.len() <= MAX_AUTHORITIES,
            "list of certificate authorities",
            "it is too long",
        )?;
        for (name, authority) in &settings.authorities {
            // The certificate may have expired since it was registered.
            let read = CertificateAuthority::new(
                name,
                authority.certificate.clone(),
                authority.facts.not_after,
            );
            read.map_err(invalid("certificate authority"))?;
        }
        for name in &settings.consumer_groups {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
            let is_valid_name = (1..=MAX_CONSUMER_GROUP_CHARS).contains(&name.len())
                && name.bytes().all(is_allowed);
            require(
                is_valid_name,
                "consumer group",
                "its name is too long or has characters other than A-Z, a-z, 0-9, `.-_`",
            )?;
        }
        if let Some(routing) = &self.routing {
            let revised = routing.revise(routing.document.clone(), Timestamp(u64::MAX));
            revised.map_err(invalid("routing"))?;
        }
        for (key, document) in self.documents.iter() {
            key.kind
                .validate(document)
                .map_err(invalid(key.kind.name()))?;
        }
        Ok(())
    }
}

/// Returns the document key of a nested record. It cannot collide with a hub's `Ceilings` document, whose id is empty.
fn nested_key() -> DocumentKey {
    DocumentKey::of::<Ceilings>("record")
}

/// Returns the document key of a routing of level 8.
fn routing_key() -> DocumentKey {
    DocumentKey::of::<Ceilings>("routing")
}

fn invalid<E: ToString>(part: &str) -> impl FnOnce(E) -> InvalidHubRecord {
    move |reason| InvalidHubRecord {
        part: part.to_owned(),
        reason: reason.to_string(),
    }
}

fn require(condition: bool, part: &str, reason: &str) -> Result<(), InvalidHubRecord> {
    condition.then_some(()).ok_or_else(|| invalid(part)(reason))
}

impl Decode<Version> for HubRecord {
    fn decode<D: Decoder<Context = Version>>(decoder: &mut D) -> Result<HubRecord, DecodeError> {
        Ok(HubRecord {
            cluster: Decode::decode(decoder)?,
            at: Decode::decode(decoder)?,
            unit: Decode::decode(decoder)?,
            certificate: meta::decode_since(Level::HUBS, decoder)?,
            routing: meta::decode_since(Level::ROUTES, decoder)?,
            documents: meta::decode_since(Level::DOCUMENTS, decoder)?,
            home: meta::decode_since(Level::DOCUMENTS, decoder)?,
            addresses: meta::decode_since(Level::DOCUMENTS, decoder)?,
        })
    }
}

// === impl HubRecordReader ===

impl HubRecordReader {
    /// Adds the next chunk and returns the record once it is complete. A fragment tagged as the first discards all
    /// earlier fragments, so that a transfer can restart after a broken connection.
    ///
    /// # Errors
    /// Fails if the bytes are corrupt or were written by a later release.
    pub fn push(&mut self, chunk: &[u8]) -> Result<Option<HubRecord>, CodecError> {
        let [0, tag, fragment @ ..] = chunk else {
            return HubRecord::from_bytes(chunk).map(Some);
        };
        if *tag == FIRST {
            self.fragments.clear();
        }
        if self.fragments.len() + fragment.len() > MAX_RECORD_BYTES {
            return Err(CodecError::Malformed(
                "the hub's record exceeds the size limit".to_owned(),
            ));
        }
        self.fragments.extend_from_slice(fragment);
        let assembled = (*tag == LAST).then(|| std::mem::take(&mut self.fragments));
        assembled
            .map(|bytes| HubRecord::from_bytes(&bytes))
            .transpose()
    }
}

#[cfg(test)]
mod tests {
    use roost_model::Role;
    use roost_model::document::{AccessSettings, SiteRecord, SiteRole};

    use super::*;
    use crate::meta::samples::{new_hub, nodes};

    fn record() -> HubRecord {
        let mut hub = *new_hub("b", 1);
        let policies = std::mem::take(&mut hub.settings.policies).into_values();
        hub.settings.policies = policies
            .map(|policy| (policy.name.clone(), policy))
            .collect();
        HubRecord {
            cluster: 7,
            at: Timestamp(1),
            unit: hub,
            certificate: None,
            routing: None,
            documents: Arc::default(),
            home: BTreeSet::new(),
            addresses: BTreeSet::new(),
        }
    }

    #[test]
    fn a_large_record_is_split_into_chunks_that_fit_a_frame() {
        let mut large = record();
        large
            .unit
            .settings
            .consumer_groups
            .insert("g".repeat(2 * CHUNK_BYTES));
        large.home = nodes(&[4, 5, 6]);
        let chunks = large.to_pieces();
        let mut reader = HubRecordReader::default();
        assert!(
            chunks
                .iter()
                .all(|chunk| chunk.len() <= crate::net::rpc::MAX_PAYLOAD)
        );
        // The first attempt is truncated.
        let sent = chunks[..2].iter().chain(&chunks);
        let read = Vec::from_iter(sent.filter_map(|chunk| reader.push(chunk).unwrap()));
        assert!(read == [large]);
    }

    #[test]
    fn a_record_without_anything_new_keeps_the_version_of_earlier_releases() {
        assert_eq!(codec::version(&record().to_pieces()[0]), Some(4));
    }

    #[test]
    fn release_0_3_can_save_a_later_record_but_not_restore_it() {
        let mut with_role = record();
        let policies = &mut with_role.unit.settings.policies;
        let mut policy = policies.values().next().unwrap().clone();
        policy.permissions = Role::Reader.into();
        policies.insert("grafana".to_owned(), policy);

        let mut with_document = record();
        let document = StoredDocument {
            etag: ETag(3),
            bytes: vec![1_u8, 2].into(),
        };
        let key = DocumentKey::of::<AccessSettings>("");
        with_document.documents = Arc::new(Documents::single(key, document));

        for later in [with_role, with_document] {
            let bytes = later.to_bytes();
            let version = meta::version_of(Level::DOCUMENTS);
            let outer: HubRecord = codec::decode_versioned(version, &bytes).unwrap();
            assert!(!outer.needs_nesting());
            let error = outer.validate().unwrap_err().to_string();
            assert!(error.contains("version 255"), "{error}");
            assert_eq!(HubRecord::from_bytes(&bytes).unwrap(), later);
        }
    }

    #[test]
    fn release_0_4_can_save_a_record_with_an_alertmanager_but_not_restore_it() {
        let text = r#"{"endpoints":{"alertmanager":[{"name":"a","url":"http://a:9093"}]}}"#;
        let routing =
            HubRouting::default().revise(serde_json::from_str(text).unwrap(), Timestamp(1));
        let mut later = record();
        later.routing = Some(Arc::new(routing.unwrap()));
        let bytes = later.to_bytes();
        let saved: HubRecord =
            codec::decode_versioned(meta::version_of(Level::V0_4), &bytes).unwrap();
        assert_eq!(saved.routing, None);
        let error = saved.validate().unwrap_err().to_string();
        assert!(error.contains("version 255"), "{error}");
        assert_eq!(HubRecord::from_bytes(&bytes).unwrap(), later);
    }

    #[test]
    fn a_site_record_in_a_backup_is_dropped() {
        let mut standby = record();
        let site = SiteRecord::default().in_epoch(1, SiteRole::Standby);
        Arc::make_mut(&mut standby.documents).set(&site);
        let read = HubRecord::from_bytes(&standby.to_bytes()).unwrap();
        assert_eq!(read.documents.iter().count(), 0);
    }

    #[test]
    fn validation_names_the_invalid_part() {
        assert_eq!(record().validate(), Ok(()));
        let error = |change: fn(&mut NewUnit)| {
            let mut record = record();
            change(&mut record.unit);
            record.validate().unwrap_err().to_string()
        };
        assert!(
            error(|hub| hub.settings.configuration.limits.max_message_bytes = 999_999_999_999)
                .contains("max_message_bytes")
        );
        assert!(error(|hub| hub.replication = 0).contains("shape"));
        assert!(error(|hub| hub.settings.policies.clear()).contains("none has all permissions"));
        assert!(
            error(|hub| hub.settings.consumer_groups.extend(["a/b".to_owned()]))
                .contains("consumer group")
        );
    }
}
