//! The leader of a partition that does not serve clients: it brings the partition in line with the site's role.
//!
//! ```text
//!  role of the site   mode of the partition        the leader
//!  Standby            Active, of an earlier epoch  proposes Seal
//!                     Following                    replays the primary's log, up to its Seal
//!  Promoting          of an earlier epoch          proposes Promote
//!                     Promoting                    detaches all sessions, and proposes FinishPromotion
//!                     Forking                      proposes Fork
//!  Demoted            any but Stopped              proposes Stop
//! ```
//!
//! Every step follows from replicated state, so a new leader continues where the last one stopped. The
//! [`coordinator`] changes the role once all partitions are ready.

pub(crate) mod confirmation;
pub(super) mod coordinator;
mod files;
mod replay;

use std::collections::BTreeSet;
use std::time::Duration;

use roost_cluster::PartitionHandle;
use roost_model::DetachReason;
use roost_model::document::{SiteRecord, SiteRole};
use roost_model::file::UploadId;
use roost_partition::{ChangeSite, SiteMode};
use tokio::time::{Instant, sleep, timeout};

use self::replay::ReplayError;
use super::Leadership;
use super::ending::BATCH;
use crate::ask::site::Peer;
use crate::node::Context;

const RETRY_DELAY: Duration = Duration::from_millis(200);
/// A failure is logged once it has lasted this long, because short ones are part of every failover and election.
const QUIET_PERIOD: Duration = Duration::from_secs(5);
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The longest wait for a change of the meta state.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// What a leader does next.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    Serve,
    Wait,
    Propose(ChangeSite),
    /// Replays the entries after `applied`. A base first needs the blocks of its uploads.
    Replay {
        applied: Option<u64>,
        is_base: bool,
    },
    /// Ends the sessions of the former primary, and then the promotion of this epoch.
    EndSessions(u64),
}

/// Returns whether a leader may serve clients and run its duties.
pub(super) fn may_serve(context: &Context, handle: &PartitionHandle) -> bool {
    context.hub.site_role() == SiteRole::Primary
        && matches!(handle.reader().site_mode(), Ok(SiteMode::Active { .. }))
}

/// Runs until the leader [may serve](may_serve).
pub(super) async fn reconcile(leadership: &Leadership) {
    let context = &leadership.context;
    let mut meta = context.meta.clone();
    let mut log_at = None;
    let mut last_copied_upload = None;
    let mut lost_uploads = BTreeSet::new();
    loop {
        meta.mark_unchanged();
        // Read the role first: the coordinator derives it from the modes, so the mode is then at least as new.
        let site = context.hub.site();
        let mode = leadership.reader().site_mode();
        let result = match mode.map(|mode| next_step(&site, &mode)) {
            Ok(Step::Serve) => return,
            Ok(Step::Wait) => {
                if let Ok(Err(_)) = timeout(IDLE_INTERVAL, meta.changed()).await {
                    // The node is stopping.
                    sleep(IDLE_INTERVAL).await;
                }
                Ok(())
            }
            Ok(Step::Propose(operation)) => propose(leadership, operation).await,
            Ok(Step::Replay { applied, is_base }) => {
                let base = is_base.then_some(&mut last_copied_upload);
                tokio::select! {
                    biased;
                    // A forced promotion must not wait for a primary that hangs.
                    _ = context.hub.wait_for_site_role(|role| role != SiteRole::Standby) => Ok(()),
                    result = Box::pin(follow(leadership, &site, applied, base, &mut lost_uploads)) => result,
                }
            }
            Ok(Step::EndSessions(epoch)) => end_sessions(leadership, epoch).await,
            Err(error) => Err(error.into()),
        };
        let result = result.map_err(|error| error.to_string());
        context
            .hub
            .record_replay_result(leadership.partition(), &result);
        let Err(reason) = result else {
            log_at = None;
            continue;
        };
        let now = Instant::now();
        if now >= *log_at.get_or_insert(now + QUIET_PERIOD) {
            log_at = Some(now + LOG_INTERVAL);
            let hub = context.hub.label();
            let partition = leadership.partition();
            let role = site.role.name();
            tracing::warn!(hub, %partition, role, reason, "a partition cannot follow the primary or change its role; retrying");
        }
        sleep(RETRY_DELAY).await;
    }
}

