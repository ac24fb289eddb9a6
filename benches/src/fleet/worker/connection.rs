//! The protocol-independent state of a connection: its node, credential and statistics.

use std::time::Duration;

use anyhow::bail;
use roost_harness::from_now;
use roost_model::{ConnectionString, ConnectionSubject, SymmetricKey, Timestamp};
use tokio::sync::SemaphorePermit;

use super::shared::{Offer, Shared, SlotState};
use crate::fleet::protocol::Temporary;

/// The token lifetime, which exceeds any run.
const TOKEN_LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);
/// One in this many connections never uses the temporary credential.
const BYSTANDER_INTERVAL: usize = 10;

#[derive(Debug)]
pub(super) struct Connection<'a> {
    pub(super) shared: &'a Shared,
    pub(super) slot: usize,
    /// The permit that limits concurrent first connects. It is held until all of this connection's devices have
    /// attached once.
    ramp: Option<SemaphorePermit<'a>>,
}

/// A policy's name and key.
#[derive(Debug)]
pub(super) struct Policy {
    pub(super) name: String,
    pub(super) key: SymmetricKey,
}

impl<'a> Connection<'a> {
    /// Selects a node, so that both initial connections and reconnects from a failed node are spread evenly.
    pub(super) fn new(
        shared: &'a Shared,
        slot: usize,
        attempt: usize,
        ramp: Option<SemaphorePermit<'a>>,
    ) -> Self {
        let settings = shared.settings();
        let number = shared.number(slot);
        let count = shared.nodes.len();
        let nodes = Vec::from_iter((0..count).filter(|node| settings.avoided != Some(*node)));
        let node_choice = if ramp.is_some() || attempt == 0 {
            shared.assignment.first_turn.unwrap_or(number)
        } else {
            number / count + attempt
        };
        shared.states[slot].set(SlotState {
            node: nodes[node_choice % nodes.len()],
            has_temporary: shared.assignment.temporary.is_some()
                && settings.disturbance == 0
                && !number.is_multiple_of(BYSTANDER_INTERVAL),
            disturbance: settings.disturbance,
            ..SlotState::default()
        });
        Self { shared, slot, ramp }
    }

    fn state(&self) -> SlotState {
        self.shared.states[self.slot].get()
    }

    pub(super) fn node(&self) -> usize {
        self.state().node
    }

    pub(super) fn attached(&self) -> usize {
        self.state().attached
    }

    pub(super) fn temporary(&self) -> Option<&'a Temporary> {
        self.shared
            .assignment
            .temporary
            .as_ref()
            .filter(|_| self.state().has_temporary)
    }

    /// Returns the temporary policy if this connection uses it, and the `device` policy otherwise.
    pub(super) fn policy(&self) -> anyhow::Result<Policy> {
        let text: ConnectionString = match self.temporary() {
            Some(Temporary::Policy(text)) => text.parse()?,
            _ => self.shared.policy.clone(),
        };
        let ConnectionSubject::Policy(name) = text.subject else {
            bail!("the connection string does not name a policy");
        };
        Ok(Policy {
            name,
            key: text.key,
        })
    }

    pub(super) fn token_expiry(&self) -> Timestamp {
        match self.temporary() {
            Some(Temporary::ExpiresAt(time)) => Timestamp(*time),
            _ => from_now(TOKEN_LIFETIME),
        }
    }

    pub(super) fn device_attached(&mut self) {
        let mut state = self.state();
        state.attached += 1;
        self.shared.states[self.slot].set(state);
        if state.attached == self.shared.devices(self.slot).len() {
            self.ramp = None;
        }
    }

    pub(super) fn devices_detached(&self, count: usize) {
        let mut state = self.state();
        state.attached -= count;
        self.shared.states[self.slot].set(state);
        if !self.shared.is_affected(state) {
            self.shared.counts().thrown_out += count as u64;
        }
    }

    /// Counts a response. Records its latency only for bystanders: connections that were open before the injected
    /// failure and should survive it.
    pub(super) fn record_response(&self, offer: &Offer, is_accepted: bool) {
        let state = self.state();
        let disturbance = self.shared.settings().disturbance;
        let predates_disturbance = disturbance == 0 || state.disturbance < disturbance;
        let mut counts = self.shared.counts();
        counts.acknowledged += u64::from(is_accepted);
        counts.refused += u64::from(!is_accepted);
        if predates_disturbance && !self.shared.is_affected(state) {
            counts.record_latency(offer.since.elapsed());
        }
    }

    /// Records the disconnect, and returns the ramp-up permit if it is still needed.
    pub(super) fn end(self, reason: &str) -> Option<SemaphorePermit<'a>> {
        self.devices_detached(self.attached());
        self.shared.counts().record_reason(reason);
        self.ramp
    }
}
