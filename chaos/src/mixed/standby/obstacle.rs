//! Conditions under which a planned failover must be refused, while the primary goes on serving.

use anyhow::{Context as _, ensure};
use tokio::time::{Instant, timeout};

use super::sites::{Site, Sites};
use crate::harness::until;
use crate::mixed::WAIT_TIMEOUT;
use crate::mixed::work::Work;

/// No disk has as much free space as these settings ask for.
const FILES_FULL: &str = "ROOST_FILES__MIN_FREE_SPACE=1000000GiB";
const DISKS_FULL: &str = "ROOST_NODE__DISK_RESERVE_BYTES=1000000000000000000";

#[derive(Debug, Clone, Copy)]
pub(super) enum Obstacle {
    /// The hub gets a certificate from a CA that clients trust, but the sites do not.
    ReplacedCertificate,
    NoRoomForFiles,
    NoRoomForEvents,
}

impl Obstacle {
    /// Returns the obstacle to the failover `number`. In twenty failovers, each site meets each kind.
    pub(super) fn before(number: usize) -> Option<Self> {
        match number % 20 {
            2 | 7 | 12 | 17 => Some(Self::ReplacedCertificate),
            3 | 14 => Some(Self::NoRoomForFiles),
            4 | 19 => Some(Self::NoRoomForEvents),
            _ => None,
        }
    }

    pub(super) async fn inject(self, sites: &mut Sites, work: &Work) -> anyhow::Result<()> {
        match self {
            Self::ReplacedCertificate => sites.replace_certificate().await?,
            Self::NoRoomForFiles => sites.restart_standby(&[FILES_FULL]).await?,
            Self::NoRoomForEvents => sites.restart_standby(&[DISKS_FULL]).await?,
        }
        // A standby that has nothing to store may be promoted. One upload of each device may have begun earlier.
        let uploads = &work.clients.uploads;
        let goal = uploads.acknowledgements() + work.clients.ledgers.len() as u64 + 1;
        until("new uploads", WAIT_TIMEOUT, async || {
            ensure!(uploads.acknowledgements() >= goal, "too few");
            Ok(())
        })
        .await
    }

    /// Checks that the failover is refused, and that the refusal and the status at both sites name the cause.
    pub(super) async fn expect_refusal(self, sites: &Sites) -> anyhow::Result<()> {
        let hub = sites.name.hub();
        let standby = sites.fleet(sites.primary().other()).operator(1);
        let begin = Instant::now();
        let words = ["standby", "promote", hub];
        let outcome = timeout(WAIT_TIMEOUT.limit, standby.run(&words)).await;
        self.check_cause(outcome.context("`roost standby promote` hangs")?)?;
        println!("  refused after {:.1?}: {self:?}", begin.elapsed());
        for site in Site::BOTH {
            let operator = sites.fleet(site).operator(1);
            let status = operator.run(&["standby", "status", hub]).await;
            self.check_cause(status)
                .with_context(|| format!("the status at site {site:?}"))?;
        }
        Ok(())
    }

    fn check_cause(self, outcome: anyhow::Result<String>) -> anyhow::Result<()> {
        let cause = match self {
            Self::ReplacedCertificate => "certificate",
            Self::NoRoomForFiles | Self::NoRoomForEvents => "nearly full",
        };
        ensure!(
            matches!(&outcome, Err(error) if error.to_string().contains(cause)),
            "expected a failure because of {self:?}, found {outcome:?}"
        );
        Ok(())
    }

    pub(super) async fn remove(self, sites: &mut Sites) -> anyhow::Result<()> {
        match self {
            Self::ReplacedCertificate => sites.trust_certificate().await,
            Self::NoRoomForFiles | Self::NoRoomForEvents => sites.restart_standby(&[]).await,
        }
    }
}
