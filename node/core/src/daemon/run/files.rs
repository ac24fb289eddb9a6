//! Divides the process's file descriptors between client connections and everything else.
//!
//! ```text
//!  limit = connections of clients + other files, as counted + headroom
//!                                   │                          └ databases, growth of links and routes, spare
//!                                   │                            connections for operators, probes
//!                                   └ listeners, links, routes, databases, the address daemon
//! ```
//!
//! The other files are counted periodically, so the budget adapts to the number of nodes and routes. The headroom covers
//! files opened after connections have exhausted the budget.

use std::time::{Duration, Instant};

use roost_edge::FileBudget;
use rustix::process::{Resource, getrlimit, setrlimit};

use super::metrics;

/// A lower limit triggers a warning, as a hub is expected to hold many devices.
const RECOMMENDED_FILES: usize = 65_536;

/// The shortest time between two counts of the open files.
const COUNT_INTERVAL: Duration = Duration::from_secs(1);
/// After counting the open files, wait at least this many times as long as the count took.
const COUNT_DELAY_FACTOR: u32 = 100;
/// The shortest time between two warnings of rejected connections.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

const DESCRIPTORS: &str = "/proc/self/fd";

/// The process's limit of open files, and the reserves derived from it.
#[derive(Debug, Clone, Copy)]
pub(super) struct FileLimit(usize);

impl FileLimit {
    /// Raises this process's limit to the hard limit. Must be called before the databases are opened.
    pub(super) fn raise() -> Self {
        let mut limit = getrlimit(Resource::Nofile);
        limit.current = limit.maximum;
        if let Err(error) = setrlimit(Resource::Nofile, limit) {
            tracing::warn!(%error, "cannot raise the limit of open files");
        }
        let files = getrlimit(Resource::Nofile).current;
        FileLimit(
            files
                .and_then(|files| files.try_into().ok())
                .unwrap_or(usize::MAX),
        )
    }

    /// Returns the connection limit of the listener for metrics and health checks.
    pub(super) fn probes(self) -> usize {
        (self.0 / 64).clamp(8, 256)
    }

    /// Returns the number of HTTPS connections reserved for operators and back ends when the node is full.
    fn spare_connections(self) -> usize {
        (self.0 / 128).clamp(8, 64)
    }

    /// Returns the number of file descriptors reserved for new links, routes, snapshots and scans.
    fn growth_reserve(self) -> usize {
        (self.0 / 32).clamp(32, 1024)
    }

    /// Returns the maximum number of client connections while `others` files are open for other purposes.
    fn connection_limit(self, others: usize) -> usize {
        let databases = roost_engine::max_open_files(Some(self.0 as u64));
        let headroom = databases + self.growth_reserve() + self.spare_connections() + self.probes();
        self.0.saturating_sub(others + headroom)
    }

    /// Returns the file descriptor budget for client connections. A task keeps it up to date for as long as the runtime
    /// runs.
    pub(super) fn budget(self) -> FileBudget {
        let connections = self.connection_limit(count_open().unwrap_or(self.growth_reserve()));
        if self.0 < RECOMMENDED_FILES {
            tracing::warn!(
                files = self.0,
                connections,
                "the limit of open files is low, and each connection needs one; raise it (LimitNOFILE= of \
                 systemd, ulimit -Hn)"
            );
        }
        let budget = FileBudget::new(connections, self.spare_connections());
        tokio::spawn(self.adjust(budget.clone()));
        tokio::spawn(self.warn_of_rejections(budget.clone()));
        budget
    }

    async fn adjust(self, budget: FileBudget) {
        loop {
            let started = Instant::now();
            let counted = budget.clone();
            let others = tokio::task::spawn_blocking(move || self.count_others(&counted)).await;
            if let Ok(Some(others)) = others {
                let connections = self.connection_limit(others);
                budget.set_limit(connections);
                metrics::file_limits(self.0, connections);
            }
            metrics::connection_files(budget.used());
            // Back off only with many connections. With few, a slow count means that it waited for a CPU.
            let delay = if budget.used() > RECOMMENDED_FILES {
                COUNT_INTERVAL.max(started.elapsed() * COUNT_DELAY_FACTOR)
            } else {
                COUNT_INTERVAL
            };
            tokio::time::sleep(delay).await;
        }
    }

    /// Counts the open files other than client connections. `None` if too many connections changed during the count.
    fn count_others(self, budget: &FileBudget) -> Option<usize> {
        let before = budget.used();
        let open = count_open()?;
        let after = budget.used();
        (before.abs_diff(after) <= self.growth_reserve() / 8).then(|| open.saturating_sub(after))
    }

    async fn warn_of_rejections(self, budget: FileBudget) {
        loop {
            let rejected = budget.take_rejections();
            if rejected == 0 {
                tokio::time::sleep(COUNT_INTERVAL).await;
                continue;
            }
            tracing::warn!(
                rejected,
                connections = budget.used(),
                files = self.0,
                "new connections are rejected: the limit of open files leaves no room for them; raise it \
                 (LimitNOFILE= of systemd, ulimit -Hn) or add nodes"
            );
            tokio::time::sleep(WARNING_INTERVAL).await;
        }
    }
}

/// Returns the number of open files of this process.
pub(super) fn count_open() -> Option<usize> {
    // Since Linux 6.2 the folder's size is the number of open files. Older kernels report 0.
    match std::fs::metadata(DESCRIPTORS).ok()?.len() {
        0 => Some(std::fs::read_dir(DESCRIPTORS).ok()?.count()),
        count => count.try_into().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_get_most_of_a_typical_open_file_limit() {
        let connection_limit = |limit| FileLimit(limit).connection_limit(70);
        assert_eq!(connection_limit(100), 0);
        assert_eq!(connection_limit(300), 142);
        assert_eq!(connection_limit(1024), 834);
        assert_eq!(connection_limit(65_536), 63_098);
        assert_eq!(connection_limit(1_048_576), 1_046_138);
    }
}
