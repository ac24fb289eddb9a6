//! The work for the whole site, which the leader of the first partition does: it advances the role once all partitions
//! are ready, advances the slot at the primary, and tells the other site about this one.

use std::time::Duration;

use roost_model::document::{SiteRecord, SiteRole};
use roost_partition::SiteMode;
use tokio::time::{Instant, sleep};

use crate::ask::site::Peer;
use crate::leader::Leadership;
use crate::node::site::{has_handed_over, replicated_time, site_error};
use crate::node::{Context, random};
use crate::wire::error::HubError;
use crate::wire::site::SiteOperation;

/// How often the role is checked. Other nodes are asked only while a failover is under way.
const ROLE_INTERVAL: Duration = Duration::from_millis(50);
/// How soon a former primary that returns learns that it must stop.
const EXCHANGE_INTERVAL: Duration = Duration::from_secs(1);
const ADVANCE_INTERVAL: Duration = Duration::from_secs(5);

/// Leader task, whether or not the leader serves clients. Never returns.
pub(crate) async fn coordinate_site(leadership: Leadership) {
    if leadership.partition().get() != 0 {
        return std::future::pending().await;
    }
    let contact = Box::pin(contact_peer(&leadership.context));
    futures::future::join(Box::pin(advance_role(&leadership)), contact).await;
}

async fn advance_role(leadership: &Leadership) {
    let hub = &leadership.context.hub;
    loop {
        let may_advance = |role| matches!(role, SiteRole::Standby | SiteRole::Promoting { .. });
        hub.wait_for_site_role(may_advance).await;
        let site = hub.site();
        let own_mode = leadership.reader().site_mode();
        if own_mode.is_ok_and(|mode| is_ready(&site, &mode))
            && let Err(error) = try_advance_role(&leadership.context, &site).await
        {
            tracing::debug!(hub = hub.label(), %error, "cannot advance the site's role yet");
        }
        sleep(ROLE_INTERVAL).await;
    }
}

/// Returns whether a partition has finished its part in the site's present role.
fn is_ready(site: &SiteRecord, mode: &SiteMode) -> bool {
    mode.epoch() == site.epoch
        && match (site.role, mode) {
            (SiteRole::Standby, SiteMode::Following { is_sealed, .. }) => *is_sealed,
            (SiteRole::Promoting { .. }, SiteMode::Active { .. }) => true,
            _ => false,
        }
}

/// A seal in the primary's log proves that it has handed over, so this needs no contact with it.
async fn try_advance_role(context: &Context, seen: &SiteRecord) -> Result<(), HubError> {
    let modes = context.hub.site_modes().await.map_err(site_error)?;
    if !modes.iter().all(|mode| is_ready(seen, mode)) {
        return Ok(());
    }
    let timeline = u128::from_le_bytes(random::next_16_bytes()?);
    let advance = |site: &SiteRecord| {
        let next = match site.role {
            SiteRole::Standby => SiteRecord {
                timeline,
                ..site.in_epoch(site.epoch + 1, SiteRole::Promoting { is_forced: false })
            },
            _ => site.in_epoch(site.epoch, SiteRole::Primary),
        };
        Ok(((site.epoch, site.role) == (seen.epoch, seen.role)).then_some(next))
    };
    context.update_site(advance).await.map(drop)
}

async fn contact_peer(context: &Context) {
    let mut meta = context.meta.clone();
    let mut advance_at = Instant::now();
    loop {
        let has_peer = meta.wait_for(|meta| meta.site(context.hub.id()).peer.is_some());
        if has_peer.await.is_err() {
            return;
        }
        let site = context.hub.site();
        if let Ok(peer) = Peer::of(context, &site)
            && let Ok(summary) = peer.exchange().await
        {
            if has_handed_over(&site, &summary) {
                context.hub.record_handover(site.epoch);
            }
            // A failure of either step is repaired by the next round.
            let _ = context.observe_peer(&summary).await;
            if site.role == SiteRole::Standby
                && Instant::now() >= advance_at
                && advance_slot(context, &site, peer).await.is_some()
            {
                advance_at = Instant::now() + ADVANCE_INTERVAL;
            }
        }
        sleep(EXCHANGE_INTERVAL).await;
    }
}

/// Lets the primary drop the entries that a quorum of the standby has stored.
async fn advance_slot(context: &Context, site: &SiteRecord, peer: Peer<'_>) -> Option<()> {
    let modes = context.hub.site_modes().await.ok()?;
    let positions = modes.iter().map(|mode| match mode {
        SiteMode::Following { epoch, applied, .. } if *epoch == site.epoch => applied.unwrap_or(0),
        _ => 0,
    });
    let advance = SiteOperation::Advance {
        positions: positions.collect(),
        replicated_at: replicated_time(&modes),
    };
    peer.call(advance).await.ok().map(drop)
}
