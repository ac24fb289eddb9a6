//! Deprecated names from release 0.1.

use std::time::Duration;

use crate::edge::{Edge, Principal};
use crate::refusal::Refusal;

impl Edge {
    /// See [`Edge::wait_for_admission`].
    #[deprecated(note = "use `wait_for_admission`")]
    pub async fn turn_to_come(&self) {
        self.wait_for_admission().await;
    }

    /// See [`Edge::drain_delay`].
    #[deprecated(note = "use `drain_delay`")]
    pub fn turn_to_leave(&self) -> Duration {
        self.drain_delay()
    }

    /// See [`Edge::longest_drain_delay`].
    #[deprecated(note = "use `longest_drain_delay`")]
    pub fn longest_turn(&self) -> Duration {
        self.longest_drain_delay()
    }

    /// See [`Edge::revalidate`].
    ///
    /// # Errors
    /// As [`Edge::revalidate`].
    #[deprecated(note = "use `revalidate`")]
    pub fn uphold(&self, principal: &Principal) -> Result<(), Refusal> {
        self.revalidate(principal)
    }

    /// See [`Edge::revalidate_token`].
    ///
    /// # Errors
    /// As [`Edge::revalidate_token`].
    #[deprecated(note = "use `revalidate_token`")]
    pub fn uphold_token(&self, principal: &Principal) -> Result<(), Refusal> {
        self.revalidate_token(principal)
    }
}
