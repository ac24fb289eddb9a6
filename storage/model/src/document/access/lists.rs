//! The allow lists in the section `access`. Each is written as a comma-separated string, and also read from an array.

use std::net::IpAddr;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::network::Network;

const MAX_ITEMS: usize = 256;
const MAX_ITEM_BYTES: usize = 128;

/// The networks from which clients may connect; `any` by default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(try_from = "Value", into = "String")]
pub struct NetworkList(Option<Vec<Network>>);

/// A set of shared access policies: `all` (the default), `none`, or their names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(try_from = "Value", into = "String")]
pub struct PolicyList(Option<Vec<String>>);

// === impl NetworkList ===

impl NetworkList {
    pub(super) const NONE: Self = Self(Some(Vec::new()));

    /// Returns whether the list allows every address.
    pub fn is_any(&self) -> bool {
        self.0.is_none()
    }

    /// Returns whether the list allows `address`. Only `any` allows an unknown address.
    pub fn allows(&self, address: Option<IpAddr>) -> bool {
        self.0.as_ref().is_none_or(|networks| {
            address.is_some_and(|address| networks.iter().any(|network| network.contains(address)))
        })
    }
}

impl TryFrom<Value> for NetworkList {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        let items = items(&value, "`any`, or networks such as 10.0.0.0/8,fd00::/8")?;
        if items == ["any"] {
            return Ok(Self(None));
        }
        let networks: Result<_, _> = items.into_iter().map(parse_network).collect();
        Ok(Self(Some(networks?)))
    }
}

impl From<NetworkList> for String {
    fn from(list: NetworkList) -> String {
        let Some(networks) = list.0 else {
            return "any".to_owned();
        };
        let items: Vec<String> = networks.iter().map(Network::to_string).collect();
        items.join(",")
    }
}

// === impl PolicyList ===

impl PolicyList {
    /// Returns whether the set contains the policy `name`.
    pub fn allows(&self, name: &str) -> bool {
        self.0.is_none() || self.names().iter().any(|listed| listed == name)
    }

    /// Returns the listed names, which are empty for `all` and `none`.
    pub fn names(&self) -> &[String] {
        self.0.as_deref().unwrap_or_default()
    }
}

impl TryFrom<Value> for PolicyList {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        let items = items(&value, "`all`, `none`, or names of policies")?;
        Ok(Self(match items.as_slice() {
            ["all"] => None,
            ["none"] => Some(Vec::new()),
            names => Some(names.iter().copied().map(str::to_owned).collect()),
        }))
    }
}

impl From<PolicyList> for String {
    fn from(list: PolicyList) -> String {
        match list.0 {
            None => "all".to_owned(),
            Some(names) if names.is_empty() => "none".to_owned(),
            Some(names) => names.join(","),
        }
    }
}

/// Splits a list into its trimmed items. `expected` describes the valid values for error messages.
fn items<'a>(value: &'a Value, expected: &str) -> Result<Vec<&'a str>, String> {
    let parts = match value {
        Value::Array(parts) => parts.as_slice(),
        other => std::slice::from_ref(other),
    };
    let mut items = Vec::new();
    for part in parts {
        let text = part
            .as_str()
            .ok_or_else(|| format!("it must be {expected}"))?;
        items.extend(text.split(',').map(str::trim).take(MAX_ITEMS + 1));
        if items.len() > MAX_ITEMS {
            return Err(format!("the list may have at most {MAX_ITEMS} items"));
        }
    }
    if items.is_empty() || items.contains(&"") {
        return Err(format!(
            "the list or one of its items is empty; it must be {expected}"
        ));
    }
    if items.iter().any(|item| item.len() > MAX_ITEM_BYTES) {
        return Err(format!("an item may have at most {MAX_ITEM_BYTES} bytes"));
    }
    Ok(items)
}

/// Parses a network, and refuses it if host bits are set: `10.0.0.5/8` is more likely a mistake than a way to allow 16
/// million addresses.
fn parse_network(text: &str) -> Result<Network, String> {
    let network = text.parse::<Network>().map_err(|error| error.to_string())?;
    let masked = network.without_host_bits();
    if masked == network {
        Ok(network)
    } else {
        Err(format!(
            "`{text}` has host bits set: write {masked}, or the address without a prefix length"
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_list_allows_only_its_networks() {
        for value in [
            json!("10.0.0.0/8, fd00::/8"),
            json!(["10.0.0.0/8", "fd00::/8"]),
        ] {
            let list = NetworkList::try_from(value).unwrap();
            for address in ["10.1.2.3", "::ffff:10.1.2.3", "fd12::1"] {
                assert!(list.allows(address.parse().ok()), "{address}");
            }
            for address in ["11.0.0.0", "::1", "unknown"] {
                assert!(!list.allows(address.parse().ok()), "{address}");
            }
            assert_eq!(String::from(list), "10.0.0.0/8,fd00::/8");
        }
        assert!(NetworkList::try_from(json!("any")).unwrap().allows(None));
    }

    #[test]
    fn an_invalid_list_is_refused_with_its_cause() {
        NetworkList::try_from(json!(vec!["::1"; MAX_ITEMS])).unwrap();
        for (value, cause) in [
            (json!("10.0.0.5/8"), "write 10.0.0.0/8"),
            (json!("fd00::1/0"), "write ::/0"),
            (json!(""), "empty"),
            (json!([]), "empty"),
            (json!("::1,"), "empty"),
            (json!("any,::1"), "`any` is neither"),
            (json!(10), "must be `any`"),
            (json!(vec!["::1"; MAX_ITEMS + 1]), "at most 256"),
        ] {
            let error = NetworkList::try_from(value).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn a_policy_list_parses_all_none_and_policy_names() {
        for (text, is_allowed) in [("all", true), ("none", false), ("a,b", true), ("a", false)] {
            let list = PolicyList::try_from(json!(text)).unwrap();
            assert_eq!(list.allows("b"), is_allowed, "{text}");
            assert_eq!(String::from(list), text);
        }
    }
}
