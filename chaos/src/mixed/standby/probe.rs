//! Writes to every node of both sites all the time, and checks that only one site at a time acknowledges.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use parking_lot::Mutex;
use reqwest::Method;
use roost_model::DeviceId;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::sites::{Site, Sites};
use crate::harness::{ServiceClient, until};
use crate::mixed::back_end::{BackEnd, twin_path};
use crate::mixed::journal::{NOT_SENT, Outcome};
use crate::mixed::report::record_failure;
use crate::mixed::stage::{Stage, Ticker};
use crate::mixed::{NODES, WAIT_TIMEOUT};

const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// An acknowledged write.
#[derive(Debug, Clone, Copy)]
struct Write {
    site: Site,
    /// The nodes with this id write the same twin at both sites.
    node: u64,
    version: u64,
    started_at: Instant,
    ended: Instant,
}

#[derive(Debug, Default)]
struct Records {
    /// In the order of their acknowledgements.
    writes: Vec<Write>,
    /// Responses that would make an SDK give up.
    refusals: BTreeSet<String>,
}

#[derive(Debug)]
pub(super) struct Probes {
    records: Arc<Mutex<Records>>,
    stage: watch::Sender<Stage>,
    writers: JoinSet<()>,
}

impl Probes {
    pub(super) async fn start(sites: &Sites) -> anyhow::Result<Self> {
        let mut probes = Self {
            records: Arc::default(),
            stage: watch::Sender::new(Stage::Work),
            writers: JoinSet::new(),
        };
        for node in 1..=NODES {
            let device = device_of(node)?;
            sites.name.service(node)?.create_device(&device).await?;
            for site in Site::BOTH {
                let writer = Writer {
                    site,
                    node,
                    path: twin_path(&device),
                    back_end: BackEnd::new(Arc::new([sites.service(site, node)?]), 0),
                    records: Arc::clone(&probes.records),
                };
                let ticker = Ticker::every(PROBE_INTERVAL, probes.stage.subscribe());
                probes.writers.spawn(writer.run(ticker));
            }
        }
        probes.wait_for_progress(sites.primary()).await?;
        Ok(probes)
    }

    /// Waits until every node of `site` has acknowledged a write that began after this call.
    pub(super) async fn wait_for_progress(&self, site: Site) -> anyhow::Result<()> {
        let since = Instant::now();
        until("writes at every node", WAIT_TIMEOUT, async || {
            let records = self.records.lock();
            let recent = records.writes.iter().rev();
            let recent = recent.take_while(|write| write.ended > since);
            let recent = recent.filter(|write| write.site == site && write.started_at > since);
            let nodes = BTreeSet::from_iter(recent.map(|write| write.node));
            ensure!(nodes.len() as u64 == NODES, "only at {nodes:?}");
            Ok(())
        })
        .await
    }

    /// Stops the probes, and describes the violations.
    pub(super) async fn finish(
        self,
        sites: &Sites,
        failovers: usize,
    ) -> anyhow::Result<Vec<String>> {
        self.stage.send_replace(Stage::Drain);
        self.writers.join_all().await;
        let Records { writes, refusals } = std::mem::take(&mut *self.records.lock());
        let mut broken = Vec::from_iter(refusals);
        let changes = changes_of_site(&writes);
        if changes > failovers {
            broken.push(format!(
                "the site that acknowledged writes changed {changes} times in {failovers} failovers"
            ));
        }
        for node in 1..=NODES {
            let service = sites.service(sites.primary(), node)?;
            let path = twin_path(&device_of(node)?);
            let twin = service.call::<Value>(Method::GET, &path, None).await;
            let twin = record_failure(&path, twin, &mut broken);
            let own = Vec::from_iter(writes.iter().copied().filter(|write| write.node == node));
            let last = twin.map_or(u64::MAX, |it| it["version"].as_u64().unwrap_or_default());
            broken.extend(check_versions(own, last).map(|what| format!("{path}: {what}")));
        }
        println!("probes: {} writes acknowledged", writes.len());
        Ok(broken)
    }
}

