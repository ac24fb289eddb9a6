//! A shared access policy that is limited to the devices of some [customers](crate::customer).

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use super::{Document, DocumentKind, InvalidDocument};
use crate::codec::{self, CodecError};
use crate::customer::{CustomerRights, Customers, check_limited_role};
use crate::{ETag, Permissions, Roles, SharedAccessPolicy, SymmetricKey};

/// It is stored under its name, apart from the hub's other policies, so that no code takes it for one of those.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LimitedPolicy {
    /// The name and the keys. It has no permissions.
    pub signer: SharedAccessPolicy,
    pub roles: Roles,
    pub customers: Customers,
}

/// The stored form, in JSON.
#[derive(Serialize, Deserialize)]
struct Stored {
    name: String,
    keys: [String; 2],
    roles: Vec<String>,
    customers: Customers,
}

impl LimitedPolicy {
    pub fn rights(&self) -> CustomerRights {
        let mut rights = CustomerRights::default();
        rights.add(self.roles, &self.customers);
        rights
    }

    /// Like [`SharedAccessPolicy::etag`].
    pub fn etag(&self) -> ETag {
        ETag::of_content(self)
    }

    fn from_json(json: &str) -> Option<Self> {
        let stored: Stored = serde_json::from_str(json).ok()?;
        let [primary, secondary] = stored.keys.map(|it| SymmetricKey::from_base64(&it).ok());
        Some(Self {
            signer: SharedAccessPolicy {
                name: stored.name,
                primary: primary?,
                secondary: secondary?,
                permissions: Permissions::NONE,
            },
            roles: stored
                .roles
                .iter()
                .map(|it| it.parse::<crate::Role>().ok())
                .collect::<Option<_>>()?,
            customers: stored.customers,
        })
    }
}

impl Document for LimitedPolicy {
    const KIND: DocumentKind = DocumentKind::LimitedPolicy;
    const VERSION: u8 = 1;

    fn encode_stored(&self) -> Vec<u8> {
        let stored = Stored {
            name: self.signer.name.clone(),
            keys: self.signer.keys().map(SymmetricKey::to_base64),
            roles: self.roles.names(),
            customers: self.customers.clone(),
        };
        codec::encode(Self::VERSION, &serde_json::json!(stored).to_string())
    }

    fn decode_stored(bytes: &[u8]) -> Result<Self, CodecError> {
        let json: String = codec::decode_versioned(Self::VERSION, bytes)?;
        Self::from_json(&json)
            .ok_or_else(|| CodecError::Malformed("a limited policy is malformed".into()))
    }

    fn validate(&self) -> Result<(), InvalidDocument> {
        let whole = SharedAccessPolicy {
            permissions: self.roles.into(),
            ..self.signer.clone()
        };
        let checked = whole.validate().map_err(|error| error.to_string());
        checked
            .and(self.roles.iter().try_for_each(check_limited_role))
            .and(self.customers.check())
            .map_err(InvalidDocument::Content)
    }
}
