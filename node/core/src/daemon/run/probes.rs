//! Reports readiness through `/readyz`, a gauge and log lines.

use std::sync::Arc;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use metrics_exporter_prometheus::PrometheusHandle;
use roost_cluster::Cluster;
use roost_http::{HttpConfig, Probes, serve_probes};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::deleted_hubs::HubLabels;
use super::{files, metrics};

/// How often readiness is checked for the log, and the histograms are compacted.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The state that the probes report. Clones share it.
#[derive(Clone)]
pub(super) struct State {
    shared: Arc<Shared>,
}

struct Shared {
    recorder: PrometheusHandle,
    cluster: Arc<OnceLock<Cluster>>,
    hub_labels: OnceLock<watch::Receiver<HubLabels>>,
    stopping: AtomicBool,
}

impl State {
    pub(super) fn new(recorder: PrometheusHandle) -> Self {
        let stopping = AtomicBool::new(false);
        Self {
            shared: Arc::new(Shared {
                recorder,
                cluster: Arc::default(),
                hub_labels: OnceLock::new(),
                stopping,
            }),
        }
    }

    /// Records that the cluster layer has started. It determines readiness from now on.
    pub(super) fn started(&self, cluster: Cluster) {
        // This is called only once, so neither `set` can fail.
        let _ = self.shared.hub_labels.set(HubLabels::follow(&cluster));
        let _ = self.shared.cluster.set(cluster);
    }

    /// Permanently marks the node as not ready.
    pub(super) fn stopping(&self) {
        self.shared.stopping.store(true, Ordering::Relaxed);
        metrics::ready(false);
    }

    /// Returns the reasons why the node should get no traffic; empty if it is ready.
    fn not_ready_reasons(&self) -> Vec<String> {
        if self.shared.stopping.load(Ordering::Relaxed) {
            return vec!["the node is stopping".to_owned()];
        }
        match self.shared.cluster.get() {
            None => vec!["the node is starting".to_owned()],
            Some(cluster) => {
                let waiting_for = cluster.readiness().waiting_for;
                waiting_for
                    .into_iter()
                    .map(|condition| format!("waiting for {condition}"))
                    .collect()
            }
        }
    }

    fn render(&self) -> String {
        metrics::observe_process(files::count_open());
        crate::daemon::log::observe();
        let text = self.shared.recorder.render();
        let text = match self.shared.hub_labels.get() {
            Some(labels) => labels.borrow().without_deleted(&text),
            None => text,
        };
        roost_monitor::with_kafka_lag(text)
    }

    /// Writes a line whenever readiness changes, for as long as it is polled.
    pub(super) async fn log_readiness(&self) {
        let mut tick = tokio::time::interval(POLL_INTERVAL);
        let mut was_ready = false;
        loop {
            tick.tick().await;
            self.shared.recorder.run_upkeep();
            let reasons = self.not_ready_reasons();
            let ready = reasons.is_empty();
            metrics::ready(ready);
            if ready != std::mem::replace(&mut was_ready, ready) {
                match reasons.first() {
                    None => tracing::info!("ready"),
                    Some(reason) => {
                        tracing::warn!(reason, more = reasons.len() - 1, "no longer ready");
                    }
                }
            }
        }
    }
}

/// Starts the plaintext HTTP listener for probes, if one is configured.
pub(super) fn serve(
    config: &HttpConfig,
    state: &State,
    max_connections: usize,
    shutdown: &CancellationToken,
) -> anyhow::Result<()> {
    let Some(address) = config.probes else {
        return Ok(());
    };
    let metrics = state.clone();
    let readiness = state.clone();
    let probes = Probes {
        metrics: Arc::new(move || metrics.render()),
        not_ready: Arc::new(move || readiness.not_ready_reasons()),
    };
    let cluster = Arc::clone(&state.shared.cluster);
    // The handle is dropped, because a failure of this listener must not stop the node.
    serve_probes(
        address,
        probes,
        cluster,
        max_connections,
        shutdown.child_token(),
    )?;
    Ok(())
}
