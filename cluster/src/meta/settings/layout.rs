//! Reads settings in the layout of any version.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::Decode;
use bincode::de::Decoder;
use bincode::error::DecodeError;
use roost_model::codec::Version;
use roost_model::{
    ByteSize, CertificateAuthority, ETag, EventSources, HubConfiguration, HubName, Limits,
    Retention, SharedAccessPolicy,
};

use super::HubSettings;

/// The layout of version 1, in which limits were configured per node.
#[derive(Decode)]
struct SettingsV1 {
    hub: HubName,
    aliases: Vec<HubName>,
    policies: BTreeMap<String, SharedAccessPolicy>,
    authorities: BTreeMap<String, CertificateAuthority>,
    revision: u64,
    consumer_groups: BTreeSet<String>,
    retention_ms: u64,
    retention_bytes: u64,
    events: EventSources,
}

impl Decode<Version> for HubSettings {
    fn decode<D: Decoder<Context = Version>>(decoder: &mut D) -> Result<HubSettings, DecodeError> {
        if *decoder.context() == Version(1) {
            return SettingsV1::decode(decoder).map(HubSettings::from);
        }
        Ok(HubSettings {
            configuration: Decode::decode(decoder)?,
            etag: Decode::decode(decoder)?,
            policies: Decode::decode(decoder)?,
            authorities: Decode::decode(decoder)?,
            revision: Decode::decode(decoder)?,
            consumer_groups: Decode::decode(decoder)?,
        })
    }
}

bincode::impl_borrow_decode_with_context!(HubSettings, Version);

impl From<SettingsV1> for HubSettings {
    fn from(v1: SettingsV1) -> HubSettings {
        HubSettings {
            configuration: HubConfiguration {
                name: v1.hub,
                aliases: v1.aliases,
                events: v1.events,
                retention: Retention::from_stored(
                    Duration::from_millis(v1.retention_ms),
                    ByteSize::new(v1.retention_bytes),
                ),
                limits: Limits::default(),
            },
            etag: ETag::default(),
            policies: v1.policies,
            authorities: v1.authorities,
            revision: v1.revision,
            consumer_groups: v1.consumer_groups,
        }
    }
}
