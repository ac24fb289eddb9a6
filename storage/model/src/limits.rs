//! The service's limits and defaults.
//!
//! Constants are part of the contract with clients; [`Limits`] are the numbers that an operator may
//! change. Sources: IoT Hub developer guide, at the page named for each item; "limits" is its page on quotas and
//! throttling.

mod encoding;

use serde::{Deserialize, Serialize};
use thiserror::Error;

// Identities: developer guide, identity registry.

/// Maximum length of a device or module id.
pub const MAX_ID_CHARS: usize = 128;
/// Maximum length of `statusReason`.
pub const MAX_STATUS_REASON_CHARS: usize = 128;
/// Maximum length of a module's `managedBy`. It is usually an id, so it has the same limit.
pub const MAX_MANAGED_BY_CHARS: usize = 128;
/// Maximum length of an Edge device's scope, `ms-azure-iot-edge://{id}-{number}`.
pub const MAX_SCOPE_CHARS: usize = 256;
/// Maximum parent scopes per device; IoT Hub accepts one.
pub const MAX_PARENT_SCOPES: usize = 1;
/// Minimum decoded length of a client-supplied symmetric key.
pub const MIN_KEY_BYTES: usize = 16;
/// Maximum decoded length of a client-supplied symmetric key.
pub const MAX_KEY_BYTES: usize = 64;
/// Size of a symmetric key that the hub generates.
pub const GENERATED_KEY_BYTES: usize = 32;
/// Maximum length of a host name (RFC 1035 §2.3.4, without the trailing dot).
pub const MAX_HOST_CHARS: usize = 253;
/// Maximum alternative names and addresses per hub. Roost-specific.
pub const MAX_ALIASES: usize = 256;
/// Maximum length of a shared access policy's name.
pub const MAX_POLICY_NAME_CHARS: usize = 64;

// Device streams: developer guide, "IoT Hub device streams (preview)".

/// Timeout for each handshake step: the device's response, using the tokens, and waiting for the other end.
pub const STREAM_HANDSHAKE_SECONDS: u64 = 60;
/// Maximum length of a stream name. Roost-specific.
pub const MAX_STREAM_NAME_CHARS: usize = 128;

// OpenID Connect. Roost-specific. Without limited grants, a hub at all of these limits fits into one document.

/// Maximum issuers per hub.
pub const MAX_ISSUERS: usize = 4;
/// Maximum grants of roles per hub.
pub const MAX_ROLE_GRANTS: usize = 1000;
/// Maximum grants that are limited to customers, and maximum such policies, in a hub.
pub const MAX_LIMITED_GRANTS: usize = 1000;
/// Maximum size of the groups, subjects and customers in a hub's limited grants together.
pub const MAX_LIMITED_GRANT_BYTES: usize = 256 * 1024;
/// Maximum blocked users per hub.
pub const MAX_BLOCKED_USERS: usize = 1000;
/// Maximum signing keys per issuer.
pub const MAX_SIGNING_KEYS: usize = 64;
/// Maximum size of a subject, a group or a key id.
pub const MAX_CLAIM_BYTES: usize = 255;
/// Maximum size of an issuer's URL, audience, or other one-line setting.
pub const MAX_ISSUER_SETTING_BYTES: usize = 1024;
/// Maximum size of an issuer's CA certificates in PEM.
pub const MAX_ISSUER_CA_BYTES: usize = 32 * 1024;
/// Maximum size of a provider's response.
pub const MAX_PROVIDER_RESPONSE_BYTES: usize = 256 * 1024;
/// Maximum size of a JWT.
pub const MAX_JWT_BYTES: usize = 32 * 1024;
/// Maximum stored size of the list of users who have signed in to a hub.
pub const MAX_KNOWN_USERS_BYTES: usize = 512 * 1024;
/// How long before `nbf` and after `exp` a JWT is accepted.
pub const JWT_LEEWAY_SECONDS: u64 = 60;

// Per-hub storage in the meta group. Roost-specific.

