//! How long the steps of a node's shutdown may take.

use std::time::Duration;

use roost_actors::Timings;

/// How long the listeners may take to hand over what they have read, after the last session is drained.
pub(crate) const DRAIN_GRACE: Duration = Duration::from_secs(5);

/// How long the cluster layer may take to give its leaderships away and to flush.
pub(crate) const HAND_OVER: Duration = Duration::from_secs(8);

/// How long a node takes at most from the signal to its end, unless `sessions.drain` says otherwise.
pub const LONGEST_STOP: Duration = Timings::DRAIN
    .saturating_add(DRAIN_GRACE)
    .saturating_add(HAND_OVER);
