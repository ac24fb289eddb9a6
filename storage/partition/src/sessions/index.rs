//! Aggregates over a partition's sessions, which spare a new leader from scanning them.

use std::collections::BTreeMap;

use roost_model::{GatewayGrant, Grant, Incarnation, NodeId};

use crate::session::SessionState;
use crate::session_summary::SessionSummary;

/// The sessions by node and by grant. Holds no empty summary and no count of zero.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct SessionIndex {
    pub(crate) summaries: BTreeMap<NodeId, SessionSummary>,
    pub(crate) incarnations: BTreeMap<(NodeId, Incarnation), usize>,
    pub(crate) gateways: BTreeMap<GatewayGrant, usize>,
    /// The number of sessions per policy key. A hub has few keys, so the list is searched linearly.
    pub(crate) policies: Vec<(Grant, usize)>,
    /// The number of sessions that a CA has authorized.
    pub(crate) certificates: usize,
}

impl SessionIndex {
    pub(super) fn insert(&mut self, state: &SessionState) {
        self.summaries
            .entry(state.node)
            .or_default()
            .insert(state.epoch);
        increment(&mut self.incarnations, &(state.node, state.incarnation));
        self.insert_grant(&state.grant);
    }

    pub(super) fn remove(&mut self, state: &SessionState) {
        if let Some(summary) = self.summaries.get_mut(&state.node) {
            summary.remove(state.epoch);
            if summary.epochs().is_empty() {
                self.summaries.remove(&state.node);
            }
        }
        decrement(&mut self.incarnations, &(state.node, state.incarnation));
        self.remove_grant(&state.grant);
    }

    pub(super) fn insert_grant(&mut self, grant: &Grant) {
        match grant {
            Grant::Own | Grant::Password => {}
            Grant::Authority(_) => self.certificates += 1,
            Grant::Gateway(grant) => increment(&mut self.gateways, &**grant),
            Grant::Policy { .. } => {
                match self
                    .policies
                    .iter_mut()
                    .find(|(existing, _)| existing == grant)
                {
                    Some((_, count)) => *count += 1,
                    None => self.policies.push((grant.clone(), 1)),
                }
            }
        }
    }

    pub(super) fn remove_grant(&mut self, grant: &Grant) {
        match grant {
            Grant::Own | Grant::Password => {}
            Grant::Authority(_) => self.certificates -= 1,
            Grant::Gateway(grant) => decrement(&mut self.gateways, &**grant),
            Grant::Policy { .. } => self.policies.retain_mut(|(existing, count)| {
                *count -= usize::from(*existing == *grant);
                *count > 0
            }),
        }
    }
}

fn increment<K: Ord + Clone>(counts: &mut BTreeMap<K, usize>, key: &K) {
    if let Some(count) = counts.get_mut(key) {
        *count += 1;
    } else {
        counts.insert(key.clone(), 1);
    }
}

fn decrement<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) {
    if let Some(count) = counts.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(key);
        }
    }
}