/// Maximum total stored size of a hub's policies, CAs, revocation lists and consumer groups. It has room for
/// [`MAX_AUTHORITIES`] lists of [`MAX_CRL_BYTES`].
pub const MAX_HUB_SETTINGS_BYTES: usize = 8 * 1024 * 1024;
/// Maximum stored size of one document of a hub.
pub const MAX_DOCUMENT_BYTES: usize = 1024 * 1024;
/// Maximum stored size of all documents of a hub.
pub const MAX_HUB_DOCUMENTS_BYTES: usize = 32 * 1024 * 1024;

// Access control: developer guide, "Control access" and "Authenticate identities with X.509 certificates".

/// Maximum shared access policies with ServiceConnect per hub.
pub const MAX_SERVICE_POLICIES: usize = 10;
/// Maximum CAs per hub.
pub const MAX_AUTHORITIES: usize = 25;
/// Maximum length of a certificate authority's name.
pub const MAX_AUTHORITY_NAME_CHARS: usize = 64;
/// Maximum size of a revocation list in DER: about seven thousand entries.
pub const MAX_CRL_BYTES: usize = 256 * 1024;
/// Maximum certificates in a device's chain.
pub const MAX_CHAIN_CERTIFICATES: usize = 10;
/// Maximum DER size of a device's chain (the limit of one TLS message).
pub const MAX_CHAIN_BYTES: usize = 64 * 1024;
/// The length of the serial numbers of the certificates that the hub issues.
pub const ISSUED_SERIAL_BYTES: usize = 19;

// Events: developer guide, device-to-cloud messages and message format.

/// The unit in which messages are metered, in bytes.
pub const METER_BLOCK_BYTES: usize = 4096;
pub const DEFAULT_PARTITIONS: u16 = 4;
/// Maximum partitions per hub.
pub const MAX_PARTITIONS: u16 = 128;
/// Maximum replicas per partition.
pub const MAX_REPLICATION: u8 = 7;
/// Maximum length of a consumer group's name (Event Hubs quotas).
pub const MAX_CONSUMER_GROUP_CHARS: usize = 50;
/// The consumer group that every hub has; names of groups are compared without case.
pub const DEFAULT_CONSUMER_GROUP: &str = "$Default";
/// The shortest configurable event retention. Roost-specific.
pub const MIN_RETENTION_SECONDS: u64 = 60;
/// The smallest configurable retention size of a partition, in bytes. Roost's own limit.
pub const MIN_RETENTION_BYTES: u64 = 16 * 1024 * 1024;
/// The highest message size limit that an operator can set, in bytes: a record must fit into a log entry.
pub const MAX_CONFIGURABLE_MESSAGE_BYTES: usize = 4 * 1024 * 1024;

// MQTT: developer guide, "Communicate with an IoT hub using the MQTT protocol".

/// A longer keep-alive is clamped to this, in seconds.
pub const MAX_KEEP_ALIVE_SECONDS: u16 = 1767;
/// How long a new connection may take to send CONNECT, in seconds.
pub const CONNECT_TIMEOUT_SECONDS: u64 = 30;

// Plug and Play: Digital Twin Model Identifier, "Limits".

/// Maximum length of the model id sent at connect, which is copied to every event.
pub const MAX_MODEL_ID_CHARS: usize = 2048;

// Cloud-to-device messages: developer guide, cloud-to-device messages.

/// Maximum length of a message's `message-id`. Telemetry is bounded by its size alone.
pub const MAX_MESSAGE_ID_CHARS: usize = 128;
/// Maximum size of a cloud-to-device message.
pub const MAX_DEVICEBOUND_BYTES: usize = 64 * 1024;
/// Maximum queued messages per device.
pub const MAX_DEVICEBOUND_QUEUE: u32 = 50;
/// How long a receiver may hold a message, in seconds.
pub const DEVICEBOUND_LOCK_SECONDS: u32 = 60;
/// The range of lock durations that a request may specify, in seconds.
pub const DEVICEBOUND_LOCK_RANGE: (u32, u32) = (1, 300);
/// Default number of deliveries before a message is dead-lettered (1 to 100).
pub const DEFAULT_DELIVERY_COUNT: u8 = 10;
/// Default time to live of a message.
pub const DEFAULT_DEVICEBOUND_TTL_SECONDS: u32 = 3600;
/// The longest time to live of a message, in seconds.
pub const MAX_DEVICEBOUND_TTL_SECONDS: u32 = 2 * 24 * 3600;
/// Maximum feedback records per message.
pub const FEEDBACK_BATCH_RECORDS: usize = 64;
/// How long feedback is delayed to fill a batch.
pub const FEEDBACK_BATCH_SECONDS: u32 = 15;

