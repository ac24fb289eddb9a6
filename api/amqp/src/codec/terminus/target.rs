//! Where messages go to [3.5.4].

use crate::codec::composite::composite;
use crate::codec::{Map, Symbol, Symbols, Value};

composite! {
    /// A node to which messages go.
    #[derive(Default)]
    pub struct Target = TARGET {
        /// The node.
        address: Option<Value> => optional,
        /// 0 none, 1 configuration, 2 unsettled state.
        durable: u32 => default(0),
        /// When the expiry timer of the terminus starts.
        expiry_policy: Option<Symbol> => optional,
        /// The expiry timeout in seconds.
        timeout: u32 => default(0),
        /// Whether the peer should create the node.
        dynamic: bool => default(false),
        /// Properties of a dynamically created node.
        dynamic_node_properties: Option<Map> => optional,
        /// Extensions.
        capabilities: Symbols => default(Symbols::default()),
    }
}

impl Target {
    /// A target with nothing but an address.
    pub fn at(address: impl Into<String>) -> Target {
        Target {
            address: Some(Value::String(address.into())),
            ..Target::default()
        }
    }

    /// Returns the address when it is text, as every client's is.
    pub fn address(&self) -> Option<&str> {
        self.address.as_ref().and_then(Value::as_text)
    }
}
