//! Periodic revalidation of a connection's tokens and service links.

use std::time::Instant;

use roost_edge::{Refusal, TimeSlice};
use roost_model::ErrorCode;

use super::attach::find_group;
use super::{Connection, Done, REVALIDATION_INTERVAL};
use crate::engine::LinkId;
use crate::error;
use crate::grants::ValidTokens;
use crate::link::Kind;

impl Connection {
    /// Ends the links and drops the tokens that are no longer valid; at most once per interval.
    pub(super) async fn revalidate_if_due(&mut self, slice: &mut TimeSlice) {
        let now = Instant::now();
        if now < self.last_revalidation + REVALIDATION_INTERVAL {
            return;
        }
        self.grants.remove_expired(self.edge.now());
        self.revalidate_link_tokens();
        self.revalidate_links(slice).await;
        // The interval starts after the pass, so that slow passes do not starve the client's traffic.
        self.last_revalidation = Instant::now();
        if !self.grants.is_empty() || !self.devices.is_empty() {
            return;
        }
        if std::mem::take(&mut self.used_password) {
            let expired = Refusal::new(ErrorCode::IotHubUnauthorized, "the password has expired");
            self.close(error::error(&expired));
        } else {
            self.unauthenticated_since.get_or_insert(now);
        }
    }

    /// Revalidates the service links if the hub's policies, roles or other settings have changed.
    pub(super) async fn revalidate_if_revised(&mut self, slice: &mut TimeSlice) {
        if !self.grants.has_policies() {
            return;
        }
        let revision = self.edge.client().revision();
        if self.revalidated_revision.replace(revision) == Some(revision) {
            return;
        }
        // Wakes an idle connection at the next change.
        let hub = self.edge.client().clone();
        self.start_work(async move {
            hub.revision_changed(revision).await;
            Done::Nothing
        });
        self.revalidate_links(slice).await;
    }

    /// Ends the service links whose authorization or consumer group is gone.
    async fn revalidate_links(&mut self, slice: &mut TimeSlice) {
        let granted = self.links.iter().filter(|(_, link)| link.grant.is_some());
        let granted: Vec<LinkId> = granted.map(|(id, _)| *id).collect();
        let mut valid = ValidTokens::default();
        let mut ended = 0_usize;
        let mut first_refusal = None;
        for id in granted {
            let started = Instant::now();
            if let Err(refusal) = self.revalidate_link(id, &mut valid) {
                self.end_link(id, &refusal);
                ended += 1;
                first_refusal.get_or_insert(refusal);
            }
            slice.spend(started.elapsed()).await;
        }
        if let Some(refusal) = first_refusal {
            let peer = &self.peer;
            tracing::info!(hub = self.hub_label(), %peer, links = ended, "link ended: {refusal}");
            let address = roost_model::network::peer_address(peer);
            if self.devices.is_empty() && !self.edge.access().service_networks.allows(address) {
                self.close(error::error(&refusal));
            }
        }
    }

    fn revalidate_link(&mut self, id: LinkId, valid: &mut ValidTokens) -> Result<(), Refusal> {
        let Some(link) = self.links.get_mut(&id) else {
            return Ok(());
        };
        if let Some(grant) = &mut link.grant {
            self.grants.revalidate(&self.edge, grant, valid)?;
        }
        if let Kind::Events(reader) = &link.kind {
            find_group(self.edge.client(), &reader.group)?;
        }
        Ok(())
    }
}
