//! The incoming half of a session.

use super::unsettled::Unsettled;
use crate::codec::SequenceNo;
use crate::codec::performative::condition;
use crate::engine::fault::{Fault, Handled};

/// The incoming window, and the client's unsettled deliveries.
#[derive(Debug)]
pub(in crate::engine) struct Inbound {
    next_incoming_id: SequenceNo,
    window: u32,
    /// The size to which the window is reset when half of it is used.
    full_window: u32,
    /// Deliveries that the host has to settle.
    pub(in crate::engine) unsettled: Unsettled<()>,
}

impl Inbound {
    pub(super) fn new(next_incoming_id: SequenceNo, window: u32) -> Inbound {
        Inbound {
            next_incoming_id,
            window,
            full_window: window,
            unsettled: Unsettled::default(),
        }
    }

    pub(super) fn next_incoming_id(&self) -> SequenceNo {
        self.next_incoming_id
    }

    pub(super) fn window(&self) -> u32 {
        self.window
    }

    /// Counts a transfer frame against the window. Fails if the window is closed.
    pub(in crate::engine) fn count(&mut self) -> Handled {
        let Some(window) = self.window.checked_sub(1) else {
            let description = "a transfer exceeds the incoming window";
            return Err(Fault::session(condition::WINDOW_VIOLATION, description));
        };
        self.window = window;
        self.next_incoming_id = self.next_incoming_id.plus(1);
        Ok(())
    }

    /// Adopts the client's next transfer id. Frames arrive in order, so no earlier transfer is in flight.
    pub(in crate::engine) fn expect(&mut self, next: SequenceNo) {
        self.next_incoming_id = next;
    }

    /// Returns `true` if at least half of the window is used.
    pub(in crate::engine) fn is_low(&self) -> bool {
        self.window <= self.full_window / 2
    }

    /// Opens the window again.
    pub(in crate::engine) fn open(&mut self) {
        self.window = self.full_window;
    }
}
