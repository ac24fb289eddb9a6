//! Tracks the sessions that use a policy token, and which of them need renewal.
//!
//! Sessions are renewed in rounds, one at a time for each scope. If any number of newer tokens arrive during a round,
//! exactly one more round follows.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use roost_model::Identity;

use super::Scope;

/// Sessions of type `S`, by the scope of their token.
#[derive(Debug)]
pub(crate) struct Renewals<S> {
    groups: HashMap<Scope, Group<S>>,
}

#[derive(Debug)]
struct Group<S> {
    /// Sessions that have the newest token, or get it in the running round.
    current: HashMap<Identity, Arc<S>>,
    /// Sessions for the next round.
    outdated: HashMap<Identity, Arc<S>>,
    is_renewing: bool,
}

impl<S> Renewals<S> {
    pub(crate) fn new() -> Renewals<S> {
        let groups = HashMap::new();
        Renewals { groups }
    }

    /// Adds a session. It is outdated if a newer token was put while it connected.
    pub(crate) fn insert(
        &mut self,
        scope: &Scope,
        identity: Identity,
        session: S,
        is_outdated: bool,
    ) {
        let group = self.groups.entry(scope.clone()).or_insert_with(|| Group {
            current: HashMap::new(),
            outdated: HashMap::new(),
            is_renewing: false,
        });
        let sessions = if is_outdated {
            &mut group.outdated
        } else {
            &mut group.current
        };
        sessions.insert(identity, Arc::new(session));
    }

    /// Removes a session, from the running round as well.
    pub(crate) fn remove(&mut self, scope: &Scope, identity: &Identity) {
        self.update(scope, |group| {
            group.current.remove(identity);
            group.outdated.remove(identity);
        });
    }

    /// Notes that the scope has a newer token.
    pub(crate) fn mark_outdated(&mut self, scope: &Scope) {
        self.update(scope, |group| {
            group.outdated.extend(std::mem::take(&mut group.current));
        });
    }

    /// Returns the sessions to renew now. Returns `None` while a round runs, or when all are current.
    pub(crate) fn start_round(&mut self, scope: &Scope) -> Option<Vec<Weak<S>>> {
        let group = self.groups.get_mut(scope)?;
        if group.is_renewing || group.outdated.is_empty() {
            return None;
        }
        group.is_renewing = true;
        let round = group.outdated.values().map(Arc::downgrade).collect();
        group.current.extend(std::mem::take(&mut group.outdated));
        Some(round)
    }

    /// Schedules a session for renewal again in the next round.
    pub(crate) fn retry(&mut self, scope: &Scope, identity: &Identity) {
        self.update(scope, |group| {
            group.outdated.extend(group.current.remove_entry(identity));
        });
    }

    pub(crate) fn finish_round(&mut self, scope: &Scope) {
        self.update(scope, |group| group.is_renewing = false);
    }

    /// Updates a group, and removes it once it is empty and idle.
    fn update(&mut self, scope: &Scope, change: impl FnOnce(&mut Group<S>)) {
        let Some(group) = self.groups.get_mut(scope) else {
            return;
        };
        change(group);
        if !group.is_renewing && group.current.is_empty() && group.outdated.is_empty() {
            self.groups.remove(scope);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sessions(round: &[Weak<char>]) -> String {
        round
            .iter()
            .filter_map(Weak::upgrade)
            .map(|session| *session)
            .collect()
    }

    #[test]
    fn tokens_put_during_a_renewal_round_cause_one_more_round() {
        let mut renewals = Renewals::new();
        let scope = Scope::all("gateway");
        renewals.insert(&scope, "a".parse().unwrap(), 'a', false);
        renewals.insert(&Scope::all("other"), "b".parse().unwrap(), 'b', false);
        renewals.mark_outdated(&scope);
        assert_eq!(sessions(&renewals.start_round(&scope).unwrap()), "a");
        for _ in 0..3 {
            renewals.mark_outdated(&scope);
            assert!(renewals.start_round(&scope).is_none());
        }
        renewals.finish_round(&scope);
        assert_eq!(sessions(&renewals.start_round(&scope).unwrap()), "a");
        renewals.finish_round(&scope);
        assert!(renewals.start_round(&scope).is_none());
    }

    #[test]
    fn a_session_that_connected_with_an_older_token_is_renewed_alone() {
        let mut renewals = Renewals::new();
        let scope = Scope::all("gateway");
        renewals.insert(&scope, "a".parse().unwrap(), 'a', false);
        renewals.insert(&scope, "b".parse().unwrap(), 'b', true);
        assert_eq!(sessions(&renewals.start_round(&scope).unwrap()), "b");
    }

    #[test]
    fn removing_a_session_cancels_its_renewal_and_frees_its_state() {
        let mut renewals = Renewals::new();
        let scope = Scope::all("gateway");
        renewals.insert(&scope, "a".parse().unwrap(), 'a', true);
        let round = renewals.start_round(&scope).unwrap();
        renewals.remove(&scope, &"a".parse().unwrap());
        assert_eq!(sessions(&round), "");
        renewals.finish_round(&scope);
        assert!(renewals.groups.is_empty());
    }

    #[test]
    fn a_retry_renews_only_the_failed_session_in_the_next_round() {
        let mut renewals = Renewals::new();
        let scope = Scope::all("gateway");
        renewals.insert(&scope, "a".parse().unwrap(), 'a', true);
        renewals.insert(&scope, "b".parse().unwrap(), 'b', true);
        renewals.start_round(&scope).unwrap();
        renewals.retry(&scope, &"b".parse().unwrap());
        renewals.finish_round(&scope);
        assert_eq!(sessions(&renewals.start_round(&scope).unwrap()), "b");
    }
}
