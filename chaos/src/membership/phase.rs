use std::time::Duration;

use tokio::time::Instant;

use crate::load::{Journal, Stalls};

/// The time span and the affected node of a phase.
#[derive(Debug, Clone)]
pub(super) struct Span {
    pub(super) name: &'static str,
    /// Devices at this node lose their connections.
    pub(super) victim: Option<u64>,
    pub(super) begin: Instant,
    pub(super) end: Instant,
    /// Further remarks for the report.
    pub(super) note: String,
}

/// One phase as the devices saw it.
#[derive(Debug, Clone)]
pub struct Phase {
    pub name: &'static str,
    /// The time until replicas and leaders were balanced and every device was receiving acknowledgements.
    pub duration: Duration,
    /// The acknowledgement waits of devices at unaffected nodes.
    pub stalls: Stalls,
    /// The connections to unaffected nodes that broke, with their reasons.
    pub dropped: Vec<String>,
    pub note: String,
}

impl Phase {
    pub(super) fn new(span: &Span, journals: &[Journal]) -> Self {
        let Span {
            name,
            victim,
            begin,
            end,
            note,
        } = span;
        let mut others: Vec<&Journal> = journals.iter().collect();
        others.retain(|journal| victim.is_none() || journal.node_at(*begin) != *victim);
        let dropped = others
            .iter()
            .flat_map(|journal| journal.dropped(*victim, *begin, *end));
        Self {
            name,
            duration: *end - *begin,
            stalls: Stalls::between(*begin, *end, &others),
            dropped: dropped.collect(),
            note: note.clone(),
        }
    }
}
