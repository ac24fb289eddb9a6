//! The hub's domain model: ids, keys, tokens, events and pure rules.
//!
//! Nothing here reads a clock, generates randomness, does I/O or awaits. Time and randomness are arguments, so every
//! function is deterministic across nodes and replays.
//!
//! | module | holds |
//! |---|---|
//! | [`id`] | device, module, hub, node and partition ids, and fencing counters |
//! | `lineage` | the identity and ancestry of hubs and clusters |
//! | [`time`], [`etag`], [`sequence`] | timestamps, entity tags and preconditions, event positions |
//! | [`event`] | an event's content, and the record that is replicated, stored and read as the same bytes |
//! | [`channel`] | a device's subscriptions |
//! | [`identity`], [`key`] | the identity registry's record and its credentials |
//! | [`exact`] | whole numbers in JSON text that would lose digits |
//! | [`twin`] | tags, desired and reported properties: documents, patches, their encoding and JSON |
//! | [`permission`], [`policy`] | shared access policies |
//! | [`Action`], [`Role`], [`User`] | the callers of the service API, and their permissions |
//! | [`queue`] | cloud-to-device messages: their life cycle, dead letters and feedback |
//! | [`mod@file`] | uploads, files and their notifications |
//! | [`job`] | jobs, rollouts, and the records of their targets |
//! | [`x509`], [`grant`] | client certificates, their CAs, and a session's authorization |
//! | [`sas`], [`connection_string`] | shared access signatures and the strings that carry keys |
//! | [`query`] | the query language over twins |
//! | [`body`] | the decoding of messages' bodies |
//! | [`routing`], `condition` | routes and endpoints; the language of their conditions, which alarm rules share |
//! | `headers`, `kafka` | an event's properties as message headers; ids and commits of Kafka consumer groups |
//! | [`alarm`] | alarms, and the evaluation of messages by rules on values |
//! | [`device_stream`] | ids, paths and summaries of device streams |
//! | [`plain`] | logins, publishes and retained messages of plain MQTT devices |
//! | [`digital_twin`] | the Plug and Play view of a twin |
//! | [`history`], [`feed`], [`throttle`] | past connections, the operations feed, shares of rate limits |
//! | [`telemetry`] | queries over a device's stored events, their fields and aggregates; measurements and reports |
//! | [`kv`] | key-value entries in partitions |
//! | [`quota`], [`pool`] | the bounds of each kind of stored row; hubs' shares of a node's pools |
//! | [`partition_hash`] | the mapping from devices to partitions |
//! | [`error_code`], [`limits`] | error codes and service limits |
//! | [`configuration`], [`byte_size`], [`duration`] | a hub's settings and their notation |
//! | [`document`] | the kinds of documents that the meta group stores for a hub |
//! | [`text`] | lenient decoding of files, piped input and pasted values |
//! | [`network`] | IP networks |
//! | [`oidc`] | OpenID Connect issuers, their keys, grants and blocks |
//! | [`nearest`] | suggestions for mistyped names |
//! | [`codec`], [`level`] | versioned bincode encoding and cluster feature levels |

mod action;
pub mod alarm;
mod backoff;
pub mod body;
pub mod byte_size;
pub mod channel;
pub mod codec;
mod condition;
pub mod configuration;
pub mod connection_string;
pub mod credential;
pub mod customer;
pub mod device_stream;
pub mod digital_twin;
pub mod document;
pub mod duration;
mod edge_scope;
pub mod error_code;
pub mod etag;
pub mod event;
pub mod exact;
mod excerpt;
pub mod feed;
pub mod file;
pub mod grant;
pub mod headers;
pub mod history;
pub mod id;
pub mod identity;
pub mod issued;
pub mod job;
pub mod kafka;
pub mod key;
pub mod kv;
pub mod level;
pub mod limits;
pub mod lineage;
pub mod memory;
pub mod nearest;
pub mod network;
pub mod oidc;
pub mod page;
pub mod partition_hash;
pub mod permission;
pub mod plain;
pub mod policy;
pub mod pool;
pub mod query;
pub mod queue;
pub mod quota;
mod rate;
mod role;
pub mod routing;
pub mod sas;
pub mod sequence;
pub mod telemetry;
pub mod text;
pub mod throttle;
pub mod time;
pub mod twin;
mod user;
pub mod x509;

pub use action::{Action, Actions};
pub use backoff::exponential_backoff;
pub use byte_size::{ByteSize, InvalidByteSize};
pub use channel::{Channel, Channels};
pub use codec::CodecError;
pub use configuration::{HubConfiguration, InvalidConfiguration, Retention};
pub use connection_string::{
    ConnectionString, ConnectionSubject, EventHubConnectionString, InvalidConnectionString,
};
pub use error_code::ErrorCode;
pub use etag::{ETag, InvalidETag, Precondition};
pub use event::{
    AuthKind, AuthMethod, AuthScope, BatchError, BatchHeader, BatchRecords, Event, EventSources,
    MessageSource, Origin, Record, RecordError, StoredBatch, SystemProperty, encode_record,
    identity_key,
};
pub use excerpt::{abbreviate, shorten};
pub use grant::{GatewayGrant, GatewayProof, Grant};
pub use id::{
    ConnectionEpoch, DeviceId, Generation, HubId, HubName, Identity, Incarnation, InvalidHubName,
    InvalidId, InvalidNumber, ModuleId, NoNewId, NodeId, PartitionId,
};
pub use identity::{
    Authentication, DetachReason, EdgeScope, Ending, IdentityRecord, InvalidScope,
    InvalidThumbprint, Status, Thumbprints, tidy_thumbprint,
};
pub use key::{InvalidKey, KeyFingerprint, SymmetricKey, SymmetricKeys};
pub use level::Level;
pub use limits::{InvalidLimits, Limits};
pub use partition_hash::partition_of;
pub use permission::{InvalidPermissions, Permissions};
pub use policy::{InvalidPolicy, KeySlot, SharedAccessPolicy, default_policies};
pub use queue::{
    Acknowledge, DeadLetter, DeadLetterReason, FeedbackBatch, FeedbackRecord, FeedbackStatus,
    InvalidLockToken, LockToken, QueuedMessage, Settlement,
};
pub use rate::{Gcra, TokenBucket};
pub use role::{InvalidRole, Role, Roles};
pub use sas::{SasError, SasToken, encode_resource, sign};
pub use sequence::SequenceNumber;
pub use time::{InvalidTimestamp, Timestamp};
pub use twin::{Patch, Twin, TwinRef, TwinSection, TwinUpdate};
pub use user::User;
pub use x509::{
    AuthorityGrant, CertificateAuthority, CertificateChain, CertificateError, CertificateFacts,
    RevocationList, TrustStore,
};
