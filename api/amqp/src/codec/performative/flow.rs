//! The `flow` performative, which updates session windows and link credit [2.7.4].

use crate::codec::composite::composite;
use crate::codec::{Map, SequenceNo};

composite! {
    /// The flow control state of a session, and of one link if `handle` is set.
    pub struct Flow = FLOW {
        /// The id of the transfer frame that this side expects next; null before it has seen the peer's begin.
        next_incoming_id: Option<SequenceNo> => optional,
        /// The number of transfer frames that this side accepts, counted from `next_incoming_id`.
        incoming_window: u32 => required,
        /// The id of the transfer frame that this side sends next.
        next_outgoing_id: SequenceNo => required,
        /// The maximum number of transfer frames that this side can currently send.
        outgoing_window: u32 => required,
        /// This side's handle for the link, or null for a session-only flow.
        handle: Option<u32> => optional,
        /// The last known delivery count of the sender.
        delivery_count: Option<SequenceNo> => optional,
        /// The number of deliveries that the receiver accepts, counted from `delivery_count`.
        link_credit: Option<u32> => optional,
        /// The number of deliveries that are waiting for credit at the sender.
        available: Option<u32> => optional,
        /// Whether the sender must use or return all credit immediately.
        drain: bool => default(false),
        /// Whether the peer should respond with its own state.
        echo: bool => default(false),
        /// Link state properties.
        properties: Option<Map> => optional,
    }
}

impl Flow {
    /// Creates a flow that carries only session state.
    pub(crate) fn session(
        next_incoming_id: SequenceNo,
        incoming_window: u32,
        next_outgoing_id: SequenceNo,
        outgoing_window: u32,
    ) -> Flow {
        Flow {
            next_incoming_id: Some(next_incoming_id),
            incoming_window,
            next_outgoing_id,
            outgoing_window,
            handle: None,
            delivery_count: None,
            link_credit: None,
            available: None,
            drain: false,
            echo: false,
            properties: None,
        }
    }
}
