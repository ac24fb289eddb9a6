//! A hub's meta state in a backup: its encoding, and its validation on restore.
//!
//! A record is one chunk of the backup. A record too large for a frame is split into fragments, each
//! `[0][FIRST, MIDDLE or LAST][bytes]`; no record begins with version 0.
//!
//! Releases 0.4 to 0.7 nested a record that had roles or newer documents, as the only document of an outer record, and
//! moved some routings into a document. Both forms are still read.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use bincode::de::Decoder;
use bincode::error::DecodeError;
use bincode::{Decode, Encode};
use bytes::Bytes;
use roost_model::codec::{self, CodecError, Version};
use roost_model::document::{
    Ceilings, ContinuousBackup, DocumentKey, DocumentKind, FormerPartitions,
};
use roost_model::limits::{
    MAX_AUTHORITIES, MAX_CONSUMER_GROUP_CHARS, MAX_PARTITIONS, MAX_REPLICATION,
};
use roost_model::lineage::HubLineage;
use roost_model::routing::HubRouting;
use roost_model::{CertificateAuthority, Level, NodeId, Permissions, SequenceNumber, Timestamp};

use crate::meta::{self, Documents, HubCertificate, HubDefinition};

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
#[derive(Debug, Clone, PartialEq, Encode)]
pub struct HubRecord {
    /// The identity of the cluster that it was read from.
    pub cluster: u128,
    /// When it was read, in that cluster's time. In the backup of a standby, the replicated time.
    pub at: Timestamp,
    /// Partitions, replicas, settings, policies, CAs and consumer groups.
    pub definition: HubDefinition,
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
    /// Encodes the record so that the previous release can read it too.
    pub fn to_bytes(&self) -> Bytes {
        codec::encode(meta::version_of(Level::FLOOR), self).into()
    }

    /// Changes the number of partitions, and records where the event stream of each former partition ends.
    pub fn set_partitions(&mut self, count: u16, ends: Vec<SequenceNumber>) {
        let stored = self.documents.get(&DocumentKey::of::<FormerPartitions>(""));
        let mut former = stored
            .and_then(|stored| stored.read::<FormerPartitions>().ok())
            .unwrap_or_default();
        former.push(ends);
        Arc::make_mut(&mut self.documents).set(&former);
        self.definition.partitions = count;
    }

    /// Returns the id and ancestry of the hub. Backups from before release 0.5 have none.
    pub fn lineage(&self) -> Option<HubLineage> {
        self.documents.lineage()
    }

    /// Makes the hub that is restored from this record expect a backup slot.
    pub fn expect_slot(&mut self) {
        Arc::make_mut(&mut self.documents).set(&ContinuousBackup);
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
        let HubDefinition {
            partitions,
            replication,
            settings,
        } = &self.definition;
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
            let revised =
                routing.revise(routing.document.clone(), Timestamp(u64::MAX), Level::NEWEST);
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

/// Returns the document key of a routing that was moved into a document.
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
            definition: Decode::decode(decoder)?,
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
    use roost_model::document::{SiteRecord, SiteRole, StoredDocument};
    use roost_model::{ETag, Role};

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
            definition: hub,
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
            .definition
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

    /// Stores `bytes` as a document of `outer`, and returns what is read from that.
    fn read_nested(mut outer: HubRecord, key: DocumentKey, bytes: &[u8]) -> HubRecord {
        let document = StoredDocument {
            etag: ETag::default(),
            bytes: bytes.into(),
        };
        Arc::make_mut(&mut outer.documents).insert(key, document);
        let bytes = codec::encode(meta::version_of(Level::DOCUMENTS), &outer);
        HubRecord::from_bytes(&bytes).unwrap()
    }

    #[test]
    fn a_nested_record_replaces_the_outer_one() {
        let mut inner = record();
        let policies = &mut inner.definition.settings.policies;
        let mut policy = policies.values().next().unwrap().clone();
        policy.permissions = Role::Reader.into();
        policies.insert("grafana".to_owned(), policy);
        let nested = [&[NESTED_VERSION], &inner.to_bytes()[..]].concat();
        assert_eq!(read_nested(record(), nested_key(), &nested), inner);
    }

    #[test]
    fn a_routing_is_read_from_its_document() {
        let text = r#"{"endpoints":{"alertmanager":[{"name":"a","url":"http://a:9093"}]}}"#;
        let routing = HubRouting::default().revise(
            serde_json::from_str(text).unwrap(),
            Timestamp(1),
            Level::NEWEST,
        );
        let routing = Arc::new(routing.unwrap());
        let nested = codec::encode(NESTED_VERSION, &routing);
        let outer = record();
        let expected = HubRecord {
            routing: Some(routing),
            ..outer.clone()
        };
        assert_eq!(read_nested(outer, routing_key(), &nested), expected);
        assert_eq!(HubRecord::from_bytes(&expected.to_bytes()), Ok(expected));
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
        let error = |change: fn(&mut HubDefinition)| {
            let mut record = record();
            change(&mut record.definition);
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
