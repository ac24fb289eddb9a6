//! The replicated settings of one hub.

mod layout;

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use roost_model::limits::DEFAULT_CONSUMER_GROUP;
use roost_model::{
    CertificateAuthority, ETag, HubConfiguration, HubName, SharedAccessPolicy, codec,
};

use super::outcome::MetaRejection;

/// The settings of one hub that back ends and operators change at run time.
#[derive(Debug, Clone, PartialEq, Encode)]
pub struct HubSettings {
    /// Names, retention, limits.
    pub configuration: HubConfiguration,
    /// The configuration's version.
    pub etag: ETag,
    /// Shared access policies by name.
    pub policies: BTreeMap<String, SharedAccessPolicy>,
    /// Certificate authorities by name.
    pub authorities: BTreeMap<String, CertificateAuthority>,
    /// Counts the changes of configuration, policies, CAs and consumer groups.
    pub revision: u64,
    /// Consumer groups of the event stream besides `$Default`.
    pub consumer_groups: BTreeSet<String>,
}

/// The server certificate for clients that name the hub by SNI.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct HubCertificate {
    /// The certificate, then its issuers.
    pub chain_pem: String,
    /// Its private key.
    pub key_pem: String,
}

impl std::fmt::Debug for HubCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HubCertificate").finish_non_exhaustive()
    }
}

// === impl HubSettings ===

impl HubSettings {
    /// Creates the initial settings of a hub.
    pub fn new(
        configuration: HubConfiguration,
        policies: BTreeMap<String, SharedAccessPolicy>,
    ) -> HubSettings {
        HubSettings {
            configuration,
            etag: ETag::default(),
            policies,
            authorities: BTreeMap::new(),
            revision: 0,
            consumer_groups: BTreeSet::new(),
        }
    }

    /// Every name that a token or a client may use for this hub.
    pub fn hosts(&self) -> impl Iterator<Item = &HubName> {
        self.configuration.hosts()
    }

    /// Looks up a consumer group case-insensitively and returns its stored name.
    pub fn consumer_group(&self, name: &str) -> Option<&str> {
        let named = self.consumer_groups.iter().map(String::as_str);
        std::iter::once(DEFAULT_CONSUMER_GROUP)
            .chain(named)
            .find(|group| group.eq_ignore_ascii_case(name))
    }

    /// Returns the encoded size that counts against the hub's budget. Excludes versions and times, so that a change
    /// that adds nothing never counts as growth.
    pub(crate) fn budgeted_bytes(&self) -> usize {
        let authorities = self.authorities.values();
        let authorities = authorities.map(|ca| (&ca.name, &ca.certificate, &ca.facts, &ca.revoked));
        let all = (
            &self.policies,
            &self.consumer_groups,
            Vec::from_iter(authorities),
        );
        codec::encode(1, &all).len()
    }

    /// Adds a consumer group and returns the new revision.
    pub(super) fn create_consumer_group(
        &mut self,
        name: String,
        limit: u32,
    ) -> Result<u64, MetaRejection> {
        if self.consumer_group(&name).is_some() {
            return Err(MetaRejection::ConsumerGroupExists);
        }
        // The set does not include the default group.
        if self.consumer_groups.len() + 1 >= limit as usize {
            return Err(MetaRejection::TooManyConsumerGroups(limit));
        }
        self.consumer_groups.insert(name);
        self.revision += 1;
        Ok(self.revision)
    }

    /// Removes a consumer group and returns the new revision.
    pub(super) fn delete_consumer_group(&mut self, name: &str) -> Result<u64, MetaRejection> {
        if name.eq_ignore_ascii_case(DEFAULT_CONSUMER_GROUP) {
            return Err(MetaRejection::DefaultConsumerGroup);
        }
        if !self.consumer_groups.remove(name) {
            return Err(MetaRejection::UnknownConsumerGroup);
        }
        self.revision += 1;
        Ok(self.revision)
    }

    /// Replaces the configuration if its version is `read`, and returns the revision. A repeated command is a no-op.
    pub(super) fn configure(
        &mut self,
        configuration: HubConfiguration,
        read: ETag,
    ) -> Result<u64, MetaRejection> {
        if self.configuration != configuration {
            if self.etag != read {
                return Err(MetaRejection::PreconditionFailed);
            }
            self.revision += 1;
            self.configuration = configuration;
            self.etag = ETag(self.revision);
        }
        Ok(self.revision)
    }
}