// Direct methods: developer guide, direct methods.

/// Maximum length of a direct method's name: it must fit in a topic when percent-encoded.
pub const MAX_METHOD_NAME_CHARS: usize = 128;
/// Default response timeout.
pub const DEFAULT_METHOD_RESPONSE_SECONDS: u32 = 30;
/// Minimum response timeout.
pub const MIN_METHOD_RESPONSE_SECONDS: u32 = 5;
/// Maximum connect timeout and response timeout.
pub const MAX_METHOD_TIMEOUT_SECONDS: u32 = 300;

// Twins: developer guide, device twins.

/// The least integer in a twin: -(2^52).
pub const MIN_TWIN_INTEGER: i64 = -4_503_599_627_370_496;
/// The greatest integer in a twin: 2^52 - 1.
pub const MAX_TWIN_INTEGER: i64 = 4_503_599_627_370_495;
/// The largest section, key or value that an operator can allow, in bytes: a twin must fit into a
/// log entry.
pub const MAX_CONFIGURABLE_TWIN_BYTES: usize = 256 * 1024;
/// The deepest nesting that an operator can allow.
pub const MAX_CONFIGURABLE_TWIN_DEPTH: usize = 32;

// Queries: developer guide, query language. All but the first two are Roost-specific.

/// Maximum length of a query.
pub const MAX_QUERY_CHARS: usize = 8192;
/// Default rows per result page.
pub const DEFAULT_QUERY_PAGE: u32 = 100;
/// Maximum nesting depth of expressions and lists.
pub const MAX_QUERY_DEPTH: usize = 64;
/// Maximum columns per query.
pub const MAX_QUERY_COLUMNS: usize = 100;
/// Maximum `GROUP BY` paths, and maximum `ORDER BY` keys.
pub const MAX_QUERY_KEYS: usize = 8;
/// Strings sort by a prefix of this length, so that a sort key fits in a continuation token.
pub const QUERY_ORDER_BYTES: usize = 256;
/// Maximum JSON size of a result row. Without it, selecting a large section repeatedly would multiply a twin's size by
/// [`MAX_QUERY_COLUMNS`].
pub const MAX_QUERY_ROW_BYTES: usize = 4 * 1024 * 1024;
/// Maximum groups in a query result.
pub const MAX_QUERY_GROUPS: usize = 10_000;
/// Maximum total size of a query's group keys and aggregates, which must be sent between nodes.
pub const MAX_QUERY_GROUP_BYTES: usize = 8 * 1024 * 1024;
/// Maximum size of a path that is indexed.
pub const MAX_INDEX_PATH_BYTES: usize = 512;

/// Maximum indexed paths per partition, regardless of `max_indexed_paths`. Their list is one row, which must fit a
/// frame between nodes.
pub const MAX_INDEXED_PATHS: u32 = 4096;

