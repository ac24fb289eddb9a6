//! The authorization of a session, recorded so that revoking it ends the session.

use std::collections::BTreeMap;

use crate::id::{ConnectionEpoch, DeviceId};
use crate::key::KeyFingerprint;
use crate::permission::Permissions;
use crate::policy::SharedAccessPolicy;
use crate::x509::{AuthorityGrant, TrustStore};

/// The source of a session's authorization.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum Grant {
    /// The identity's own keys or thumbprints. Changing them in its record ends the session.
    Own,
    /// A shared access policy with `DeviceConnect`.
    Policy { name: String, key: KeyFingerprint },
    /// A certificate authority of the hub.
    Authority(AuthorityGrant),
    /// A password of the device's [login](crate::plain::Login).
    Password,
    /// A gateway that is an ancestor of the device.
    Gateway(Box<GatewayGrant>),
}

/// Authorization of an identity through a gateway. Checked with the leaders of the partitions that store the gateways.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, bincode::Encode, bincode::Decode)]
pub struct GatewayGrant {
    /// The Edge device that has connected for the identity.
    pub gateway: DeviceId,
    /// The scopes of the Edge devices from the identity up to `gateway`.
    pub scopes: Vec<String>,
    pub proof: GatewayProof,
}

/// How a gateway authenticated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, bincode::Encode, bincode::Decode)]
pub enum GatewayProof {
    /// With a key that may sign tokens for the gateway's `$edgeHub` module.
    Key(KeyFingerprint),
    /// Through the gateway's own plain MQTT session.
    Session(ConnectionEpoch),
}

impl Grant {
    /// Returns whether the grant is still valid under these policies and CAs.
    pub fn holds(
        &self,
        policies: &BTreeMap<String, SharedAccessPolicy>,
        trust: &TrustStore,
    ) -> bool {
        match self {
            Self::Own | Self::Password | Self::Gateway(_) => true,
            Self::Policy { name, key } => policies.get(name).is_some_and(|policy| {
                policy.permissions.contains(Permissions::DEVICE_CONNECT)
                    && policy
                        .keys()
                        .iter()
                        .any(|candidate| candidate.fingerprint() == *key)
            }),
            Self::Authority(grant) => trust.holds(grant),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;
    use crate::key::SymmetricKey;

    fn key(seed: u8) -> SymmetricKey {
        SymmetricKey::from_bytes(vec![seed; 32]).unwrap()
    }

    fn policies(permissions: Permissions) -> BTreeMap<String, SharedAccessPolicy> {
        let policy = SharedAccessPolicy {
            name: "device".into(),
            primary: key(1),
            secondary: key(2),
            permissions,
        };
        BTreeMap::from([(policy.name.clone(), policy)])
    }

    fn granted_by(seed: u8) -> Grant {
        Grant::Policy {
            name: "device".into(),
            key: key(seed).fingerprint(),
        }
    }

    #[test]
    fn a_policy_grant_is_valid_while_its_key_and_permission_remain() {
        let trust = TrustStore::default();
        let current = policies(Permissions::DEVICE_CONNECT);
        assert!(granted_by(1).holds(&current, &trust) && granted_by(2).holds(&current, &trust));
        assert!(!granted_by(3).holds(&current, &trust));
        assert!(!granted_by(1).holds(&BTreeMap::new(), &trust));
        let no_permission = policies(Permissions::SERVICE_CONNECT);
        assert!(!granted_by(1).holds(&no_permission, &trust));
        assert!(Grant::Own.holds(&BTreeMap::new(), &trust));
    }

    #[test]
    fn a_grant_round_trips_and_its_layout_is_stable() {
        let grant = Grant::Policy {
            name: "p".into(),
            key: key(1).fingerprint(),
        };
        let bytes = codec::encode(1, &grant);
        assert_eq!(bytes[..4], [1, 1, 1, b'p']);
        assert_eq!(bytes.len(), 12);
        assert_eq!(codec::decode(1, &bytes), Ok((1, grant)));
        assert_eq!(codec::encode(1, &Grant::Own), [1, 0]);
    }
}