fn next_step(site: &SiteRecord, mode: &SiteMode) -> Step {
    let SiteRecord {
        epoch, timeline, ..
    } = *site;
    match (site.role, mode) {
        (SiteRole::Primary, SiteMode::Active { .. }) => Step::Serve,
        // This node's meta state lags.
        _ if mode.epoch() > epoch => Step::Wait,
        (SiteRole::Primary | SiteRole::Promoting { .. }, _) if mode.epoch() < epoch => {
            // A partition that was rescued during a planned failover has not reached its seal, and needs a fork too.
            let is_planned = site.role == SiteRole::Promoting { is_forced: false }
                && matches!(
                    mode,
                    SiteMode::Following {
                        is_sealed: true,
                        ..
                    }
                );
            Step::Propose(ChangeSite::Promote {
                epoch,
                timeline,
                is_forced: !is_planned,
            })
        }
        (role, SiteMode::Promoting { .. }) if role.claims_primary() => Step::EndSessions(epoch),
        (role, SiteMode::Forking { .. }) if role.claims_primary() => {
            Step::Propose(ChangeSite::Fork { epoch })
        }
        (SiteRole::Standby, SiteMode::Active { .. } | SiteMode::Promoting { .. })
            if mode.epoch() < epoch =>
        {
            Step::Propose(ChangeSite::Seal { epoch, timeline })
        }
        (
            SiteRole::Standby,
            SiteMode::Following {
                applied,
                is_sealed: false,
                is_base,
                ..
            },
        ) if mode.epoch() == epoch => Step::Replay {
            applied: *applied,
            is_base: *is_base,
        },
        (SiteRole::Demoted, mode) if !matches!(mode, SiteMode::Stopped { .. }) => {
            Step::Propose(ChangeSite::Stop { epoch })
        }
        _ => Step::Wait,
    }
}

/// Replays one page. For a base, `base` is the last upload whose blocks this leader has copied.
async fn follow(
    leadership: &Leadership,
    site: &SiteRecord,
    applied: Option<u64>,
    base: Option<&mut Option<UploadId>>,
    lost: &mut BTreeSet<UploadId>,
) -> Result<(), ReplayError> {
    let peer = Peer::of(&leadership.context, site)?;
    if let Some(last_copied) = base {
        let copy = files::copy_blocks_of_base(leadership, peer, last_copied);
        Box::pin(copy).await.map_err(ReplayError::Files)?;
    }
    let copy = files::copy_lost_contents(leadership, peer, lost);
    Box::pin(copy).await.map_err(ReplayError::Files)?;
    Box::pin(replay::replay_page(leadership, site, peer, applied)).await
}

async fn propose(leadership: &Leadership, operation: ChangeSite) -> Result<(), ReplayError> {
    Ok(leadership.propose(operation).await?)
}

/// Detaches without wills: the devices have not failed, and are about to reconnect.
async fn end_sessions(leadership: &Leadership, epoch: u64) -> Result<(), ReplayError> {
    let sessions = leadership.read(|reader| reader.session_names_where(|_| true));
    for batch in sessions.await?.chunks(BATCH) {
        let detached = leadership.detach_all(batch, DetachReason::Clean);
        detached.await?;
    }
    propose(leadership, ChangeSite::FinishPromotion { epoch }).await
}

#[cfg(test)]
mod tests {
    use roost_model::Timestamp;

    use super::*;

    fn following(epoch: u64, is_sealed: bool) -> SiteMode {
        SiteMode::Following {
            epoch,
            applied: Some(9),
            replicated_at: Timestamp(1),
            is_sealed,
            is_base: false,
        }
    }

    fn step(role: SiteRole, mode: &SiteMode) -> Step {
        next_step(&SiteRecord::default().in_epoch(4, role), mode)
    }

    fn promote(is_forced: bool) -> Step {
        Step::Propose(ChangeSite::Promote {
            epoch: 4,
            timeline: 0,
            is_forced,
        })
    }

    #[test]
    fn a_standby_seals_its_log_and_then_replays_up_to_the_next_seal() {
        let seal = ChangeSite::Seal {
            epoch: 4,
            timeline: 0,
        };
        let standby = |mode| step(SiteRole::Standby, &mode);
        assert_eq!(standby(SiteMode::default()), Step::Propose(seal));
        let replay = Step::Replay {
            applied: Some(9),
            is_base: false,
        };
        assert_eq!(standby(following(4, false)), replay);
        assert_eq!(standby(following(4, true)), Step::Wait);
    }

    #[test]
    fn only_a_partition_that_has_reached_the_seal_is_promoted_without_a_fork() {
        let planned = SiteRole::Promoting { is_forced: false };
        let forced = SiteRole::Promoting { is_forced: true };
        assert_eq!(step(planned, &following(3, true)), promote(false));
        assert_eq!(step(planned, &following(3, false)), promote(true));
        assert_eq!(step(forced, &following(2, true)), promote(true));
    }

    #[test]
    fn a_leader_whose_meta_state_lags_does_not_serve_a_sealed_partition() {
        assert_eq!(step(SiteRole::Primary, &following(5, false)), Step::Wait);
        assert_eq!(step(SiteRole::Primary, &SiteMode::default()), Step::Serve);
    }
}