/// Maximum routing endpoints per hub; IoT Hub has 10.
pub const MAX_ENDPOINTS: usize = 100;
/// Maximum routes per hub, besides the fallback.
pub const MAX_ROUTES: usize = 100;
/// Maximum enrichments per hub.
pub const MAX_ENRICHMENTS: usize = 10;
/// Maximum length of an endpoint name, route name or enrichment key.
pub const MAX_ROUTING_NAME_CHARS: usize = 64;
/// Maximum stored size of a hub's routing, including certificates.
pub const MAX_ROUTING_BYTES: usize = 256 * 1024;
/// Maximum length of a route condition.
pub const MAX_CONDITION_BYTES: usize = 4096;
/// Maximum nesting depth of parentheses, calls and unary operators.
pub const MAX_CONDITION_DEPTH: usize = 32;
/// Maximum length of a string built by a condition; a longer one is undefined.
pub const MAX_CONDITION_TEXT_BYTES: usize = 256 * 1024;
/// Maximum string bytes that a condition reads and builds per message; beyond it the condition is undefined.
pub const MAX_CONDITION_WORK_BYTES: usize = 4 * 1024 * 1024;
/// Maximum dead letters listed per endpoint and partition.
pub const MAX_SET_ASIDE: usize = 50;
/// An endpoint's failure reason is truncated to this length.
pub const MAX_FAILURE_REASON_CHARS: usize = 400;

/// Maximum device ids in a job's target list.
pub const MAX_JOB_DEVICE_IDS: usize = 10_000;
/// A method response in a job record is truncated to this length.
pub const MAX_JOB_ANSWER_BYTES: usize = 4096;
/// Maximum linked files per job.
pub const MAX_JOB_FILES: usize = 16;
/// Maximum custom metrics per configuration. Source: "IoT Hub automatic device and module management".
pub const MAX_CONFIGURATION_METRICS: usize = 5;

/// Maximum length of a file's name, including the device id. Source: Azure Storage, "Naming and referencing blobs".
pub const MAX_FILE_NAME_CHARS: usize = 1024;
/// Maximum size of a file's content type, encoding and metadata together.
pub const MAX_FILE_HEADER_BYTES: usize = 8 * 1024;

/// A limit outside its allowed range.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{name} must be from {min} to {max}, not {value}")]
pub struct InvalidLimits {
    pub name: &'static str,
    pub min: u64,
    pub max: u64,
    pub value: u64,
}

