//! A link's target: the node that its messages go to [3.5.4].

use crate::codec::composite::composite;
use crate::codec::{Map, Symbol, Symbols, Value};

composite! {
    /// The target terminus of a link.
    #[derive(Default)]
    pub struct Target = TARGET {
        /// The address of the node.
        address: Option<Value> => optional,
        /// The state that is stored durably: 0 for none, 1 for configuration, 2 for unsettled deliveries too.
        durable: u32 => default(0),
        /// When the expiry timer of the terminus starts.
        expiry_policy: Option<Symbol> => optional,
        /// The expiry timeout in seconds.
        timeout: u32 => default(0),
        /// Whether the peer should create the node.
        dynamic: bool => default(false),
        /// Properties of a dynamically created node.
        dynamic_node_properties: Option<Map> => optional,
        /// The extensions that this terminus supports or requests.
        capabilities: Symbols => default(Symbols::default()),
    }
}

impl Target {
    /// A target with only an address.
    pub fn at(address: impl Into<String>) -> Target {
        Target {
            address: Some(Value::String(address.into())),
            ..Target::default()
        }
    }

    /// Returns the address if it is a string or symbol. No known client uses another type.
    pub fn address(&self) -> Option<&str> {
        self.address.as_ref().and_then(Value::as_text)
    }
}