struct Writer {
    site: Site,
    node: u64,
    path: String,
    back_end: BackEnd,
    records: Arc<Mutex<Records>>,
}

impl Writer {
    async fn run(mut self, mut ticker: Ticker) {
        let (site, node) = (self.site, self.node);
        let mut number = 0_u64;
        while ticker.next().await {
            number += 1;
            let patch = json!({"tags": {"probe": format!("{site:?} {number}")}});
            let request = |service: &ServiceClient| {
                service.authorized(Method::PATCH, &self.path).json(&patch)
            };
            let started_at = Instant::now();
            let outcome = self.back_end.send_request(request).await;
            let mut records = self.records.lock();
            match outcome {
                Outcome::Acked(reply) => records.writes.push(Write {
                    site,
                    node,
                    version: reply.twin_versions().version.unwrap_or_default(),
                    started_at,
                    ended: Instant::now(),
                }),
                Outcome::Refused(why) if why != NOT_SENT => {
                    let what = format!("site {site:?} refused a probe with {why}");
                    records.refusals.insert(what);
                }
                Outcome::Refused(_) | Outcome::Unknown(_) => {}
            }
        }
    }
}

fn device_of(node: u64) -> anyhow::Result<DeviceId> {
    Ok(format!("probe-{node}").parse()?)
}

/// Counts how often a site acknowledged a write that began after the other site had acknowledged one. Each failover
/// explains one such change. `writes` are in the order of their acknowledgements.
fn changes_of_site(writes: &[Write]) -> usize {
    let Some(mut last) = writes.first() else {
        return 0;
    };
    let mut changes = 0;
    for write in writes {
        if write.site != last.site && write.started_at > last.ended {
            changes += 1;
            last = write;
        }
    }
    changes
}

/// Checks that the writes to one twin form a single history, which ends at or before the version `last`.
fn check_versions(mut writes: Vec<Write>, last: u64) -> Option<String> {
    writes.sort_by_key(|write| write.version);
    for pair in writes.windows(2) {
        let (lower, higher) = (pair[0], pair[1]);
        if lower.version == higher.version || higher.ended < lower.started_at {
            return Some(format!("{lower:?} and {higher:?} are not of one history"));
        }
    }
    let newest = writes.last().filter(|newest| newest.version > last)?;
    Some(format!("{newest:?} is lost: the twin has version {last}"))
}

#[cfg(test)]
mod tests {
    use super::Site::{A, B};
    use super::*;

    /// Builds writes from their sites, versions, and the seconds at which they began and ended.
    fn writes(rows: &[(Site, u64, u64, u64)]) -> Vec<Write> {
        let zero = Instant::now();
        let write = |&(site, version, started, ended): &(Site, u64, u64, u64)| Write {
            site,
            node: 1,
            version,
            started_at: zero + Duration::from_secs(started),
            ended: zero + Duration::from_secs(ended),
        };
        rows.iter().map(write).collect()
    }

    #[test]
    fn a_late_response_of_the_former_primary_is_no_change_of_site() {
        let late = writes(&[(A, 1, 0, 1), (B, 3, 3, 4), (A, 2, 2, 5), (B, 4, 6, 7)]);
        assert_eq!(changes_of_site(&late), 1);
        assert_eq!(check_versions(late, 4), None);
    }

    #[test]
    fn sites_that_both_acknowledge_are_found() {
        let both = writes(&[(A, 1, 0, 1), (B, 2, 2, 3), (A, 2, 4, 5), (B, 3, 6, 7)]);
        assert_eq!(changes_of_site(&both), 3);
        assert!(check_versions(both, 3).is_some());
    }

    #[test]
    fn a_version_that_goes_back_or_is_lost_is_found() {
        assert!(check_versions(writes(&[(A, 2, 0, 1), (B, 1, 2, 3)]), 2).is_some());
        assert!(check_versions(writes(&[(A, 2, 0, 1)]), 1).is_some());
    }
}