/// The configurable limits. The defaults are IoT Hub's; parentheses name the page of its developer guide.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// Size of an event as [`crate::Event::size`] counts it, in bytes (limits).
    pub max_message_bytes: usize,
    /// Size of an HTTPS batch, all its events together, in bytes (limits).
    pub max_batch_bytes: usize,
    /// Events in an HTTPS batch (limits).
    pub max_batch_messages: usize,
    /// Devices and modules of a hub (limits).
    pub max_identities: u64,
    /// Modules of a device (limits).
    pub max_modules_per_device: u32,
    /// Identities that one list call returns at most (identity registry).
    pub max_list_identities: u32,
    /// Operations in one bulk registry call (identity registry).
    pub max_bulk_operations: u32,
    /// Shared access policies of a hub (access control).
    pub max_policies: u32,
    /// Consumer groups of a hub, the default one included (Event Hubs quotas).
    pub max_consumer_groups: u32,
    /// Readers of one partition in one consumer group (Event Hubs quotas).
    pub max_readers_per_group: u32,
    /// Rows per result page, regardless of the requested size (query language).
    pub max_query_page: u32,
    /// Automatically indexed paths per partition; 0 disables indexes. Roost-specific.
    pub max_indexed_paths: u32,
    /// Direct methods in flight per device.
    pub max_methods_in_flight: u32,
    /// Payload of a direct method's request or response, in bytes (direct methods).
    pub max_method_payload_bytes: usize,
    /// Size of a twin's tags as IoT Hub counts it, in bytes (device twins).
    pub max_tags_bytes: usize,
    /// Size of a twin's desired properties as IoT Hub counts it, in bytes (device twins).
    pub max_desired_bytes: usize,
    /// Size of a twin's reported properties as IoT Hub counts it, in bytes (device twins).
    pub max_reported_bytes: usize,
    /// Size of a key in a twin, in bytes of UTF-8 (device twins).
    pub max_twin_key_bytes: usize,
    /// Size of a string or array in a twin, in bytes (device twins).
    pub max_twin_value_bytes: usize,
    /// Object nesting depth in a twin section, excluding the section itself (device twins).
    pub max_twin_depth: usize,
    /// Queued cloud-to-device messages per device, including locked ones.
    pub max_devicebound_messages: u32,
    /// Size of a cloud-to-device message as [`crate::Event::size`] counts it, in bytes.
    pub max_devicebound_bytes: usize,
    /// Default time to live of a message.
    pub devicebound_ttl_seconds: u32,
    /// Maximum time to live that a sender may set.
    pub max_devicebound_ttl_seconds: u32,
    /// How long a receiver may hold a message or a feedback batch, in seconds.
    pub devicebound_lock_seconds: u32,
    /// How often a message may be abandoned before it becomes a dead letter; up to 100.
    pub max_delivery_count: u8,
    /// Dead letters that are kept for one device; the oldest is evicted first. Not in IoT Hub.
    pub max_dead_letters: u32,
    /// Time to live of a feedback record.
    pub feedback_ttl_seconds: u32,
    /// How long feedback is delayed to fill a batch.
    pub feedback_batch_seconds: u32,
    /// How often a feedback batch may be abandoned before it is dropped; up to 100.
    pub max_feedback_delivery_count: u8,
    /// Feedback records that wait in one partition; the oldest is evicted first. Not in IoT Hub.
    pub max_feedback_records: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_message_bytes: 256 * 1024,
            max_batch_bytes: 256 * 1024,
            max_batch_messages: 500,
            max_identities: 1_000_000,
            max_modules_per_device: 50,
            max_list_identities: 1000,
            max_bulk_operations: 100,
            max_policies: 16,
            max_consumer_groups: 20,
            max_readers_per_group: 5,
            max_query_page: 1000,
            max_indexed_paths: 32,
            max_methods_in_flight: 32,
            max_method_payload_bytes: 128 * 1024,
            max_tags_bytes: 8 * 1024,
            max_desired_bytes: 32 * 1024,
            max_reported_bytes: 32 * 1024,
            max_twin_key_bytes: 1024,
            max_twin_value_bytes: 4096,
            max_twin_depth: 10,
            max_devicebound_messages: MAX_DEVICEBOUND_QUEUE,
            max_devicebound_bytes: MAX_DEVICEBOUND_BYTES,
            devicebound_ttl_seconds: DEFAULT_DEVICEBOUND_TTL_SECONDS,
            max_devicebound_ttl_seconds: MAX_DEVICEBOUND_TTL_SECONDS,
            devicebound_lock_seconds: DEVICEBOUND_LOCK_SECONDS,
            max_delivery_count: DEFAULT_DELIVERY_COUNT,
            max_dead_letters: 50,
            feedback_ttl_seconds: DEFAULT_DEVICEBOUND_TTL_SECONDS,
            feedback_batch_seconds: FEEDBACK_BATCH_SECONDS,
            max_feedback_delivery_count: DEFAULT_DELIVERY_COUNT,
            max_feedback_records: 65_536,
        }
    }
}

impl Limits {
    /// Returns the largest payload that a device may send: a message, method response or reported properties.
    pub fn max_payload_bytes(&self) -> usize {
        self.max_message_bytes
            .max(self.max_method_payload_bytes)
            .max(MAX_CONFIGURABLE_TWIN_BYTES)
    }

