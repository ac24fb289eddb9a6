//! Keeps the workloads running until the invariants have enough operations to check, however slow the machine is.

use anyhow::ensure;

use super::crew::Clients;
use super::evidence::Evidence;
use super::journal::Journal;
use super::ledger::{Access, EntryCall, Ledger};
use super::work::Work;
use crate::harness::until;
use crate::load::COVERAGE_TIMEOUT;

impl Evidence {
    /// Describes each count that is below its counterpart in `minimum`.
    pub fn shortfalls(&self, minimum: &Self) -> Vec<String> {
        let pairs = self.counts().into_iter().zip(minimum.counts());
        pairs
            .filter(|((_, count), (_, required))| count < required)
            .map(|((name, count), (_, required))| format!("{name}: {count} of {required}"))
            .collect()
    }

    fn counts(&self) -> [(&'static str, u64); 19] {
        [
            ("changes", self.changes),
            ("writes", self.writes),
            ("unknown_done", self.unknown_done),
            ("versions", self.versions),
            ("swaps", self.swaps),
            ("notices", self.notices),
            ("broken_connections", self.broken_connections),
            ("feedback", self.feedback),
            ("redelivered", self.redelivered),
            ("repeated", self.repeated),
            ("runs", self.runs),
            ("entries", self.entries),
            ("takeovers", self.takeovers),
            ("revocations", self.revocations),
            ("sdk_messages", self.sdk_messages),
            ("jobs", self.jobs),
            ("uploads", self.uploads),
            ("replicas", self.replicas),
            ("tunnelled", self.tunnelled),
        ]
    }
}

impl Work {
    /// Waits until the workloads have reached the operation counts in `minimum` and `min_acked` telemetry messages are
    /// acknowledged.
    pub(crate) async fn until_covered(
        &self,
        minimum: &Evidence,
        min_acked: u64,
    ) -> anyhow::Result<()> {
        // These counts depend on the faults and the cluster's shape, not on how long the workloads run.
        let minimum = Evidence {
            unknown_done: 0,
            broken_connections: 0,
            redelivered: 0,
            repeated: 0,
            replicas: 0,
            tunnelled: 0,
            ..*minimum
        };
        until("enough operations", COVERAGE_TIMEOUT, async || {
            let shortfalls = progress(&self.clients).shortfalls(&minimum);
            ensure!(shortfalls.is_empty(), "{}", shortfalls.join(", "));
            Ok(())
        })
        .await?;
        self.load.until_acked(min_acked).await
    }
}

/// Returns a lower bound on the operation counts that the final audit will find.
fn progress(clients: &Clients) -> Evidence {
    let shared = Evidence {
        jobs: clients.jobs.acked(),
        uploads: clients.uploads.acknowledgements(),
        ..Evidence::default()
    };
    let ledgers = clients.ledgers.iter().chain(&clients.sdk_ledgers);
    ledgers.fold(shared, |sum, ledger| sum.and(device_progress(ledger)))
}

fn device_progress(ledger: &Ledger) -> Evidence {
    let swaps: u64 = ledger.swaps.iter().map(Journal::acked).sum();
    let desired = swaps + ledger.desired.iter().map(Journal::acked).sum::<u64>();
    let writes = desired + ledger.reports.acked();
    let notices = ledger
        .sent
        .lock()
        .connections
        .iter()
        .map(|connection| connection.notices.len() as u64)
        .sum();
    let takeovers = ledger.takeover_sessions.all().len().saturating_sub(1) as u64;
    let entry_writes = |journal| count_acked(journal, |call| *call != EntryCall::Read);
    Evidence {
        changes: writes,
        writes,
        // The response to a write of desired properties has three versions: desired, reported and the twin's.
        versions: 3 * desired + ledger.reports.acked(),
        swaps,
        notices,
        feedback: ledger.messages.acked(),
        runs: ledger.methods.acked(),
        entries: ledger.entries.iter().map(entry_writes).sum(),
        takeovers,
        revocations: count_acked(&ledger.access, |access| *access == Access::Disabled),
        sdk_messages: ledger.telemetry.acked(),
        ..Evidence::default()
    }
}

fn count_acked<Q, A>(journal: &Journal<Q, A>, matches: impl Fn(&Q) -> bool) -> u64 {
    let attempts = journal.attempts();
    let acked = attempts.iter().filter(|attempt| attempt.acked().is_some());
    acked.filter(|attempt| matches(&attempt.request)).count() as u64
}
