//! A link's source: the node that its messages come from [3.5.3].

use crate::codec::composite::composite;
use crate::codec::{Map, Symbol, Symbols, Value};

composite! {
    /// The source terminus of a link.
    #[derive(Default)]
    pub struct Source = SOURCE {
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
        /// `move` or `copy`.
        distribution_mode: Option<Symbol> => optional,
        /// The message filters, by name.
        filter: Option<Map> => optional,
        /// The outcome of deliveries that are settled without one, as a described value.
        default_outcome: Option<Value> => optional,
        /// The supported outcomes.
        outcomes: Symbols => default(Symbols::default()),
        /// The extensions that this terminus supports or requests.
        capabilities: Symbols => default(Symbols::default()),
    }
}

impl Source {
    /// A source with only an address.
    pub fn at(address: impl Into<String>) -> Source {
        Source {
            address: Some(Value::String(address.into())),
            ..Source::default()
        }
    }

    /// Returns the address if it is a string or symbol. No known client uses another type.
    pub fn address(&self) -> Option<&str> {
        self.address.as_ref().and_then(Value::as_text)
    }
}