    /// Checks the range of every limit and reports the first violation.
    pub fn validate(&self) -> Result<(), InvalidLimits> {
        let bytes = MAX_CONFIGURABLE_MESSAGE_BYTES as u64;
        let any = u64::from(u32::MAX);
        let long = u64::MAX;
        let twin = MAX_CONFIGURABLE_TWIN_BYTES as u64;
        [
            ("max_message_bytes", bytes, self.max_message_bytes as u64),
            ("max_batch_bytes", bytes, self.max_batch_bytes as u64),
            ("max_batch_messages", any, self.max_batch_messages as u64),
            ("max_identities", long, self.max_identities),
            (
                "max_modules_per_device",
                any,
                u64::from(self.max_modules_per_device),
            ),
            (
                "max_list_identities",
                any,
                u64::from(self.max_list_identities),
            ),
            (
                "max_bulk_operations",
                any,
                u64::from(self.max_bulk_operations),
            ),
            ("max_policies", any, u64::from(self.max_policies)),
            (
                "max_consumer_groups",
                any,
                u64::from(self.max_consumer_groups),
            ),
            (
                "max_readers_per_group",
                any,
                u64::from(self.max_readers_per_group),
            ),
            ("max_query_page", 10_000, u64::from(self.max_query_page)),
            (
                "max_methods_in_flight",
                any,
                u64::from(self.max_methods_in_flight),
            ),
            (
                "max_method_payload_bytes",
                bytes,
                self.max_method_payload_bytes as u64,
            ),
            ("max_tags_bytes", twin, self.max_tags_bytes as u64),
            ("max_desired_bytes", twin, self.max_desired_bytes as u64),
            ("max_reported_bytes", twin, self.max_reported_bytes as u64),
            ("max_twin_key_bytes", twin, self.max_twin_key_bytes as u64),
            (
                "max_twin_value_bytes",
                twin,
                self.max_twin_value_bytes as u64,
            ),
            (
                "max_twin_depth",
                MAX_CONFIGURABLE_TWIN_DEPTH as u64,
                self.max_twin_depth as u64,
            ),
        ]
        .into_iter()
        .chain(self.queue_ranges())
        .find(|(_, max, value)| !(1..=*max).contains(value))
        .map_or(Ok(()), |(name, max, value)| {
            Err(InvalidLimits {
                name,
                min: 1,
                max,
                value,
            })
        })
    }
}

