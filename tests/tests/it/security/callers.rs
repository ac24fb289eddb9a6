//! The callers in the tables of rights, and the parser of those tables.

use std::collections::{BTreeMap, BTreeSet};

use reqwest::Method;
use roost_harness::{DeviceCredential, from_now};
use roost_model::{ConnectionString, ConnectionSubject, HubName, Identity, SymmetricKey};
use serde_json::{Value, json};

use super::tools::{path, policy_client};
use crate::fixture::{WAIT_TIMEOUT, file, owner};

/// The policies of a new hub.
const POLICIES: [(&str, &str); 5] = [
    ("O", "iothubowner"),
    ("S", "service"),
    ("P", "device"),
    ("R", "registryRead"),
    ("W", "registryReadWrite"),
];

/// A client that makes requests for a device or its module `module`.
///
/// | name | |
/// |---|---|
/// | `O` | the policy `iothubowner` |
/// | `S` | the policy `service` |
/// | `P` | the policy `device` |
/// | `R` | the policy `registryRead` |
/// | `W` | the policy `registryReadWrite` |
/// | `d` | the device |
/// | `m` | its module |
/// | `e` | the same device, if it is an IoT Edge device |
/// | `n` | another module of the device |
/// | `x` | another device |
#[derive(Debug)]
pub(super) struct Caller {
    pub(super) name: &'static str,
    pub(super) token: Option<String>,
    /// The device in the paths that it calls.
    pub(super) device: &'static str,
    /// The caller's identity, or `None` for policies and unauthenticated callers.
    pub(super) identity: Option<Identity>,
}

/// Parses a rights table into a map from each row's first two words to the allowed callers.
pub(super) fn rows(table: &'static str) -> BTreeMap<(String, String), BTreeSet<&'static str>> {
    let rows = table.lines().filter(|row| !row.is_empty()).map(|row| {
        let mut words = row.split_whitespace();
        let mut word = || words.next().unwrap().to_owned();
        ((word(), word()), words.collect())
    });
    rows.collect()
}

/// Fills in a path. Parameters other than the identity name nothing that exists, so allowed calls change nothing.
pub(super) fn fill(template: &str, device: &str) -> String {
    let segments = template.split('/').map(|segment| match segment {
        "{id}" if template.starts_with("/admin/") => "-",
        "{id}" => device,
        "{mid}" => "module",
        "{p}" => "0",
        "{scope}" => "0ne00000000",
        "{lock}" => "00000000-0000-0000-0000-000000000001",
        parameter if parameter.starts_with('{') => "-",
        literal => literal,
    });
    segments.collect::<Vec<_>>().join("/")
}

/// Returns a caller for each of the hub's policies.
pub(super) async fn policies(device: &'static str) -> Vec<Caller> {
    let mut callers = Vec::new();
    for (name, policy) in POLICIES {
        let client = policy_client(0, policy).await;
        callers.push(Caller {
            name,
            token: Some(client.token(&[], from_now(WAIT_TIMEOUT.limit * 30))),
            device,
            identity: None,
        });
    }
    callers
}

/// Creates the identities that make requests for the devices `lamp` and `edge`.
pub(super) async fn identities(lamp: &'static str, edge: &'static str) -> Vec<Caller> {
    let plain = json!({});
    let is_edge = json!({ "capabilities": { "iotEdge": true } });
    let module = format!("{lamp}/module");
    let other_module = format!("{lamp}/other");
    let callers = vec![
        identity("d", lamp, &plain, lamp).await,
        identity("m", &module, &plain, lamp).await,
        identity("e", edge, &is_edge, edge).await,
        identity("n", &other_module, &plain, lamp).await,
        identity("x", &format!("{lamp}-other"), &plain, lamp).await,
    ];
    // Exists only as a target of requests.
    identity("m", &format!("{edge}/module"), &plain, edge).await;
    callers
}

async fn identity(name: &'static str, id: &str, body: &Value, device: &'static str) -> Caller {
    let identity: Identity = id.parse().unwrap();
    let owner = owner(0);
    let path = path(&identity);
    let created: Value = owner.call(Method::PUT, &path, Some(body)).await.unwrap();
    let key = created["authentication"]["symmetricKey"]["primaryKey"].as_str();
    let credential = DeviceCredential {
        host: HubName::parse(&file().hostname).unwrap(),
        identity: identity.clone(),
        key: SymmetricKey::from_base64(key.unwrap()).unwrap(),
    };
    Caller {
        name,
        token: Some(credential.token()),
        device,
        identity: Some(identity),
    }
}

/// Callers without a valid credential: one has no token, one an owner's token signed with a wrong key.
pub(super) fn unauthenticated(device: &'static str) -> Vec<Caller> {
    let text = &file().connection_strings.iothubowner;
    let own: ConnectionString = text.parse().unwrap();
    let ConnectionSubject::Policy(policy) = &own.subject else {
        panic!("a policy's connection string");
    };
    let wrong = SymmetricKey::from_bytes(vec![7; 32]).unwrap();
    let resource = roost_model::encode_resource(&own.host, &[]);
    let expires = from_now(WAIT_TIMEOUT.limit * 30);
    let token = roost_model::sign(&resource, &wrong, expires, Some(policy));
    let caller = |name, token| Caller {
        name,
        token,
        device,
        identity: None,
    };
    vec![caller("nobody", None), caller("a wrong key", Some(token))]
}
