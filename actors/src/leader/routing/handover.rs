//! What a route worker leaves to its successor when the routing is saved, so that no message is sent again.

use std::collections::BTreeSet;
use std::fmt;

use roost_model::SequenceNumber;

use crate::node::sink::{Confinement, Destination, Sink};

pub(super) struct Handover {
    /// The events after the cursor that are delivered or dead-lettered.
    pub(super) settled: BTreeSet<SequenceNumber>,
    /// A sink that [survives failures](Sink::survives_failures), opened for `destination` under `confinement`.
    pub(super) sink: Option<Box<dyn Sink>>,
    pub(super) destination: Destination,
    pub(super) confinement: Option<Confinement>,
}

impl Handover {
    /// Returns the settled events, and the sink if the successor would open the same one.
    pub(super) fn accept(
        self,
        destination: &Destination,
        confinement: Option<&Confinement>,
    ) -> (BTreeSet<SequenceNumber>, Option<Box<dyn Sink>>) {
        let rules = |confinement: &Confinement| (confinement.identity, confinement.is_enforced);
        let is_unchanged = self.destination.hub == destination.hub
            && self.destination.kind == destination.kind
            && self.destination.endpoint == destination.endpoint
            && self.confinement.as_ref().map(rules) == confinement.map(rules);
        (self.settled, self.sink.filter(|_| is_unchanged))
    }
}

impl fmt::Debug for Handover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handover")
            .field("destination", &self.destination)
            .finish_non_exhaustive()
    }
}