impl Limits {
    /// Returns `(name, maximum, value)` for each cloud-to-device limit.
    fn queue_ranges(&self) -> [(&'static str, u64, u64); 11] {
        let any = u64::from(u32::MAX);
        [
            (
                "max_devicebound_messages",
                any,
                self.max_devicebound_messages.into(),
            ),
            (
                "max_devicebound_bytes",
                MAX_CONFIGURABLE_MESSAGE_BYTES as u64,
                self.max_devicebound_bytes as u64,
            ),
            (
                "devicebound_ttl_seconds",
                self.max_devicebound_ttl_seconds.into(),
                self.devicebound_ttl_seconds.into(),
            ),
            (
                "max_devicebound_ttl_seconds",
                any,
                self.max_devicebound_ttl_seconds.into(),
            ),
            (
                "devicebound_lock_seconds",
                any,
                self.devicebound_lock_seconds.into(),
            ),
            ("max_delivery_count", 100, self.max_delivery_count.into()),
            ("max_dead_letters", any, self.max_dead_letters.into()),
            (
                "feedback_ttl_seconds",
                any,
                self.feedback_ttl_seconds.into(),
            ),
            (
                "feedback_batch_seconds",
                any,
                self.feedback_batch_seconds.into(),
            ),
            (
                "max_feedback_delivery_count",
                100,
                self.max_feedback_delivery_count.into(),
            ),
            (
                "max_feedback_records",
                any,
                self.max_feedback_records.into(),
            ),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_limits_default_to_those_of_iot_hub_and_can_be_raised() {
        let limits = Limits::default();
        assert_eq!(
            (limits.max_devicebound_messages, MAX_DEVICEBOUND_QUEUE),
            (50, 50)
        );
        assert_eq!(
            (limits.max_devicebound_bytes, MAX_DEVICEBOUND_BYTES),
            (65_536, 65_536)
        );
        assert_eq!(DEFAULT_DEVICEBOUND_TTL_SECONDS, 3600);
        assert_eq!(limits.devicebound_ttl_seconds, 3600);
        assert_eq!(limits.feedback_ttl_seconds, 3600);
        assert_eq!(limits.max_devicebound_ttl_seconds, 172_800);
        assert_eq!(
            (limits.devicebound_lock_seconds, DEVICEBOUND_LOCK_SECONDS),
            (60, 60)
        );
        assert_eq!(
            (limits.max_delivery_count, DEFAULT_DELIVERY_COUNT),
            (10, 10)
        );
        assert_eq!(limits.max_feedback_delivery_count, 10);
        assert_eq!(
            (limits.feedback_batch_seconds, FEEDBACK_BATCH_SECONDS),
            (15, 15)
        );
        let check = |change: fn(&mut Limits)| {
            let mut limits = Limits::default();
            change(&mut limits);
            limits.validate()
        };
        assert!(check(|limits| limits.max_devicebound_messages = 100_000).is_ok());
        assert!(check(|limits| limits.max_devicebound_ttl_seconds = 30 * 24 * 3600).is_ok());
        assert!(check(|limits| limits.max_delivery_count = 100).is_ok());
        assert!(check(|limits| limits.max_delivery_count = 101).is_err());
        assert!(check(|limits| limits.devicebound_ttl_seconds = 172_801).is_err());
        assert!(check(|limits| limits.max_dead_letters = 0).is_err());
    }

    #[test]
    fn the_defaults_match_iot_hub_and_are_valid() {
        let limits = Limits::default();
        assert_eq!(limits.max_message_bytes, 262_144);
        assert_eq!(limits.max_batch_bytes, 262_144);
        assert_eq!(limits.max_batch_messages, 500);
        assert_eq!(limits.validate(), Ok(()));
    }

    /// Returns the defaults with one limit overridden, or `None` if `value` does not fit its type.
    fn set(name: &str, value: u64) -> Option<Limits> {
        serde_json::from_str(&format!("{{\"{name}\": {value}}}")).ok()
    }

    #[test]
    fn every_limit_is_accepted_at_its_bounds_and_refused_beyond() {
        let names = serde_json::to_value(Limits::default()).unwrap();
        for name in names.as_object().unwrap().keys() {
            let twin = MAX_CONFIGURABLE_TWIN_BYTES;
            let message = MAX_CONFIGURABLE_MESSAGE_BYTES;
            let max_value = match name.as_str() {
                "max_message_bytes"
                | "max_batch_bytes"
                | "max_method_payload_bytes"
                | "max_devicebound_bytes" => message as u64,
                "max_tags_bytes"
                | "max_desired_bytes"
                | "max_reported_bytes"
                | "max_twin_key_bytes"
                | "max_twin_value_bytes" => twin as u64,
                "max_twin_depth" => MAX_CONFIGURABLE_TWIN_DEPTH as u64,
                "max_query_page" => 10_000,
                "max_delivery_count" | "max_feedback_delivery_count" => 100,
                "devicebound_ttl_seconds" => MAX_DEVICEBOUND_TTL_SECONDS.into(),
                "max_identities" => u64::MAX,
                _ => u32::MAX.into(),
            };
            // Zero is valid here: it disables indexes.
            let min_value = u64::from(name != "max_indexed_paths");
            // The default TTL must not exceed the maximum, so lower it too.
            let fits = |value| {
                let mut limits = set(name, value)?;
                if name == "max_devicebound_ttl_seconds" {
                    limits.devicebound_ttl_seconds = limits.devicebound_ttl_seconds.min(1);
                }
                limits.validate().ok()
            };
            assert_eq!(fits(min_value), Some(()), "{name} at its minimum");
            assert_eq!(fits(max_value), Some(()), "{name} at its maximum");
            if min_value > 0 {
                assert_eq!(fits(0), None, "{name} of 0");
            }
            if let Some(over) = max_value.checked_add(1) {
                assert_eq!(fits(over), None, "{name} one past its maximum");
            }
        }
        let result = set("max_delivery_count", 101).unwrap().validate();
        assert_eq!(
            result.unwrap_err().to_string(),
            "max_delivery_count must be from 1 to 100, not 101"
        );
    }

    #[test]
    fn a_configuration_may_name_some_limits_but_no_unknown_ones() {
        let partial: Limits = serde_json::from_str(r#"{"max_batch_messages": 7}"#).unwrap();
        assert_eq!(
            partial,
            Limits {
                max_batch_messages: 7,
                ..Limits::default()
            }
        );
        assert!(serde_json::from_str::<Limits>(r#"{"max_bach_messages": 7}"#).is_err());
        let text = serde_json::to_string(&Limits::default()).unwrap();
        assert_eq!(
            serde_json::from_str::<Limits>(&text).unwrap(),
            Limits::default()
        );
    }
}
