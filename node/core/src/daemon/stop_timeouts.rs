//! How long the steps of a node's shutdown may take.

use std::time::Duration;

use roost_actors::Timings;

/// How long the listeners may take to forward received messages, after the last session is drained.
pub(crate) const DRAIN_GRACE: Duration = Duration::from_secs(5);

/// How long the cluster layer may take to transfer its leaderships and to flush.
pub(crate) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(8);

/// The maximum time from the stop signal to exit, with the default `sessions.drain`.
pub const LONGEST_STOP: Duration = Timings::DRAIN
    .saturating_add(DRAIN_GRACE)
    .saturating_add(HANDOVER_TIMEOUT);
